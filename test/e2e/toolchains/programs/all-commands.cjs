/**
 * Calls every safe command with dummy arguments. Prints the number of commands and the internal errors that the server
 * logged.
 */
const { connect } = require('node:net');
const { createServer } = require('skein-server');

const UNSAFE = /^(shutdown|debug|monitor|p?sync|replicaof|slaveof|failover|migrate|quit|multi|wait.*|client\|(pause|reply))$/;

function send(server, words) {
  return new Promise((resolve, reject) => {
    const socket = connect(server.port, server.host, () => socket.write(`${words.join(' ')}\r\nQUIT\r\n`));
    socket.on('error', reject).on('close', resolve).resume();
  });
}

async function main() {
  const lines = [];
  const server = await createServer({ log: (line) => lines.push(line) });
  const all = (await server.db.async.call('COMMAND')).flatMap((command) => [command, ...command[9]]);
  const safe = all.filter(([name, , flags]) => !UNSAFE.test(name) && ![...flags].includes('blocking'));
  for (const [name, arity] of safe) {
    const words = name.split('|');
    while (words.length < Math.abs(arity)) words.push('1');
    await send(server, words);
    await server.flush();
  }
  await server.close();
  console.log(JSON.stringify({ count: safe.length, failures: lines.filter((line) => /Internal error|\w+Error/.test(line)) }));
}

void main();
