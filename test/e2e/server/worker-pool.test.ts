/** Tests CONFIG SET workers and the transfer of shards between owning workers. */
import { spawnSync } from 'node:child_process';
import { afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { infoNumber, shardOwners, untilRetired } from '../../support/worker-churn.ts';
import { eventually, haveSameDigest, untilShown } from '../replication/info-waits.ts';

const EMBEDDED = `
  import { createServer } from './src/embedded/embedded-server.ts';
  import { RespClient } from './test/support/resp-client.ts';
  const server = await createServer();
  console.log(String(await (await RespClient.connect(server.port)).callRaw(['CONFIG', 'SET', 'workers', 2])));
  await server.close();
`;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Starts a server and connects `admin`, which is served by worker 0. */
async function start(own: Options = {}) {
  const skeinOptions = { workers: 1, shards: 4, 'enable-debug-command': 'yes', ...own };
  const server = await servers.start({ command: SKEIN, skeinOptions });
  const admin = await server.connect();
  await eventually('it is the only client', async () => (await infoNumber(admin, 'connected_clients')) === 1);
  return { server, admin };
}

const setWorkers = (client: RespClient, workers: number) => client.must('CONFIG', 'SET', 'workers', workers);

test("new workers know existing scripts and users; stats and client ids survive a worker's retirement", async () => {
  const { server, admin } = await start();
  const sha = String(await admin.must('SCRIPT', 'LOAD', 'return redis.call("incr", KEYS[1])'));
  await admin.must('ACL', 'SETUSER', 'ann', 'on', '>secret', '~a*', '+@all');
  const ids = new Set();
  for (const round of [1, 2]) {
    await setWorkers(admin, 2);
    expect(await shardOwners(admin)).toEqual([1, 1, 0, 0]);
    const client = await server.connect();
    await client.must('AUTH', 'ann', 'secret');
    expect(await infoNumber(admin, 'worker1_clients')).toBe(1);
    expect(await client.must('EVALSHA', sha, 1, 'a')).toBe(round);
    await expect(client.must('GET', 'b')).rejects.toThrow('NOPERM');
    ids.add(await client.must('CLIENT', 'ID'));
    client.close();
    await setWorkers(admin, 1);
    expect(await shardOwners(admin)).toEqual([0, 0, 0, 0]);
    await untilRetired(admin);
    expect(String(await admin.must('INFO', 'commandstats'))).toContain(`cmdstat_evalsha:calls=${round},`);
  }
  expect(ids.size).toBe(2);
  expect(await infoNumber(admin, 'shard_moves')).toBe(8);
  // Only the new owner can expire these keys.
  for (let key = 0; key < 20; key++) await admin.must('SET', key, 'v', 'PX', 1);
  await eventually('the keys expire', async () => (await infoNumber(admin, 'expired_keys')) === 20);
  expect(await server.stop()).toEqual({ code: 0, signal: null });
});

test('a retiring worker serves its subscriber, gets no new client, and can return to service', async () => {
  const { server, admin } = await start();
  await setWorkers(admin, 2);
  const subscriber = await server.connect();
  await subscriber.must('SUBSCRIBE', 'news');
  await setWorkers(admin, 3);
  await setWorkers(admin, 1);
  await eventually('worker 2 ends', () => server.log().includes('Worker 2 has ended'));
  for (let i = 0; i < 3; i++) await (await server.connect()).must('PING');
  expect(await infoNumber(admin, 'workers_retiring')).toBe(1);
  expect(await infoNumber(admin, 'worker1_clients')).toBe(1);
  await admin.must('PUBLISH', 'news', 'hello');
  expect(String(await subscriber.nextReply())).toContain('hello');
  await setWorkers(admin, 2);
  expect(await infoNumber(admin, 'workers_retiring')).toBe(0);
  expect(await shardOwners(admin)).toContain(1);
  await setWorkers(admin, 1);
  expect(await server.stop()).toEqual({ code: 0, signal: null });
  expect(server.log()).not.toContain('Worker 1 has ended');
});

test('invalid numbers are rejected, and EXEC can change the number of workers', async () => {
  const { admin } = await start({ 'max-workers': 2 });
  await expect(setWorkers(admin, 3)).rejects.toThrow('started with max-workers 2');
  await expect(admin.must('DEBUG', 'MOVE-SHARD', 4, 0)).rejects.toThrow('no shard 4');
  await expect(admin.must('DEBUG', 'MOVE-SHARD', 0, 1)).rejects.toThrow('not in service');
  await expect(admin.must('DEBUG', 'MOVE-SHARD', 'x', 0)).rejects.toThrow('not an integer');
  const inExec = (workers: number) => admin.pipeline([['MULTI'], ['CONFIG', 'SET', 'workers', workers], ['EXEC']]);
  await inExec(3);
  await eventually(
    'the setting is true',
    async () => String(await admin.must('CONFIG', 'GET', 'workers')) === 'workers,1',
  );
  await inExec(2);
  await eventually('two workers serve', async () => (await infoNumber(admin, 'workers')) === 2);
});

test('an embedded server rejects a second worker', () => {
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', EMBEDDED], { encoding: 'utf8' });
  expect(stdout).toContain('this server was started with max-workers 1');
});

test('a replica loads all keys although its workers change during the load', async () => {
  const master = await start({ 'repl-diskless-sync-delay': 0 });
  await master.admin.must('DEBUG', 'POPULATE', 6000, 'key', 1000);
  const { admin } = await start({ 'repl-diskless-load': 'swapdb', 'key-load-delay': 20_000, appendonly: 'yes' });
  await master.admin.must('CONFIG', 'SET', 'rdbcompression', 'no');
  await setWorkers(admin, 3);
  await admin.must('REPLICAOF', '127.0.0.1', master.server.port);
  await untilShown(admin, /^loading_loaded_bytes:[1-9]/m);
  await setWorkers(admin, 2);
  await admin.must('DEBUG', 'MOVE-SHARD', 0, 1);
  await admin.must('CONFIG', 'SET', 'key-load-delay', 0);
  await untilShown(admin, /master_link_status:up/);
  expect(await haveSameDigest(master.admin, admin)).toBe(true);
  await untilRetired(admin);
  await admin.must('DEBUG', 'RELOAD');
  expect(await haveSameDigest(master.admin, admin)).toBe(true);
});

test('workers that have never started are not mistaken for stuck threads', async () => {
  const { admin } = await start({ workers: 2 });
  // A thread counts as stuck after five seconds without a heartbeat.
  await eventually('the server is older', async () => (await infoNumber(admin, 'uptime_in_seconds')) > 6);
  expect(await admin.must('PING')).toBe('PONG');
});
