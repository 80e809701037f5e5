/**
 * Takes one data set of realistic size through every way in which Skein stores or transfers data, and compares
 * fingerprints after each stage. The servers run with default settings and 16 shards. At most two copies of the data
 * are in memory at a time.
 *
 *   LIFE_CYCLE_MB=8000 npm run test:long -- life-cycle     prints the time and the peak memory of each stage
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, onTestFailed, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { urlOf } from '../moving/moved-data.ts';
import { ask } from '../raft/raft-group.ts';
import { LargeDataSet } from './large-data-set.ts';

const MEGABYTES = Number(process.env['LIFE_CYCLE_MB'] ?? 100);
const SEED = seedOf('LIFE_CYCLE_SEED');
/** Ends a stage that hangs. */
const STAGE_MS = 180_000 + 300 * MEGABYTES;
const POLL_MS = 100;
const NO_SNAPSHOT = ['rdb_bgsave_in_progress:0', 'aof_rewrite_in_progress:0', 'aof_rewrite_scheduled:0'];

const data = new LargeDataSet(SEED);
const servers = new ServerGroup();
const started: ServerProcess[] = [];
const root = mkdtempSync(join(tmpdir(), 'skein-life-cycle-'));
let expected: Awaited<ReturnType<LargeDataSet['fingerprint']>>;

afterAll(async () => {
  await servers.removeAll();
  rmSync(root, { recursive: true });
});

const newDirectory = (): string => mkdtempSync(join(root, 'data-'));

async function start(settings: Options = {}, directory = newDirectory()): Promise<ServerProcess> {
  const options = { shards: 16, 'enable-debug-command': 'yes', ...settings };
  const asUsersDo = { hasDefaults: true, startsOver: true };
  started.push(await servers.start({ command: SKEIN, options, directory, readyWithinMs: STAGE_MS, ...asUsersDo }));
  return started.at(-1)!;
}

async function restart(server: ServerProcess): Promise<ServerProcess> {
  started.push(servers.add(await server.restart()));
  return started.at(-1)!;
}

async function discard(server: ServerProcess): Promise<void> {
  await server.kill();
  rmSync(server.directory, { recursive: true });
}

async function withClient<T>(server: ServerProcess, use: (client: RespClient) => Promise<T>): Promise<T> {
  const client = await server.connect();
  return use(client).finally(() => client.close());
}

const info = async (server: ServerProcess): Promise<string> => String(await ask(server, 'INFO', 'everything'));

async function infoNumber(server: ServerProcess, field: string): Promise<number> {
  return Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(await info(server))![1]);
}

function untilInfo(server: ServerProcess, ...lines: string[]): Promise<void> {
  const hasAll = (text: string): boolean => lines.every((line) => text.includes(`\n${line}\r`));
  return waitUntil(lines.join(), async () => hasAll(await info(server)), STAGE_MS, POLL_MS);
}

/** Runs a tool of Skein. Rejects with the tool's output unless the exit status is 0. */
async function runTool(...args: string[]): Promise<void> {
  const running = promisify(execFile)(SKEIN.program, [...SKEIN.args, ...args], { timeout: STAGE_MS });
  await running.catch((error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)));
}

/** Returns the peak resident memory since the previous call, in MB. See clear_refs in proc(5). */
function takePeakMegabytes({ pid }: ServerProcess): number {
  const kibibytes = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]);
  writeFileSync(`/proc/${pid}/clear_refs`, '5');
  return Math.round((kibibytes * 1024) / 1e6);
}

/** Runs a stage and prints its cost. Adds the stage's name to an error. */
async function stage<T>(name: string, run: () => Promise<T>): Promise<T> {
  const began = performance.now();
  const result = await run().catch((cause) => {
    throw new Error(`${name}: ${cause.message}`, { cause });
  });
  const peaks = started.filter((server) => server.running && process.platform === 'linux').map(takePeakMegabytes);
  console.log(`${name}: ${((performance.now() - began) / 1000).toFixed(1)} s; peak MB per server: [${peaks}]`);
  return result;
}

function printLogs(): void {
  for (const server of started) console.log(`--- log of process ${server.pid}\n${server.log().slice(-10_000)}`);
}

const fingerprint = (server: ServerProcess) => withClient(server, (client) => data.fingerprint(client));

/** Runs a stage that returns a server, and asserts that this server has the whole data set. */
async function verifiedStage(name: string, run: () => Promise<ServerProcess>): Promise<ServerProcess> {
  const server = await stage(name, run);
  expect(await fingerprint(server), name).toEqual(expected);
  return server;
}

/** Starts a background snapshot, runs `meanwhile`, and waits until the snapshot has succeeded. */
async function snapshot(server: ServerProcess, command: 'BGSAVE' | 'BGREWRITEAOF', meanwhile = async () => {}) {
  // The command is refused or postponed while an automatic snapshot runs.
  await waitUntil(command, async () => /started/.test(String(await ask(server, command))), STAGE_MS, POLL_MS);
  await meanwhile();
  await untilInfo(server, ...NO_SNAPSHOT);
  expect(await info(server)).not.toMatch(/_last_\w+_status:err/);
}

