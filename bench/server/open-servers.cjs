/**
 * Prints the memory in MB that each additional embedded server uses while all are open, for bench/server/footprint.ts.
 *
 *   node bench/server/open-servers.cjs PACKAGE_FILE
 */
const { readFileSync } = require('node:fs');

const SERVERS = 20;

const mbOf = (field) =>
  new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync('/proc/self/status', 'latin1'))[1] / 1024 / SERVERS;
const measure = () => ({ committed: mbOf('VmData'), resident: mbOf('VmRSS') });
const since = (from, to = measure()) => ({
  committed: to.committed - from.committed,
  resident: to.resident - from.resident,
});

async function main() {
  const { createServer } = require(process.argv[2]);
  const first = await createServer();
  first.db.set('k', 'v');
  const before = measure();
  const servers = [];
  while (servers.length < SERVERS) servers.push(await createServer());
  const empty = since(before);
  for (const { db } of servers) db.set('k', 'v');
  console.log(JSON.stringify({ empty, withKey: since(before) }));
  for (const server of [first, ...servers]) await server.close();
}

void main();
