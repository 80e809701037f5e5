/** The measurements of replication-speed.ts. Each returns its section of the report. */

import { bundleServer } from '../../build/cached-build.ts';
import { Sentinels } from '../../test/e2e/server/sentinels.ts';
import { RespClient } from '../../test/support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../test/support/server-command.ts';
import type { Options, ServerGroup, ServerProcess } from '../../test/support/server-process.ts';
import { waitUntil, within } from '../../test/support/wait-until.ts';
import { type Load, measure } from '../support/compare-measure.ts';
import { cpuMicros, infoNumber } from '../support/compare-servers.ts';
import { loadKeys } from '../support/load-keys.ts';
import { Probe, percentile } from '../support/reply-times.ts';
import { alternate, type Columns, figureTable, type Stats } from '../support/taking-turns.ts';

export interface Plan {
  readonly rounds: number;
  /** SETs of a round with -P 16. */
  readonly requests: number;
  /** Keys of a full sync. */
  readonly keys: number;
  readonly workers: number;
  /** The masters' `repl-diskless-sync`. */
  readonly diskless: string;
  /** Emptied after each part. */
  readonly servers: ServerGroup;
}

const KINDS = [
  { name: 'redis', command: STOCK },
  // as the package has it: a thread that starts from the sources strips their types first, in the middle of a sync
  { name: 'skein', command: { ...SKEIN, args: [await bundleServer()] } },
];
/** At -P 1 a command costs several times as much, so fewer are sent. */
const UNPIPELINED_SHARE = 0.1;
const TIMEOUT_MS = 120_000;

function start(plan: Plan, command: ServerCommand, more: Options = {}): Promise<ServerProcess> {
  const options = {
    'repl-diskless-sync': plan.diskless,
    'repl-diskless-sync-delay': 0,
    // a master that has dropped its replica would look fast
    'client-output-buffer-limit': ['replica', 0, 0, 0],
    ...more,
  };
  return plan.servers.start({ command, config: '', options, skeinOptions: { workers: plan.workers } });
}

function startReplica(plan: Plan, command: ServerCommand, master: ServerProcess): Promise<ServerProcess> {
  return start(plan, command, { replicaof: ['127.0.0.1', master.port] });
}

/** Waits until the replicas have acknowledged all writes so far. */
async function catchUp(master: ServerProcess, replicas = 1): Promise<void> {
  const client = await master.connect();
  await client.must('SET', 'last', 'write');
  const count = await client.must('WAIT', replicas, TIMEOUT_MS);
  client.close();
  if (count !== replicas) throw new Error(`${count} of ${replicas} replicas have caught up`);
}

/** The figures would not be those of the stream. */
async function refuseSecondSync(master: ServerProcess): Promise<void> {
  if ((await infoNumber(master, 'sync_full')) !== 1) throw new Error('the replica took another full sync');
}

function sets(plan: Plan, pipeline: number): Load {
  const requests = Math.round(plan.requests * (pipeline === 1 ? UNPIPELINED_SHARE : 1));
  return { operation: 'set', pipeline, clients: 50, requests, keys: 200_000, valueBytes: 3 };
}

// ---- a master with one stock replica

const MASTER_COLUMNS: Columns = [
  ['k SET/s', 0],
  ['k SET/s until the replica has all', 0],
  ['CPU µs', 2],
  ['k SET/s alone', 0],
  ['CPU µs alone', 2],
  ['CPU × alone', 2],
];

async function masterRound(alone: ServerProcess, master: ServerProcess, load: Load): Promise<Stats> {
  const single = await measure({ name: 'the server without a replica', process: alone }, load);
  const before = cpuMicros(master.pid);
  const { perSecond } = await measure({ name: 'the master', process: master }, load);
  const ended = performance.now();
  await catchUp(master);
  const totalMs = (1000 * load.requests) / perSecond + performance.now() - ended;
  // includes sending what the replica had not read when the load ended
  const cpu = (cpuMicros(master.pid) - before) / load.requests;
  await refuseSecondSync(master);
  return {
    'k SET/s': perSecond / 1000,
    'k SET/s until the replica has all': load.requests / totalMs,
    'CPU µs': cpu,
    'k SET/s alone': single.perSecond / 1000,
    'CPU µs alone': single.cpuMicros,
    'CPU × alone': cpu / single.cpuMicros,
  };
}

