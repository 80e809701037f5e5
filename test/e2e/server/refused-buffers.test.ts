/**
 * Checks that a failed buffer allocation visibly fails one command or closes one connection, and never silently drops
 * bytes from a stream. If it is for anything else, the server must exit cleanly.
 */
import { afterEach, expect, onTestFailed, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { freePort } from '../../support/free-port.ts';
import { allowMore } from '../../support/memory-limit.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { errorLike, PATIENT } from '../raft/client-group.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const MIB = 2 ** 20;
/**
 * The additional memory that the tests allow the server. With less than 72 MiB available, every buffer of 8 MiB or more
 * is denied. Smaller buffers use up to about 40 MiB before V8 collects them. This value is midway between the two,
 * because a garbage collection can also increase the available memory.
 */
const ROOM_BYTES = 56 * MIB;
const OOM = errorLike(/^OOM /);
/** A value that consists of RESP commands, which would be executed if the parser lost its position in the stream. */
const HOSTILE = Buffer.alloc(20 * MIB, frame(['SET', 'injected', 'yes']));
const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

async function start(options: Options = {}) {
  const server = await servers.start({
    command: SKEIN,
    options: { appendonly: 'no', 'repl-diskless-sync-delay': 0, ...options },
    skeinOptions: { workers: 1, shards: 2, 'enable-debug-command': 'yes' },
  });
  onTestFailed(() => console.log(server.log()));
  return { server, client: await server.connect() };
}

const info = async (client: RespClient): Promise<string> => String(await client.must('INFO', 'replication'));

describeWith(['prlimit'], 'when memory allocations fail', () => {
  const transaction = [['MULTI'], ...new Array(200).fill(['APPEND', 'long', HOSTILE.subarray(0, 100_000)]), ['EXEC']];

  test.each<[string, Command[], string]>([
    ['a long value', [['SET', 'long', HOSTILE]], '64mb'],
    ['a long transaction', transaction, '64mb'],
    ['a value that has left the backlog', [['SET', 'long', HOSTILE]], '1mb'],
  ])('a replica drops its link at %s, logs the reason, and syncs again', async (_, commands, backlog) => {
    const master = await start({ 'repl-backlog-size': backlog });
    const httpPort = await freePort();
    const { server, client } = await start({ replicaof: ['127.0.0.1', master.server.port], 'http-port': httpPort });
    const readiness = async () => (await fetch(`http://127.0.0.1:${httpPort}/readyz`)).text();
    await master.client.must('INCR', 'n');
    await master.client.must('WAIT', 1, 0);
    allowMore(server, ROOM_BYTES);
    await master.client.pipeline([['INCR', 'n'], ...commands, ['INCR', 'n']]);
    const failures = /(Connection with master lost|Sync with master failed): .*memory/g;
    await waitUntil('two attempts', () => [...server.log().matchAll(failures)].length >= 2);
    expect(await info(client)).toMatch(/master_apply_error:.*memory/);
    expect(await readiness()).toContain('replica-stopped');

    allowMore(server, Infinity);
    await master.client.must('WAIT', 1, 0);
    expect(await client.must('MGET', 'n', 'injected')).toEqual(['3', null]);
    expect(await client.must('DEBUG', 'DIGEST')).toBe(await master.client.must('DEBUG', 'DIGEST'));
    expect(await readiness()).toBe('ok\n');
  });

  test('a Raft follower closes a client whose request or reply it cannot pass on', async () => {
    const leader = await group.add(PATIENT);
    const follower = await group.add(PATIENT);
    await group.untilVoters(2);
    await ask(leader, 'SETRANGE', 'zeros', 20 * MIB, 'x');
    await group.untilApplied();
    const writer = await follower.connect();
    await writer.pipeline(transaction.slice(0, -1));
    allowMore(follower, ROOM_BYTES);
    await expect(writer.call('EXEC')).rejects.toThrow();
    await expect((await follower.connect()).call('GETDEL', 'zeros')).rejects.toThrow();
    await waitUntil('both warnings', () =>
      /no memory to pass its request.*no memory for a reply/s.test(follower.log()),
    );
    expect(await ask(follower, 'EXISTS', 'long', 'injected')).toBe(0);
  });

  test('commands that need a long buffer get OOM, and the keys stay', async () => {
    const [{ server, client }, target] = await Promise.all([start(), start()]);
    await client.must('SETRANGE', 'long', 100 * MIB, 'x');
    // WATCH commits the memory of the table in which MIGRATE locks the key, so that MIGRATE later fails only at
    // allocating the payload.
    await client.pipeline([['WATCH', 'long'], ['UNWATCH']]);
    allowMore(server, ROOM_BYTES);
    expect(await client.call('DUMP', 'long')).toEqual(OOM);
    expect(await client.call('MIGRATE', '127.0.0.1', target.server.port, 'long', 0, 600_000)).toEqual(OOM);
    const replies = await client.pipeline(transaction);
    expect(replies).toContainEqual(OOM);
    expect(replies.at(-1)).toEqual(errorLike(/^EXECABORT/));
    expect(await client.must('STRLEN', 'long')).toBe(100 * MIB + 1);
  });

  test('WATCH, BLPOP, SUBSCRIBE and MIGRATE get OOM if their tables cannot be allocated on first use', async () => {
    const [{ server, client }, target] = await Promise.all([start(), start()]);
    const migrate: Command = ['MIGRATE', '127.0.0.1', target.server.port, 'k', 0, 600_000];
    await client.must('SET', 'k', 'v');
    allowMore(server, ROOM_BYTES);
    for (const command of [['WATCH', 'k'], ['BLPOP', 'list', 0.01], ['SUBSCRIBE', 'news'], migrate])
      expect(await ask(server, ...command), String(command)).toEqual(OOM);
    allowMore(server, Infinity);
    await waitUntil('MIGRATE', async () => (await client.call(...migrate)) === 'OK');
  });

  test('a query gets OOM while its index lacks the memory to evaluate a JSON path, and works afterwards', async () => {
    const { server, client } = await start();
    await client.must('JSON.SET', 'j', '$', JSON.stringify([{ s: 'a'.repeat(9 * MIB), n: 0 }]));
    await client.must('FT.CREATE', 'i', 'ON', 'JSON', 'SCHEMA', '$[?(@.s=~"a")].n', 'AS', 'n', 'NUMERIC');
    const search = () => client.call('FT.SEARCH', 'i', '@n:[1 1]', 'NOCONTENT');
    expect(await search()).toEqual([0]);
    allowMore(server, ROOM_BYTES);
    await client.must('JSON.NUMINCRBY', 'j', '$[0].n', 1);
    expect(await search()).toEqual(errorLike(/^OOM the index is incomplete/));
    allowMore(server, Infinity);
    expect(await search()).toEqual([1, 'j']);
  });

  test('an index drops an expired key with a long name', async () => {
    const { server, client } = await start();
    const key = 'k'.repeat(9 * MIB);
    const count: Command = ['FT.SEARCH', 'i', '*', 'LIMIT', 0, 0];
    await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
    await client.must('FT.CREATE', 'i', 'SCHEMA', 'n', 'NUMERIC');
    // The clock is frozen during a transaction, so the key is indexed before it expires.
    await client.pipeline([['MULTI'], ['HSET', key, 'n', 1], ['PEXPIRE', key, 1], count, ['EXEC']]);
    allowMore(server, ROOM_BYTES);
    expect(await client.call(...count)).toEqual([0]);
  });

  const long = `{a}${'k'.repeat(9 * MIB)}`;

  test.each<[string, Command]>([
    ['a query for a long tag', ['FT.SEARCH', 'i', '@t:{$p}', 'PARAMS', 2, 'p', long, 'DIALECT', 2]],
    ['a move from an unjournaled key to a long key', ['SMOVE', 'cache{a}', long, 'x']],
  ])('the server survives %s in a transaction that has already written', async (_, command) => {
    // Lowering the memory limit while a thread is starting terminates the process. `appendfsync no` starts no sync
    // threads, and WAITAOF waits until the journal thread is running.
    const { server, client } = await start({ appendonly: 'yes', appendfsync: 'no' });
    await client.must('SET', 'first', 1);
    await client.must('WAITAOF', 1, 0, 0);
    await client.must('CONFIG', 'SET', 'durability-rule', 'cache* none');
    await client.must('FT.CREATE', 'i', 'SCHEMA', 't', 'TAG');
    // The deleted value leaves free memory in the shard.
    await client.must('SETRANGE', 'cache{a}', 40 * MIB, 'x');
    await client.must('DEL', 'cache{a}');
    await client.must('SADD', 'cache{a}', 'x');
    await client.must('FT.SEARCH', 'i', '*');
    await client.pipeline([['MULTI'], ...[...'abcdef'].map((key) => ['HSET', key, 't', 'x']), command]);
    allowMore(server, ROOM_BYTES);
    await client.call('EXEC');
    expect(await client.must('HGET', 'a', 't')).toBe('x');
  });

  test('a change of the durability rules fails if a value cannot be serialized', async () => {
    const { server, client } = await start({ appendonly: 'yes', appendfsync: 'no' });
    await client.must('SET', 'first', 1);
    await client.must('WAITAOF', 1, 0, 0);
    await client.must('CONFIG', 'SET', 'durability-rule', 'cache* none');
    await client.must('RPUSH', 'cache', HOSTILE);
    allowMore(server, ROOM_BYTES);
    expect(await client.call('CONFIG', 'SET', 'durability-rule', '')).toEqual(errorLike(/Out of memory/));
    allowMore(server, Infinity);
    await client.must('CONFIG', 'SET', 'durability-rule', '');
  });

  test('PUBLISH gets OOM before its delivery if there is no memory for its record', async () => {
    const master = await start();
    await start({ replicaof: ['127.0.0.1', master.server.port] });
    await master.client.must('SET', 'n', 1);
    await master.client.must('WAIT', 1, 0);
    allowMore(master.server, ROOM_BYTES);
    // Each message is small, but their records share one buffer.
    const script = "for i = 1, 20 do redis.call('PUBLISH', 'channel', ARGV[1]) end";
    expect(await master.client.call('EVAL', script, 0, Buffer.alloc(MIB))).toEqual(OOM);
    await master.client.must('SET', 'n', 2);
    expect(await master.client.must('WAIT', 1, 0)).toBe(1);
  });

  test('without memory for the record of a write that has started, the server exits with one line', async () => {
    const { server, client } = await start({ appendonly: 'yes', 'durability-rule': ['cache*', 'none'] });
    await client.must('SET', 'acknowledged', 'yes');
    await client.must('RPUSH', 'cache{a}', HOSTILE);
    allowMore(server, ROOM_BYTES);
    await expect(client.call('RENAME', 'cache{a}', 'kept{a}')).rejects.toThrow();
    expect(await server.exit()).toEqual({ code: 1, signal: null });
    expect(server.log()).toMatch(/# Out of memory, exiting: .* for the record of a write that has started\n$/);
    expect(server.log()).not.toMatch(/BUG|\n\s+at /);
    const again = await servers.add(await server.restart()).connect();
    expect(await again.must('MGET', 'acknowledged', 'kept{a}')).toEqual(['yes', null]);
  });

  test('a MONITOR client is disconnected if there is no memory for one of its lines', async () => {
    const { server, client } = await start();
    await (await server.connect()).must('MONITOR');
    allowMore(server, ROOM_BYTES);
    // The line shows each zero byte as four characters.
    await client.must('EXISTS', Buffer.alloc(2 * MIB));
    await waitUntil('the close', async () => !String(await client.must('CLIENT', 'LIST')).includes('cmd=monitor'));
  });
});

test('REPLICAOF refuses a host that does not fit into the settings', async () => {
  const { client } = await start();
  expect(await client.call('REPLICAOF', 'h'.repeat(MIB), 1)).toEqual(errorLike(/Invalid master host/));
});
