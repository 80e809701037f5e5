/**
 * Measures the cost of durability in Skein, Redis and Valkey. The servers alternate within each round, and the report
 * shows medians and ratios of medians. For the fsync policies, all servers stay running and are warmed up first. The
 * other parts start with an empty server.
 *
 *   always, everysec   SET with 1, 50 and 500 clients
 *   snapshot           p99 and maximum latency of GET and SET, idle and while BGSAVE writes N keys, and the
 *                      extra memory that the snapshot needed
 *   zset               the same with one sorted set of N members
 *   load               startup time with N keys, from an append-only file and from an RDB file
 *
 *   node bench/server/persistence.ts [--keys 5000000] [--parts always,everysec,snapshot,zset,load] [--workers 2]
 *     [--requests 200000] [--rounds 5] [--long-rounds 3] [--quiet-seconds 5] [--probes 4]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Command } from '../../test/support/resp-client.ts';
import { type ServerCommand, SKEIN } from '../../test/support/server-command.ts';
import { type Options, ServerProcess } from '../../test/support/server-process.ts';
import { type Load, measure } from '../support/compare-measure.ts';
import { type Cell, throughputTable } from '../support/compare-report.ts';
import { infoNumber, startContenders, stopContenders } from '../support/compare-servers.ts';
import { loadKeys } from '../support/load-keys.ts';
import { peers } from '../support/peers.ts';
import { Probe, percentile } from '../support/reply-times.ts';
import { alternate, type Columns, figureTable, type Stats } from '../support/taking-turns.ts';

const PARTS = ['always', 'everysec', 'snapshot', 'zset', 'load'] as const;
const CLIENTS = [1, 50, 500];
const VALUE_BYTES = 16;
const MEMBERS_PER_COMMAND = 200;
const COMMANDS_IN_FLIGHT = 64;
const START_MS = 900_000;
const BYTES_PER_MIB = 2 ** 20;

interface Plan {
  readonly keys: number;
  readonly workers: number;
  readonly requests: number;
  /** `rounds` applies to the fsync policies, and `longRounds` to the parts that reload all keys in each round. */
  readonly rounds: number;
  readonly longRounds: number;
  readonly quietMs: number;
  readonly probes: number;
  readonly parts: readonly string[];
}

interface Server {
  readonly name: string;
  readonly command: ServerCommand;
  readonly skeinOptions?: Options;
}

function readPlan(): Plan {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: {
      keys: { ...text, default: '5000000' },
      workers: { ...text, default: '2' },
      requests: { ...text, default: '200000' },
      rounds: { ...text, default: '5' },
      'long-rounds': { ...text, default: '3' },
      'quiet-seconds': { ...text, default: '5' },
      probes: { ...text, default: '4' },
      parts: { ...text, default: PARTS.join(',') },
    },
  });
  const parts = values.parts.split(',');
  const unknown = parts.find((part) => !(PARTS as readonly string[]).includes(part));
  if (unknown !== undefined) throw new Error(`unknown part ${unknown}: ${PARTS.join(', ')}`);
  return {
    keys: Number(values.keys),
    workers: Number(values.workers),
    requests: Number(values.requests),
    rounds: Number(values.rounds),
    longRounds: Number(values['long-rounds']),
    quietMs: Number(values['quiet-seconds']) * 1000,
    probes: Number(values.probes),
    parts,
  };
}

const servers = ({ workers }: Plan): Server[] => [
  ...peers().map(([name, command]) => ({ name, command })),
  { name: `skein-${workers}w`, command: SKEIN, skeinOptions: { workers } },
];

// ---- SET under a policy ----

/**
 * The fraction of the requests that a single client sends, because it is slower: with `always` it waits for each fsync.
 */
const ALONE_SHARE = { always: 1 / 20, everysec: 1 / 4 };

