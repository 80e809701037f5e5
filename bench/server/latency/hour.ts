/**
 * Runs the load of latency.ts for an hour against one server with default settings, a replica and expiring keys. Shows
 * whether the tail latency or the memory drifts over many automatic snapshots and rewrites.
 *
 *   npm run bench -- hour [--minutes 60] [--keys 5000000] [--rate 20000] [--set name=value]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { timeAt } from '../../../src/tools/tune/time-buckets.ts';
import type { RespClient } from '../../../test/support/resp-client.ts';
import { ServerGroup, type ServerProcess } from '../../../test/support/server-process.ts';
import { defaultStart } from '../../support/lineup.ts';
import { residentMb } from '../../support/process-use.ts';
import { conditions } from '../../support/result-page.ts';
import {
  bundledSkein,
  fixed,
  positiveNumber,
  print,
  settingsOf,
  tableHead,
  tableLine,
} from '../../support/run-options.ts';
import { OpenLoop } from './open-loop.ts';
import { awaitSnapshots, createKeys, infoNumber, pollUntil } from './server-events.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    keys: { type: 'string', default: '5000000' },
    rate: { type: 'string', default: '20000' },
    set: { type: 'string', multiple: true },
  },
});
const minutes = Math.ceil(positiveNumber('minutes', values.minutes));
const keys = positiveNumber('keys', values.keys);
const perSecond = positiveNumber('rate', values.rate);

const EXPIRING_SHARE = 0.1;
const MINUTES_PER_ROW = 10;
/** The INFO fields whose increase is reported, with their descriptions. */
const COUNTED = new Map([
  ['rdb_saves', 'snapshots'],
  ['aof_rewrites', 'AOF rewrites'],
  ['sync_full', 'further full syncs'],
  ['expired_keys', 'expired keys'],
]);

/** Returns the resident memory of each server in MB, for each second of the run. Prints it once a minute. */
async function sampleMemory(servers: readonly ServerProcess[]): Promise<number[][]> {
  const samples = servers.map((): number[] => []);
  const beganMs = performance.now();
  for (let second = 1; second <= 60 * minutes; second++) {
    await sleep(Math.max(beganMs + 1000 * second - performance.now(), 0));
    for (const [i, { pid }] of servers.entries()) samples[i].push(residentMb(pid));
    if (second % 60 === 0) console.error(`minute ${second / 60}: ${samples.map((mb) => fixed(mb.at(-1), 0))} MB`);
  }
  return samples;
}

function readCounts(client: RespClient): Promise<number[]> {
  return Array.fromAsync(COUNTED.keys(), (field) => infoNumber(client, 'everything', field));
}

function tableOf(seconds: readonly Float64Array[], megabytes: readonly number[][]): string[] {
  const rows = [tableHead(['minutes', 'p99.9 of each minute, ms', 'slowest command, ms', 'MB', 'MB of the replica'])];
  for (let first = 0; first < minutes; first += MINUTES_PER_ROW) {
    const end = Math.min(first + MINUTES_PER_ROW, minutes);
    const p999 = (_: unknown, i: number) =>
      fixed(timeAt(seconds.slice(60 * (first + i), 60 * (first + i + 1)), 0.999), 0);
    const ranges = megabytes
      .map((all) => all.slice(60 * first, 60 * end))
      .map((mb) => `${fixed(Math.min(...mb), 0)} to ${fixed(Math.max(...mb), 0)}`);
    const slowest = fixed(timeAt(seconds.slice(60 * first, 60 * end), 1), 0);
    rows.push(
      tableLine([`${first + 1} to ${end}`, Array.from({ length: end - first }, p999).join(', '), slowest, ...ranges]),
    );
  }
  return rows;
}

const servers = new ServerGroup();
try {
  const start = defaultStart({ command: await bundledSkein(), skeinOptions: settingsOf(values.set) });
  const server = await servers.start({ ...start, options: { appendonly: 'yes' } });
  const client = await server.connect();
  await createKeys({ server, client, keys });
  // The replica keeps no files, because it shares the disk and the cores with the server.
  const replica = await servers.start({ ...start, options: { save: '' } });
  const replicaClient = await replica.connect();
  await replicaClient.must('REPLICAOF', '127.0.0.1', server.port);
  const hasLink = async () => String(await replicaClient.must('INFO', 'replication')).includes('link_status:up');
  await pollUntil('the replica', hasLink);
  await awaitSnapshots(client);

  const before = await readCounts(client);
  const load = await OpenLoop.connect(server, perSecond, EXPIRING_SHARE);
  const memory = sampleMemory([server, replica]);
  const seconds = await load.runDuring(keys, () => memory);
  load.close();
  if (!(await hasLink())) throw new Error('the replica has lost its link');
  const after = await readCounts(client);
  const counts = [...COUNTED.values()].map((name, i) => `${(after[i] - before[i]).toLocaleString('en')} ${name}`);
  print(conditions(), '', ...tableOf(seconds, await memory), '', `The run had ${counts.join(', ')}.`);
} finally {
  await servers.removeAll();
}
