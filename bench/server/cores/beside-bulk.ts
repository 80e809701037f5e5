/**
 * Measures the latency of a client without pipelining while 32 other clients send SET in pipelines of 128. Each server
 * runs with its default settings, and Skein also with four workers on one core, where the holder of a latch or of a
 * ticket is often preempted.
 *
 *   npm run bench -- beside-bulk [--rounds 7] [--shards 2,16] [--peers redis,valkey] [--commit <commit>]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { mediansOf, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { onCores } from '../../support/affinity.ts';
import {
  chooseServers,
  LINEUP_OPTIONS,
  type RunningServer,
  type ServerSpec,
  withServers,
} from '../../support/lineup.ts';
import { Probe, percentile } from '../../support/reply-times.ts';
import { fixed, positiveNumber, print, tableHead, tableLine } from '../../support/run-options.ts';
import { compactJournal } from '../../support/server-data.ts';
import { LOADS, prepare, titleOf } from './core-loads.ts';

const CLIENTS = 32;
const WARM_MS = 3000;
/** The time that a server gets to distribute the new connections of a run. */
const SETTLING_MS = 700;
/** The duration of a run, including SETTLING_MS. */
const RUN_MS = 2000;

const { values } = parseArgs({ options: { ...LINEUP_OPTIONS, rounds: { type: 'string', default: '7' } } });
const rounds = positiveNumber('rounds', values.rounds);
const bulk = prepare(LOADS.find((load) => titleOf(load) === 'SET -P 128')!, CLIENTS);
const generator = new LoadGenerator(1);

async function measure({ process: server }: RunningServer, ms: number) {
  const probe = new Probe(await server.connect(), (turn) => (turn % 2 ? ['GET', `p${turn}`] : ['SET', `p${turn}`, 1]));
  const running = generator.measure({ port: server.port }, bulk, ms, SETTLING_MS);
  await sleep(SETTLING_MS);
  probe.times = [];
  await running;
  await probe.stop();
  await compactJournal(server);
  return { p50: percentile(probe.times, 0.5), p99: percentile(probe.times, 0.99) };
}

async function printRows(specs: readonly ServerSpec[]): Promise<void> {
  const results = await withServers(specs, {}, async (servers) => {
    for (const server of servers) await measure(server, WARM_MS);
    return runInterleaved(servers, rounds, (server) => measure(server, RUN_MS));
  });
  for (const [i, { p50, p99 }] of results.map(mediansOf).entries())
    print(tableLine([specs[i].name, fixed(p50, 1), fixed(p99, 1)]));
}

const specs = await chooseServers(values);
const crowded = specs
  .filter(({ command }) => command.kind === 'skein')
  .map(({ name, command, skeinOptions }) => ({
    name: `${name}, four workers on one core`,
    command: onCores(command, 1),
    skeinOptions: { ...skeinOptions, workers: 4, 'connection-routing': 'even' },
  }));
print(tableHead(['server', 'p50, ms', 'p99, ms']));
try {
  await printRows(specs);
  await printRows(crowded);
} finally {
  await generator.close();
}