async function policyTable(plan: Plan, policy: 'always' | 'everysec'): Promise<string> {
  const contenders = await startContenders(SKEIN, [plan.workers], policy);
  const cells: Cell[] = [];
  for (const clients of CLIENTS) {
    const requests = Math.ceil(plan.requests * (clients === 1 ? ALONE_SHARE[policy] : 1));
    const load: Load = { operation: 'set', pipeline: 1, clients, requests, keys: 100_000, valueBytes: VALUE_BYTES };
    const group = `${clients} clients:`;
    const own = contenders.map((contender): Cell => ({ group, server: contender.name, load, samples: [] }));
    for (const contender of contenders) await measure(contender, load);
    for (let round = 0; round < plan.rounds; round++)
      for (let turn = 0; turn < contenders.length; turn++) {
        const at = (round + turn) % contenders.length;
        own[at].samples.push(await measure(contenders[at], load));
      }
    cells.push(...own);
  }
  await stopContenders(contenders);
  return throughputTable(cells);
}

// ---- pauses during a snapshot ----

/** Runs BGSAVE. Returns the peak memory of the snapshot in bytes. */
async function snapshot(server: ServerProcess): Promise<number> {
  const client = await server.connect();
  await client.must('BGSAVE');
  let max = 0;
  for (let running = true; running;) {
    const info = String(await client.must('INFO', 'persistence'));
    const field = (name: string) => Number(new RegExp(`^${name}:(-?\\d+)`, 'm').exec(info)?.[1] ?? 0);
    running = field('rdb_bgsave_in_progress') === 1;
    max = Math.max(max, field('current_cow_size'), running ? 0 : field('rdb_last_cow_size'));
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  client.close();
  return max;
}

const PAUSE_COLUMNS = [
  ['quiet p99 ms', 2],
  ['quiet longest ms', 2],
  ['snapshot p99 ms', 2],
  ['snapshot longest ms', 2],
  ['seconds', 1],
  ['extra MiB', 1],
  ['extra % of data', 1],
  ['writes held', 0],
] as const;

async function pauses(plan: Plan, isZset: boolean, { command, skeinOptions }: Server): Promise<Stats> {
  const server = await ServerProcess.start({ command, skeinOptions, options: { save: '', appendonly: 'no' } });
  if (isZset) await loadMembers(server, plan.keys);
  else await loadKeys({ port: server.port, keys: plan.keys, valueBytes: VALUE_BYTES });
  const usedBytes = (await infoNumber(server, 'used_memory')) ?? 0;
  const shapes = isZset ? zsetShapes(plan.keys) : keyShapes(plan.keys);
  const probes: Probe[] = [];
  for (let i = 0; i < plan.probes; i++) probes.push(new Probe(await server.connect(), shapes[i % shapes.length]));
  const take = () => probes.flatMap((probe) => probe.times.splice(0));
  await new Promise((resolve) => setTimeout(resolve, plan.quietMs));
  const quiet = take();
  const began = performance.now();
  const extraBytes = await snapshot(server);
  const seconds = (performance.now() - began) / 1000;
  const busy = take();
  for (const probe of probes) await probe.stop();
  const held = (await infoNumber(server, 'snapshot_throttled_writes')) ?? 0;
  await server.remove();
  return {
    'quiet p99 ms': percentile(quiet, 0.99),
    'quiet longest ms': percentile(quiet, 1),
    'snapshot p99 ms': percentile(busy, 0.99),
    'snapshot longest ms': percentile(busy, 1),
    seconds,
    'extra MiB': extraBytes / BYTES_PER_MIB,
    'extra % of data': (100 * extraBytes) / usedBytes,
    'writes held': held,
  };
}

function keyShapes(keys: number): ((turn: number) => Command)[] {
  const key = () => `key:${String(Math.floor(Math.random() * keys)).padStart(12, '0')}`;
  return [() => ['GET', key()], () => ['SET', key(), 'w'.repeat(VALUE_BYTES)]];
}

function zsetShapes(members: number): ((turn: number) => Command)[] {
  const member = () => `m:${Math.floor(Math.random() * members)}`;
  return [
    () => ['GET', 'small'],
    () => ['SET', 'small', 'v'],
    () => ['ZADD', 'z', Math.random(), member()],
    () => ['ZSCORE', 'z', member()],
  ];
}

async function loadMembers(server: ServerProcess, members: number): Promise<void> {
  const client = await server.connect();
  let flying: Promise<unknown>[] = [];
  for (let at = 0; at < members;) {
    const command: (string | number)[] = ['ZADD', 'z'];
    for (let i = 0; i < MEMBERS_PER_COMMAND && at < members; i++, at++) command.push(at, `m:${at}`);
    flying.push(client.callRaw(command));
    if (flying.length < COMMANDS_IN_FLIGHT) continue;
    await Promise.all(flying);
    flying = [];
  }
  await Promise.all(flying);
  client.close();
}

// ---- startup time ----

/**
 * For each file format: the extra startup time compared with an empty server, the load time in the server's log, and
 * keys per ms based on that logged time.
 */
const LOAD_COLUMNS = [
  ['AOF s', 2],
  ['AOF log s', 2],
  ['AOF keys/ms', 0],
  ['RDB s', 2],
  ['RDB log s', 2],
  ['RDB keys/ms', 0],
] as const;
const LOADED = /DB loaded from (?:disk|append only file):.*?([\d.]+) seconds/;

async function loads(plan: Plan, server: Server): Promise<Stats> {
  const stats: Record<string, number> = {};
  for (const form of ['AOF', 'RDB']) {
    const { seconds, logged } = await loadOnce(plan, server, form === 'AOF');
    stats[`${form} s`] = seconds;
    stats[`${form} log s`] = logged;
    stats[`${form} keys/ms`] = plan.keys / logged / 1000;
  }
  return stats;
}

async function loadOnce(plan: Plan, { name, command, skeinOptions }: Server, isJournal: boolean) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bench-'));
  const appendonly = isJournal ? 'yes' : 'no';
  const options = { save: '', appendonly, appendfsync: 'no', 'auto-aof-rewrite-percentage': 0 };
  const start = { command, skeinOptions, options, directory, readyWithinMs: START_MS };
  const first = await ServerProcess.start(start);
  const emptyMs = first.readyMs;
  await loadKeys({ port: first.port, keys: plan.keys, valueBytes: VALUE_BYTES, order: 'scattered' });
  const client = await first.connect();
  if (!isJournal) await client.must('SAVE');
  client.close();
  await first.remove();
  const second = await ServerProcess.start(start);
  const loaded = await second.connect();
  const keys = await loaded.call('DBSIZE');
  if (keys !== plan.keys) throw new Error(`${name} has ${keys} of ${plan.keys} keys after the restart`);
  loaded.close();
  const logged = Number(LOADED.exec(second.log())?.[1]);
  const seconds = (second.readyMs - emptyMs) / 1000;
  await second.kill();
  rmSync(directory, { recursive: true, force: true });
  return { seconds, logged };
}

