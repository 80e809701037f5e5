/**
 * Starts and closes embedded servers one after another, and prints their CPU time and memory for
 * bench/server/footprint.ts. It is plain JavaScript, because loading TypeScript would add to the measured memory.
 *
 *   node bench/server/footprint-program.cjs PACKAGE_FILE SERVERS
 */
const [file, servers] = process.argv.slice(2);

const cpuMs = () => (process.cpuUsage().user + process.cpuUsage().system) / 1000;
const residentMb = () => process.memoryUsage.rss() / 2 ** 20;

async function useAndClose(server) {
  const client = require('node:net').connect(server.port, server.host).end('SET k v\r\n');
  await new Promise((resolve) => client.resume().on('close', resolve));
  await server.close();
}

async function main() {
  const stats = { beforeMb: residentMb(), cpuMs: [], residentMb: [] };
  for (let i = 0; i < Number(servers); i++) {
    const beganMs = cpuMs();
    const server = await require(file).createServer();
    stats.cpuMs.push(cpuMs() - beganMs);
    stats.residentMb.push(residentMb());
    await useAndClose(server);
  }
  console.log(JSON.stringify(stats));
}

void main();
