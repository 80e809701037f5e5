/**
 * Resident memory under loads that shift, and bytes per key, beside Redis 8.8 and Valkey 9.1 (test/compat/install-references.sh).
 *
 *   npm run bench -- memory [--node /path/of/another/node] [--only idle,cache,lists,drift,flush,huge,keys] [--no-peers]
 */
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { referenceServer, type ServerCommand } from '../../../test/support/server-command.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { bundledSkein, Printout, tableHead, tableLine } from '../../support/run-options.ts';
import { bytesPerKey, KEY_SHAPES } from './key-sizes.ts';
import { RESIDENT_LOADS, type ResidentLoad } from './resident-loads.ts';

const { values } = parseArgs({
  options: { node: { type: 'string', multiple: true }, only: { type: 'string' }, 'no-peers': { type: 'boolean' } },
});
const isWanted = (name: string): boolean => values.only?.split(',').includes(name) ?? true;

function peer(title: string, name: 'redis-8.8' | 'valkey-9.1'): [string, ServerCommand] {
  const command = referenceServer(name);
  if (command === null) throw new Error(`${title} is missing: run test/compat/install-references.sh`);
  return [title, command];
}

const skein = await bundledSkein();
const peers = values['no-peers'] ? [] : [peer('Redis 8.8', 'redis-8.8'), peer('Valkey 9.1', 'valkey-9.1')];
const skeins = [process.execPath, ...(values.node ?? [])].map((program): [string, ServerCommand] => [
  `Skein, Node.js ${execFileSync(program, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim()}`,
  { ...skein, program },
]);
const out = new Printout();

async function resident(command: ServerCommand, { options, skeinOptions, run }: ResidentLoad): Promise<string> {
  const server = await ServerProcess.start({
    command,
    options: options ?? {},
    skeinOptions: skeinOptions ?? {},
    startsOver: true,
  });
  try {
    return (await run(server, await server.connect())).map((mb) => mb.toFixed(0)).join(', ');
  } finally {
    await server.remove();
  }
}

async function residentTable(): Promise<void> {
  const servers = [...peers, ...skeins];
  out.add('## Resident MB', '', tableHead(['', ...servers.map(([title]) => title), 'goal']));
  for (const [name, load] of Object.entries(RESIDENT_LOADS)) {
    if (!isWanted(name)) continue;
    const cells: string[] = [];
    for (const [, command] of servers) cells.push(await resident(command, load));
    out.add(tableLine([load.title, ...cells, load.goal]));
  }
}

async function keyTable(): Promise<void> {
  const titles = [...peers.map(([title]) => title), 'Skein', '× the better peer'];
  out.add('', '## Bytes per key', '', tableHead(['', ...titles]));
  const commands = [...peers.map(([, command]) => command), skein];
  const servers = await Promise.all(commands.map((command) => ServerProcess.start({ command })));
  const clients = await Promise.all(servers.map((server) => server.connect()));
  let logSum = 0;
  for (const shape of KEY_SHAPES) {
    const bytes = await Promise.all(clients.map((client) => bytesPerKey(client, shape)));
    const ratio = bytes[peers.length] / Math.min(...bytes.slice(0, peers.length));
    logSum += Math.log(ratio);
    out.add(tableLine([shape.title, ...bytes.map((one) => one.toFixed(0)), ratio.toFixed(2)]));
  }
  out.add(
    '',
    `Geometric mean: ${Math.exp(logSum / KEY_SHAPES.length).toFixed(2)}. The goal is 0.85, with no row above 1.`,
  );
  for (const server of servers) await server.remove();
}

out.add('# Memory', '', `${new Date().toISOString().slice(0, 10)}. One run each, on Linux.`, '');
await residentTable();
if (isWanted('keys') && peers.length > 0) await keyTable();
out.keepAs('memory');
