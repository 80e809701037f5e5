/**
 * Resident memory under loads that shift, and bytes per key, beside Redis 8.8 and Valkey 9.1 (test/compat/install-references.sh).
 *
 *   npm run bench -- memory [--node /path/of/another/node] [--only idle,workers,users,cache,lists,drift,flush,huge,keys] [--no-peers]
 */
import { parseArgs } from 'node:util';
import type { ServerCommand } from '../../../test/support/server-command.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { peers, skeinsOn } from '../../support/peers.ts';
import { Printout, tableHead, tableLine } from '../../support/run-options.ts';
import { bytesPerKey, KEY_SHAPES } from './key-sizes.ts';
import { RESIDENT_LOADS, type ResidentLoad } from './resident-loads.ts';

const { values } = parseArgs({
  options: { node: { type: 'string', multiple: true }, only: { type: 'string' }, 'no-peers': { type: 'boolean' } },
});
const isWanted = (name: string): boolean => values.only?.split(',').includes(name) ?? true;

const opponents = values['no-peers'] ? [] : peers();
const skeins = await skeinsOn(values.node);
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
  const servers = [...opponents, ...skeins];
  out.add('## Resident MB', '', tableHead(['', ...servers.map(([title]) => title), 'goal']));
  for (const [name, load] of Object.entries(RESIDENT_LOADS)) {
    if (!isWanted(name)) continue;
    const cells: string[] = [];
    for (const [, command] of servers) cells.push(await resident(command, load));
    out.add(tableLine([load.title, ...cells, load.goal]));
  }
}

async function keyTable(): Promise<void> {
  const titles = [...opponents.map(([title]) => title), 'Skein', '× the better peer'];
  out.add('', '## Bytes per key', '', tableHead(['', ...titles]));
  const commands = [...opponents.map(([, command]) => command), skeins[0][1]];
  const servers = await Promise.all(commands.map((command) => ServerProcess.start({ command })));
  const clients = await Promise.all(servers.map((server) => server.connect()));
  let logSum = 0;
  for (const shape of KEY_SHAPES) {
    const bytes = await Promise.all(clients.map((client) => bytesPerKey(client, shape)));
    const ratio = bytes[opponents.length] / Math.min(...bytes.slice(0, opponents.length));
    logSum += Math.log(ratio);
    out.add(tableLine([shape.title, ...bytes.map((one) => one.toFixed(0)), ratio.toFixed(2)]));
  }
  out.add(
    '',
    `Geometric mean: ${Math.exp(logSum / KEY_SHAPES.length).toFixed(3)}. The goal is 0.85, with no row above 1.`,
  );
  for (const server of servers) await server.remove();
}

out.add('# Memory', '', `${new Date().toISOString().slice(0, 10)}. One run each, on Linux.`, '');
await residentTable();
if (isWanted('keys') && opponents.length > 0) await keyTable();
out.keepAs('memory');