async function masterPart(plan: Plan): Promise<string> {
  const groups = [];
  for (const { name, command } of KINDS) {
    const [alone, master] = [await start(plan, command), await start(plan, command)];
    await startReplica(plan, STOCK, master);
    await catchUp(master);
    // creates the keys, and lets V8 compile
    await masterRound(alone, master, sets(plan, 16));
    groups.push({ name, alone, master });
  }
  const tables = [];
  for (const pipeline of [16, 1]) {
    const load = sets(plan, pipeline);
    const results = await alternate(groups, plan.rounds, ({ alone, master }) => masterRound(alone, master, load));
    tables.push(figureTable(`Master with one stock replica, SET -P ${pipeline}`, MASTER_COLUMNS, results));
  }
  return `${tables.join('\n')}\nCPU is the master's, per SET. "Alone" is the same server without a replica.\n`;
}

// ---- a replica of a stock master

const APPLY_COLUMNS: Columns = [
  ['k SET/s', 0],
  ['CPU µs', 2],
];

async function applyRound(master: ServerProcess, replica: ServerProcess, load: Load): Promise<Stats> {
  replica.signal('SIGSTOP');
  await measure({ name: 'the master', process: master }, load);
  const before = cpuMicros(replica.pid);
  const began = performance.now();
  replica.signal('SIGCONT');
  await catchUp(master);
  const ms = performance.now() - began;
  await refuseSecondSync(master);
  return { 'k SET/s': load.requests / ms, 'CPU µs': (cpuMicros(replica.pid) - before) / load.requests };
}

async function applyPart(plan: Plan): Promise<string> {
  const load = sets(plan, 16);
  const groups = [];
  for (const { name, command } of KINDS) {
    const master = await start(plan, STOCK);
    const replica = await startReplica(plan, command, master);
    await catchUp(master);
    // creates the keys, and lets V8 compile
    await applyRound(master, replica, load);
    groups.push({ name, master, replica });
  }
  const results = await alternate(groups, plan.rounds, ({ master, replica }) => applyRound(master, replica, load));
  const table = figureTable(`Replica that applies ${load.requests} SETs`, APPLY_COLUMNS, results);
  return `${table}\nThe replica is stopped while its stock master takes the writes, so the master does not limit its speed.\n`;
}

// ---- a full sync

const SYNC_COLUMNS: Columns = [
  ['seconds', 2],
  ['CPU seconds of both', 2],
  ['master p99 ms', 1],
  ['master longest ms', 1],
  ['replica longest ms', 1],
];

async function syncRound(plan: Plan, command: ServerCommand, master: ServerProcess): Promise<Stats> {
  const replica = await start(plan, command, { 'repl-diskless-load': 'swapdb' });
  const admin = await replica.connect();
  const key = (turn: number) => `key:${String((turn * 7919) % plan.keys).padStart(12, '0')}`;
  const writes = new Probe(await master.connect(), (turn) => ['SET', key(turn), turn]);
  const reads = new Probe(await replica.connect(), (turn) => ['GET', key(turn)]);
  const isUp = async () => String(await admin.call('INFO', 'replication')).includes('master_link_status:up');
  // the first commands of a new process are slow without any sync
  await waitUntil('first replies', async () => !(await isUp()) && reads.times.length > 200);
  for (const probe of [writes, reads]) probe.times = [];
  const cpu = () => cpuMicros(master.pid, true) + cpuMicros(replica.pid);
  const [began, before] = [performance.now(), cpu()];
  await admin.must('REPLICAOF', '127.0.0.1', master.port);
  await waitUntil('the link is up', isUp, TIMEOUT_MS, 20);
  const seconds = (performance.now() - began) / 1000;
  await Promise.all([writes.stop(), reads.stop()]);
  if ((await admin.must('DBSIZE')) !== plan.keys) throw new Error('the replica lacks keys');
  await waitUntil('the snapshot has ended', async () => (await infoNumber(master, 'rdb_bgsave_in_progress')) === 0);
  const spent = cpu() - before;
  await replica.remove();
  return {
    seconds,
    'CPU seconds of both': spent / 1e6,
    'master p99 ms': percentile(writes.times, 0.99),
    'master longest ms': percentile(writes.times, 1),
    'replica longest ms': percentile(reads.times, 1),
  };
}

async function syncPart(plan: Plan): Promise<string> {
  const groups = [];
  for (const { name, command } of KINDS) {
    const master = await start(plan, command);
    await loadKeys({ port: master.port, keys: plan.keys, valueBytes: 16 });
    groups.push({ name: `${name} → ${name}`, command, master });
  }
  const results = await alternate(groups, plan.rounds, ({ command, master }) => syncRound(plan, command, master));
  const title = `Full sync of ${plan.keys} keys, repl-diskless-sync ${plan.diskless}, repl-diskless-load swapdb`;
  const note =
    'One client writes to the master and one reads from the new replica, every millisecond. LOADING counts as a reply.';
  return `${figureTable(title, SYNC_COLUMNS, results)}\n${note}\n`;
}