async function writeAndRewrite(): Promise<ServerProcess> {
  const server = await start();
  const add = (share: number) => withClient(server, (client) => data.add(client, share * MEGABYTES * 1e6));
  await withClient(server, (client) => data.define(client));
  await stage('write 80 %', () => add(0.8));
  await stage('rewrite, and write 20 % meanwhile', () => snapshot(server, 'BGREWRITEAOF', () => add(0.2)));
  expected = await stage('fingerprint', () => fingerprint(server));
  expect(expected.keys).toBe(data.keys);
  for (const [total] of expected.searches) expect(total).toBeGreaterThan(0);
  const usedMegabytes = Math.round((await infoNumber(server, 'used_memory')) / 1e6);
  expect(usedMegabytes).toBeGreaterThan(0.9 * MEGABYTES);
  console.log(`${data.keys} keys, used_memory ${usedMegabytes} MB`);
  return server;
}

async function killAndRestart(server: ServerProcess): Promise<ServerProcess> {
  await server.kill();
  await stage('skein check --replay', () => runTool('check', '--replay', join(server.directory, 'appendonlydir')));
  return verifiedStage('restart after kill -9', () => restart(server));
}

async function moveByDump(server: ServerProcess): Promise<ServerProcess> {
  await stage('BGSAVE', () => snapshot(server, 'BGSAVE'));
  const directory = newDirectory();
  renameSync(join(server.directory, 'dump.rdb'), join(directory, 'dump.rdb'));
  await discard(server);
  await stage('skein check dump.rdb', () => runTool('check', join(directory, 'dump.rdb')));
  return verifiedStage('start from dump.rdb', () => start({}, directory));
}

async function moveByFullSync(master: ServerProcess): Promise<ServerProcess> {
  const replica = await verifiedStage('full sync', async () => {
    const server = await start({ replicaof: ['127.0.0.1', master.port] });
    await untilInfo(server, 'master_link_status:up');
    expect(await infoNumber(master, 'sync_full')).toBe(1);
    return server;
  });
  await discard(master);
  expect(await ask(replica, 'REPLICAOF', 'NO', 'ONE')).toBe('OK');
  return verifiedStage('clean stop and restart of the promoted replica', async () => {
    replica.signal('SIGTERM');
    expect((await replica.exit(STAGE_MS)).code).toBe(0);
    return start({}, replica.directory);
  });
}

async function migrateIntoRaft(source: ServerProcess): Promise<ServerProcess> {
  const leader = await verifiedStage('skein migrate into a Raft member', async () => {
    const target = await start({ raft: 'yes', 'raft-port': await freePort() });
    await untilInfo(target, 'raft_role:leader');
    await runTool('migrate', '--from', urlOf(source), '--to', urlOf(target), '--hand-over');
    return target;
  });
  await discard(source);
  return leader;
}

async function sendRaftSnapshot(first: ServerProcess): Promise<void> {
  await stage('Raft snapshot', () => snapshot(first, 'BGREWRITEAOF'));
  await first.kill();
  const leader = await verifiedStage('restart of the Raft member after kill -9', async () => {
    const server = await restart(first);
    await untilInfo(server, 'raft_role:leader', 'loading:0');
    return server;
  });
  await verifiedStage('a second Raft member installs the snapshot', async () => {
    const follower = await start({ 'raft-join': `127.0.0.1:${leader.port}`, 'raft-port': await freePort() });
    await untilInfo(follower, 'raft_voters:2', 'loading:0');
    const committed = await infoNumber(leader, 'raft_commit_index');
    const hasApplied = async () => (await infoNumber(follower, 'raft_applied_index')) >= committed;
    await waitUntil('the follower has applied the log', hasApplied, STAGE_MS, POLL_MS);
    // DEBUG DIGEST blocks a worker for about 15 s per GB. A leader steps down once that exceeds busy-reply-threshold.
    expect(await ask(follower, 'CONFIG', 'SET', 'busy-reply-threshold', 0)).toBe('OK');
    // A follower would forward the searches to the leader.
    const leads = async () => (await ask(follower, 'CLUSTER', 'FAILOVER')) === 'OK';
    await waitUntil('the second member leads', leads, STAGE_MS, POLL_MS);
    expect(follower.log()).toContain("installed the leader's snapshot");
    return follower;
  });
}

test(`${MEGABYTES} MB survive restarts and copies (LIFE_CYCLE_SEED=${SEED})`, { timeout: 5 * STAGE_MS }, async () => {
  onTestFailed(printLogs);
  let server = await writeAndRewrite();
  server = await killAndRestart(server);
  server = await moveByDump(server);
  server = await moveByFullSync(server);
  await sendRaftSnapshot(await migrateIntoRaft(server));
});
