/**
 * Runs many embedded servers in one process. Each stores a value through a script, and every second server uses an AOF.
 *
 *   node many-servers.cjs PACKAGE_FILE SERVERS
 */
const { mkdtempSync, rmSync } = require('node:fs');
const { tmpdir } = require('node:os');
const { join } = require('node:path');

const [file, count] = process.argv.slice(2);

async function main() {
  const home = mkdtempSync(join(tmpdir(), 'skein-many-'));
  process.on('exit', () => rmSync(home, { recursive: true, force: true }));
  const servers = [];
  for (let n = 0; n < Number(count); n++) {
    const server = await require(file).createServer(n % 2 === 0 ? {} : { dir: join(home, `${n}`) });
    server.db.call('EVAL', 'redis.call("SET", KEYS[1], ARGV[1])', 1, 'k', `value ${n}`);
    servers.push(server);
  }
  const right = servers.filter(({ db }, n) => db.get('k') === `value ${n}`);
  for (const server of servers) await server.close();
  console.log(`${right.length} servers have their values`);
}

void main();