// ---- a full sync of a replica that serves its old data

const RESYNC_COLUMNS: Columns = [
  ['seconds', 2],
  ['replica p99 ms', 1],
  ['replica longest ms', 1],
];

async function resyncRound(plan: Plan, master: ServerProcess, replica: ServerProcess): Promise<Stats> {
  await waitUntil('the journal is written', async () => (await infoNumber(replica, 'aof_rewrite_in_progress')) === 0);
  const reads = new Probe(await replica.connect(), (turn) => [
    'GET',
    `key:${String(turn % plan.keys).padStart(12, '0')}`,
  ]);
  await waitUntil('first replies', () => reads.times.length > 200);
  const [admin, syncs] = [await master.connect(), await infoNumber(master, 'sync_full')];
  const overflow = new Array(64).fill(['SET', 'filler', 'x'.repeat(64 * 1024)]);
  reads.times = [];
  const began = performance.now();
  await admin.pipeline([['MULTI'], ['CLIENT', 'KILL', 'TYPE', 'replica'], ...overflow, ['EXEC']]);
  await catchUp(master);
  const seconds = (performance.now() - began) / 1000;
  await reads.stop();
  if ((await infoNumber(master, 'sync_full')) !== Number(syncs) + 1)
    throw new Error('there was not exactly one full sync');
  return { seconds, 'replica p99 ms': percentile(reads.times, 0.99), 'replica longest ms': percentile(reads.times, 1) };
}

async function resyncPart(plan: Plan): Promise<string> {
  const groups = [];
  for (const { name, command } of KINDS) {
    const master = await start(plan, STOCK);
    await loadKeys({ port: master.port, keys: plan.keys, valueBytes: 16 });
    const options = { replicaof: ['127.0.0.1', master.port], 'repl-diskless-load': 'swapdb', appendonly: 'yes' };
    groups.push({ name, master, replica: await start(plan, command, options) });
    await catchUp(master);
  }
  const results = await alternate(groups, plan.rounds, ({ master, replica }) => resyncRound(plan, master, replica));
  const table = figureTable(
    `Replica with appendonly yes that serves ${plan.keys} old keys during a full sync`,
    RESYNC_COLUMNS,
    results,
  );
  return `${table}\nThe master is stock. Skein's time includes writing its journal, which Redis does afterwards.\n`;
}

// ---- failover by Sentinel

const SENTINEL_COLUMNS: Columns = [
  ['seconds from +sdown to +switch-master', 2],
  ['seconds from kill to +switch-master', 2],
];

/** Subscribes to an event of all sentinels. `times` resolves when each has published it. */
async function listen(sentinels: Sentinels, event: string): Promise<{ times: Promise<number>[] }> {
  const clients = await Promise.all(sentinels.ports.map((port) => RespClient.connect(port)));
  for (const client of clients) await client.must('SUBSCRIBE', event);
  return { times: clients.map((client) => client.nextReply().then(() => performance.now())) };
}

async function sentinelRound(plan: Plan, command: ServerCommand): Promise<Stats> {
  const master = await start(plan, command);
  await Promise.all([startReplica(plan, command, master), startReplica(plan, command, master)]);
  await catchUp(master, 2);
  const sentinels = await Sentinels.start(plan.servers, master.port, 2);
  const [downs, switches] = [await listen(sentinels, '+sdown'), await listen(sentinels, '+switch-master')];
  const killed = performance.now();
  await master.kill();
  const down = await within('+sdown', Promise.race(downs.times), TIMEOUT_MS);
  const switched = Math.max(...(await within('+switch-master', Promise.all(switches.times), TIMEOUT_MS)));
  await (await RespClient.connect(await sentinels.masterPort())).must('SET', 'after', 'failover');
  await plan.servers.removeAll();
  return {
    'seconds from +sdown to +switch-master': (switched - down) / 1000,
    'seconds from kill to +switch-master': (switched - killed) / 1000,
  };
}

async function sentinelPart(plan: Plan): Promise<string> {
  const results = await alternate(KINDS, plan.rounds, ({ command }) => sentinelRound(plan, command));
  const table = figureTable('Failover by three stock sentinels, with two replicas', SENTINEL_COLUMNS, results);
  return `${table}\nFrom the first +sdown to the last +switch-master, which comes when the other replica follows the new master.\n`;
}

export const PARTS = new Map([
  ['master', masterPart],
  ['apply', applyPart],
  ['sync', syncPart],
  ['resync', resyncPart],
  ['sentinel', sentinelPart],
]);
