/** Tests the exact bytes that a master sends, and how it handles slow, silent or misbehaving replicas. */
import { readdirSync, writeFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { FakeReplica } from './fake-replica.ts';

const MEGABYTE = 'x'.repeat(2 ** 20);
const servers = new ServerGroup();
let master: ServerProcess;
let client: RespClient;

afterEach(() => servers.removeAll());

async function start(options: Options = {}): Promise<void> {
  const usual = { 'enable-debug-command': 'yes', 'repl-ping-replica-period': 3600, workers: 2, shards: 4 };
  master = await servers.start({ command: SKEIN, options: { ...usual, rdbcompression: 'no', ...options } });
  client = await master.connect();
}

async function field(name: string): Promise<string> {
  return new RegExp(`^${name}:(.*)\r$`, 'm').exec(String(await client.must('INFO')))?.[1] ?? '';
}

function untilField(name: string, pattern: RegExp): Promise<void> {
  return waitUntil(`${name} matches ${pattern}`, async () => pattern.test(await field(name)), 30_000);
}

async function onlineReplica(...options: string[]): Promise<FakeReplica> {
  const replica = new FakeReplica(master.port, ...options);
  replica.send('REPLCONF', 'ACK', (await replica.takeSnapshot()).offset);
  return replica;
}

describe('the stream', () => {
  test('contains all-shard commands and PUBLISH once, in their order within a transaction', async () => {
    await start();
    const replica = await onlineReplica();
    const lines = ['MULTI', 'SET a 1', 'PUBLISH c m', 'FLUSHALL', 'SET b 1', 'SWAPDB 0 1', 'FUNCTION FLUSH', 'EXEC'];
    await client.pipeline(lines.map((line) => line.split(' ')));
    expect(await replica.takeCommands(9)).toEqual(['SELECT 0', ...lines]);
  });

  test.each<Options>([
    { appendonly: 'no' },
    { appendonly: 'yes', appendfsync: 'always', 'durability-rule': ['a', 'none'] },
  ])('contains writes that the journal omits: %o', async (options) => {
    await start(options);
    await client.must('SET', 'a', 'before the snapshot');
    const replica = new FakeReplica(master.port);
    expect((await replica.takeSnapshot()).rdb).toContain('before the snapshot');
    replica.send('REPLCONF', 'ACK', 0);
    const lines = ['SET a 1', 'SET b 2', 'SPUBLISH c m'];
    await client.pipeline(lines.map((line) => line.split(' ')));
    expect(await replica.takeCommands(4)).toEqual(['SELECT 0', ...lines]);
  });

  test('cannot express that DEBUG RELOAD drops the keys that the journal omits, so the command fails', async () => {
    await start({ appendonly: 'yes', 'durability-rule': ['a', 'none'] });
    await client.must('SET', 'a', '1');
    await onlineReplica();
    await expect(client.must('DEBUG', 'RELOAD')).rejects.toThrow(/durability rule none/);
    expect(await client.must('EXISTS', 'a')).toBe(1);
  });

  test('contains the writes of a keyless script that started before the first replica connected', async () => {
    await start({ 'busy-reply-threshold': 0, 'repl-diskless-sync-delay': 2, workers: 1 });
    const replica = new FakeReplica(master.port);
    await untilField('connected_slaves', /1/);
    const waits = "while not string.find(redis.call('INFO', 'replication'), 'repl_backlog_active:1') do end";
    await client.must('EVAL', `${waits} redis.call('SET', 'a', '1')`, 0);
    await replica.takeSnapshot();
    replica.send('REPLCONF', 'ACK', 0);
    expect(await replica.takeCommands(2)).toEqual(['SELECT 0', 'SET a 1']);
  });

  test('waits for an ACK after a diskless snapshot, matches the offset, and repeats SELECT per snapshot', async () => {
    await start();
    const replica = new FakeReplica(master.port);
    expect(await replica.takeSnapshot()).toMatchObject({ isDiskless: true, offset: 0 });
    await client.must('SET', 'a', '1');
    await untilField('slave0', /lag=([2-9]|\d\d)/);
    expect(replica.unread).toBe('');
    replica.send('REPLCONF', 'ACK', 0);
    await onlineReplica();
    await client.must('SET', 'a', '2');
    await untilField('slave1', /lag=([2-9]|\d\d)/);
    expect(replica.unread.length).toBe(Number(await field('master_repl_offset')));
    expect(await replica.takeCommands(4)).toEqual(['SELECT 0', 'SET a 1', 'SELECT 0', 'SET a 2']);
  });
});

describe('a snapshot', () => {
  test('on disk is shared with a replica that connects later, and its file is deleted', async () => {
    await start({ 'repl-diskless-sync': 'no', 'rdb-key-save-delay': 60_000_000 });
    await client.must('SET', 'a', '1');
    const first = new FakeReplica(master.port);
    await waitUntil('the cut', () => first.unread.includes('FULLRESYNC'));
    await client.must('SET', 'a', '2');
    const second = new FakeReplica(master.port);
    await waitUntil('the second has joined', () => second.unread.includes('FULLRESYNC'));
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
    expect(await second.takeSnapshot()).toEqual(await first.takeSnapshot());
    expect(await second.takeCommands(2)).toEqual(['SELECT 0', 'SET a 2']);
    await waitUntil('no file is left', () => readdirSync(master.directory).length === 0);
  });

  test('in diskless mode waits for repl-diskless-sync-max-replicas, and survives a stalled replica', async () => {
    await start({ 'repl-diskless-sync-delay': 1000, 'repl-diskless-sync-max-replicas': 2, 'repl-timeout': 4 });
    await client.must('DEBUG', 'POPULATE', 2500, 'key', 10_000);
    new FakeReplica(master.port).socket.pause();
    await untilField('connected_slaves', /1/);
    expect((await new FakeReplica(master.port).takeSnapshot()).rdb.length).toBeGreaterThan(25_000_000);
    await waitUntil('the log', () => /timedout replica \(full sync\).*1 replicas still up/s.test(master.log()));
  });

  test('does not block writes for a slow replica, and the next one is sent from disk', async () => {
    await start({ 'snapshot-memory': '1mb' });
    await client.must('DEBUG', 'POPULATE', 3000, 'key', 10_000);
    new FakeReplica(master.port).socket.pause();
    await untilField('current_save_keys_processed', /[1-9]/);
    await client.pipeline(
      Array.from({ length: 3000 }, (_, i): Command => ['SETRANGE', `key:${i}`, 0, 'y'.repeat(9000)]),
    );
    await untilField('connected_slaves', /0/);
    expect((await new FakeReplica(master.port).takeSnapshot()).isDiskless).toBe(false);
  });

  test('for slow backups continues in a file, so that they complete and writes do not wait', async () => {
    await start({ 'snapshot-memory': '1mb', 'repl-diskless-sync-delay': 1000, 'repl-diskless-sync-max-replicas': 2 });
    await client.must('DEBUG', 'POPULATE', 3000, 'key', 10_000);
    const digest = await client.must('DEBUG', 'DIGEST');
    const backups = [0, 1].map(() => new FakeReplica(master.port, 'rdb-only', '1'));
    backups[1].socket.pause();
    await untilField('current_save_keys_processed', /[1-9]/);
    await client.pipeline(
      Array.from({ length: 3000 }, (_, i): Command => ['SETRANGE', `key:${i}`, 0, 'y'.repeat(9000)]),
    );
    const fast = await backups[0].takeSnapshot();
    backups[1].socket.resume();
    const { rdb, isDiskless } = await backups[1].takeSnapshot();
    expect([isDiskless, rdb === fast.rdb]).toEqual([true, true]);
    await waitUntil('no temporary file', () => !readdirSync(master.directory).some((name) => name.startsWith('temp')));
    await master.kill();
    writeFileSync(`${master.directory}/dump.rdb`, rdb, 'latin1');
    const restored = await servers.add(await master.restart()).connect();
    expect(await restored.must('DEBUG', 'DIGEST')).toBe(digest);
  });

  test('for a backup can contain only the functions, and starts no stream', async () => {
    await start();
    await client.must('SET', 'some key', '1');
    await client.must('FUNCTION', 'LOAD', "#!lua name=f\nredis.register_function('f', function() return 1 end)");
    const backup = new FakeReplica(master.port, 'rdb-only', '1', 'rdb-filter-only', 'functions');
    const { rdb } = await backup.takeSnapshot();
    expect(['name=f', 'some key', 'repl-id'].map((text) => rdb.includes(text))).toEqual([true, false, false]);
    await backup.closed();
    expect(await field('repl_backlog_active')).toBe('0');
  });
});

describe('a replica', () => {
  test('beyond repl-lag-limit blocks writes but not reads, and is not disconnected', async () => {
    await start({ 'repl-lag-limit': '2mb', 'client-output-buffer-limit': 'replica 8mb 0 0' });
    const replica = await onlineReplica();
    replica.socket.pause();
    const [writer, scripter] = [await master.connect(), await master.connect()];
    const script = "redis.call('SET', 'b', ARGV[1])";
    const written = Promise.all([
      writer.pipeline(Array.from({ length: 25 }, (): Command => ['SET', 'a', MEGABYTE])),
      scripter.pipeline(Array.from({ length: 25 }, (): Command => ['EVAL', script, 0, MEGABYTE])),
    ]);
    await untilField('slave0', /lag=([2-9]|\d\d)/);
    await untilField('repl_lag_holds_writes', /1/);
    expect(await client.must('EXISTS', 'c')).toBe(0);
    replica.socket.resume();
    await written;
    const offset = Number(await field('master_repl_offset'));
    await waitUntil('it has all', () => replica.unread.length === offset);
  });

  test('is disconnected if the container has no room for its output buffer, and no key is evicted', async () => {
    master = await servers.start({
      command: SKEIN,
      nodeOptions: ['--import', new URL('../server/small-container.ts', import.meta.url).href],
      env: { CONTAINER_BYTES: String(400 * 2 ** 20) },
      options: { maxmemory: '100mb', 'maxmemory-policy': 'allkeys-lru', 'repl-diskless-sync-delay': 0, workers: 1 },
    });
    client = await master.connect();
    const value = MEGABYTE.slice(0, 10_000);
    const write = (batch: number) =>
      client.pipeline(Array.from({ length: 500 }, (_, i): Command => ['SET', `${batch % 16}:${i}`, value]));
    for (let batch = 0; batch < 16; batch++) await write(batch);
    // The replica takes its snapshot and never acknowledges it, as if it were loading.
    await new FakeReplica(master.port).takeSnapshot();
    // These 240 MB are below client-output-buffer-limit.
    for (let batch = 0; batch < 48; batch++) expect(new Set(await write(batch))).toEqual(new Set(['OK']));
    expect([await field('evicted_keys'), await field('connected_slaves')]).toEqual(['0', '0']);
    expect(master.log()).toMatch(/is disconnected: it is \d+ bytes behind, and the container's memory limit leaves no/);
  });

  test('is refused as the 65th, logs the cause, retries once a second, and takes the next free place', async () => {
    await start({ 'repl-diskless-sync-delay': 0 });
    const others = Array.from({ length: 64 }, () => new FakeReplica(master.port));
    await untilField('connected_slaves', /64/);
    const startMs = performance.now();
    const replica = await servers.start({ command: SKEIN, options: { replicaof: ['127.0.0.1', master.port] } });
    // Only after this error code does Redis pause too.
    const refusals = () => replica.log().match(/failed: PSYNC: -NOMASTERLINK .*too many replicas/g)?.length ?? 0;
    await waitUntil('three refusals', () => refusals() >= 3, 30_000);
    expect(refusals()).toBeLessThanOrEqual(1 + (performance.now() - startMs) / 1000);
    expect(master.log()).toMatch(/is refused: there are too many replicas/);
    others[0].socket.destroy();
    await waitUntil('the sync', () => replica.log().includes('Finished with success'), 30_000);
  });

  test('survives CLIENT KILL TYPE normal, acknowledges during CLIENT PAUSE, and may not access keys', async () => {
    await start();
    const replica = await onlineReplica('ip-address', 'replica.example', 'listening-port', '7000');
    expect(await field('slave0')).toMatch(/^ip=replica.example,port=7000,state=online/);
    expect(await client.must('CLIENT', 'KILL', 'TYPE', 'normal')).toBe(0);
    const intruder = await onlineReplica();
    intruder.send('SET', 'a', 'from a replica');
    await intruder.closed();
    expect([intruder.unread, await client.must('GET', 'a')]).toEqual(['', null]);
    await client.must('SET', 'a', '1');
    const offset = await field('master_repl_offset');
    const waiting = (await master.connect()).must('WAIT', 1, 0);
    await untilField('blocked_clients', /1/);
    await client.must('CLIENT', 'PAUSE', 1_000_000, 'ALL');
    replica.send('REPLCONF', 'ACK', offset);
    expect(await waiting).toBe(1);
  });

  test('that sends a malformed request is disconnected, and gets no error in its stream', async () => {
    await start();
    const replica = await onlineReplica();
    replica.sendBytes('*1\r\n:1\r\n');
    await replica.closed();
    expect(replica.unread).toBe('');
  });

  test('counts for WAIT only after it has acknowledged, and for WAITAOF after it has synced', async () => {
    await start({ 'repl-diskless-sync': 'no' });
    await client.must('SET', 'a', '1');
    const replica = new FakeReplica(master.port);
    await replica.takeSnapshot();
    expect(await client.must('WAIT', 1, 10)).toBe(0);
    const synced = (await master.connect()).must('WAITAOF', 0, 1, 0);
    replica.send('REPLCONF', 'ACK', 0);
    expect(await client.must('WAIT', 1, 0)).toBe(1);
    await untilField('blocked_clients', /1/);
    replica.send('REPLCONF', 'ACK', 0, 'FACK', 0);
    expect(await synced).toEqual([0, 1]);
  });

  test('that lags delays SHUTDOWN, which can be aborted meanwhile', async () => {
    await start({ 'shutdown-timeout': 1000 });
    const replica = await onlineReplica();
    await client.must('SET', 'a', '1');
    const operator = await master.connect();
    const refusal = operator.callRaw(['SHUTDOWN']);
    await untilField('shutdown_in_milliseconds', /\d/);
    const reloaded = (await master.connect()).call('DEBUG', 'RELOAD');
    await waitUntil('DEBUG RELOAD waits', async () =>
      String(await client.must('CLIENT', 'LIST')).includes('cmd=debug'),
    );
    await client.must('SHUTDOWN', 'ABORT');
    expect(String(await refusal)).toMatch(/^-ERR Errors trying to SHUTDOWN/);
    expect(await reloaded).toBe('OK');
    await client.must('SET', 'a', '2');
    master.signal('SIGTERM');
    await untilField('shutdown_in_milliseconds', /\d/);
    replica.send('REPLCONF', 'ACK', await field('master_repl_offset'));
    expect((await master.exit()).code).toBe(0);
    expect(master.log()).toContain('1 of 1 replicas are in sync');
  });
});