// ---- the report ----

async function main(): Promise<void> {
  const plan = readPlan();
  const stats = async (title: string, columns: Columns, once: (server: Server) => Promise<Stats>) =>
    figureTable(title, columns, await alternate(servers(plan), plan.longRounds, once));
  const runs: Record<(typeof PARTS)[number], () => Promise<string>> = {
    always: async () => `## SET, appendfsync always\n\n${await policyTable(plan, 'always')}\n`,
    everysec: async () => `## SET, appendfsync everysec\n\n${await policyTable(plan, 'everysec')}\n`,
    snapshot: () => stats(`Snapshot of ${plan.keys} keys`, PAUSE_COLUMNS, (server) => pauses(plan, false, server)),
    zset: () =>
      stats(`Snapshot of a sorted set of ${plan.keys} members`, PAUSE_COLUMNS, (server) => pauses(plan, true, server)),
    load: () => stats(`Start with ${plan.keys} keys`, LOAD_COLUMNS, (server) => loads(plan, server)),
  };
  const about = `${cpus().length} CPUs shared by servers and load; Node ${process.version}; medians of ${plan.rounds} rounds, of ${plan.longRounds} where all keys are reloaded.`;
  console.log(`${about}\n`);
  for (const part of PARTS) if (plan.parts.includes(part)) console.log(await runs[part]());
}

await main();
