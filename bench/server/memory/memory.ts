/**
 * Measures resident memory under changing workloads, bytes per key, and memory over time, compared with Redis 8.8 and
 * Valkey 9.1.
 *
 *   npm run bench -- memory [--only idle,workers,users,cache,lists,drift,flush,huge,keys,time] [--minutes 6]
 *     [--node /path/of/another/node]
 */
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { sizeChart } from '../../support/charts.ts';
import { defaultStart, publishedServers, type ServerSpec } from '../../support/lineup.ts';
import { conditions, ResultPage } from '../../support/result-page.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import { MAXMEMORY_MB, RULE_MB, sizeOverTime } from './changing-load.ts';
import { bytesPerKey, KEY_SHAPES } from './key-sizes.ts';
import { RESIDENT_LOADS, type ResidentLoad } from './resident-loads.ts';

const { values } = parseArgs({
  options: {
    node: { type: 'string', multiple: true },
    only: { type: 'string' },
    minutes: { type: 'string', default: '6' },
  },
});
const isWanted = (name: string): boolean => values.only?.split(',').includes(name) ?? true;

const { peers: opponents, skeins } = await publishedServers(values.node);
const page = new ResultPage('memory', 'Memory');

/**
 * Enables automatic AOF rewrites, which also need memory. These servers run one at a time, so a rewrite cannot disturb
 * another server.
 */
const REWRITES = { 'auto-aof-rewrite-percentage': 100 };

async function resident(spec: ServerSpec, { options, skeinOptions, run }: ResidentLoad): Promise<string> {
  const own = { ...spec, skeinOptions: { ...spec.skeinOptions, ...skeinOptions } };
  const server = await ServerProcess.start(defaultStart(own, { ...REWRITES, ...options }));
  try {
    return (await run(server, await server.connect())).map((mb) => mb.toFixed(0)).join(', ');
  } catch (cause) {
    throw new Error(`${spec.name} failed. Its log ends with:\n${server.log().slice(-2000)}`, { cause });
  } finally {
    await server.remove();
  }
}

async function residentTable(): Promise<void> {
  const servers = [...opponents, ...skeins];
  page.add(
    '',
    '## Resident MB',
    '',
    'One run each, with `appendonly yes`.',
    '',
    tableHead(['', ...servers.map(({ name }) => name), 'goal']),
  );
  for (const [name, load] of Object.entries(RESIDENT_LOADS)) {
    if (!isWanted(name)) continue;
    const cells: string[] = [];
    for (const spec of servers) cells.push(await resident(spec, load));
    page.add(tableLine([load.title, ...cells, load.goal]));
  }
}

async function keyTable(): Promise<void> {
  const titles = [...opponents.map(({ name }) => name), 'Skein', '× the better peer'];
  page.add('', '## Bytes per key', '', tableHead(['', ...titles]));
  const commands = [...opponents, skeins[0]].map(({ command }) => command);
  const servers = await Promise.all(commands.map((command) => ServerProcess.start({ command })));
  const clients = await Promise.all(servers.map((server) => server.connect()));
  let logSum = 0;
  for (const shape of KEY_SHAPES) {
    const bytes = await Promise.all(clients.map((client) => bytesPerKey(client, shape)));
    const ratio = bytes[opponents.length] / Math.min(...bytes.slice(0, opponents.length));
    logSum += Math.log(ratio);
    page.add(tableLine([shape.title, ...bytes.map((one) => one.toFixed(0)), ratio.toFixed(2)]));
  }
  page.add(
    '',
    `Geometric mean: ${Math.exp(logSum / KEY_SHAPES.length).toFixed(3)}. The goal is 0.85, with no row above 1.`,
  );
  for (const server of servers) await server.remove();
}

/** Measures memory over time. The workload is light, so all servers run it concurrently. */
async function timeChart(): Promise<void> {
  const servers = [...opponents, { name: 'Skein', command: skeins[0].command }];
  const seconds = Math.ceil(60 * Number(values.minutes));
  const results = await Promise.all(servers.map(({ command }) => sizeOverTime(command, seconds)));
  const about = `A master with \`maxmemory ${MAXMEMORY_MB}mb\`, AOF and a replica, under a changing workload.`;
  const rule = `[The sizing formula](../../docs/guide/sizing.md#memory) allows Skein ${RULE_MB.toFixed(0)} MB.`;
  const head = tableHead(['', 'peak MB, without child processes', 'rewrites', 'full syncs']);
  page.add('', '## Over time', '', `${about} ${rule}`, '', head);
  for (const [i, { peakMb, rewrites, fullSyncs }] of results.entries())
    page.add(tableLine([servers[i].name, peakMb.toFixed(0), rewrites, fullSyncs]));
  const lines = new Map(servers.map(({ name }, i) => [name, results[i].residentMb]));
  lines.set('sizing formula', Array(seconds).fill(RULE_MB));
  const chart = sizeChart(`Resident MB under maxmemory ${MAXMEMORY_MB}mb`, lines, conditions());
  page.addChart('memory-over-time.svg', 'The resident size over time', chart);
}

await residentTable();
if (isWanted('keys')) await keyTable();
if (isWanted('time')) await timeChart();
page.save();
