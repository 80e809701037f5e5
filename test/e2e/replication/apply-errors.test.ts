/**
 * A replica that cannot apply a write from its master stops and reports the error. A scripted master sends the bytes.
 */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, type Options } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { HISTORY, infoBecomes, infoField, type ScriptedLink, snapshotOf } from './scripted-master.ts';
import { ScriptedReplicas } from './scripted-replicas.ts';

const group = new ScriptedReplicas();
const TEXT = snapshotOf({ text: 'x' });
const LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)";
const UNKNOWN: Command = ['GRAPH.QUERY', 'graph', 'CREATE ()'];
/** The key in this snapshot has a type that no released server writes. */
const UNLOADABLE = Buffer.from(TEXT.toString('latin1').replace('\0\x04text', '\x06\x04text'), 'latin1');
const inTransaction = (...commands: Command[]): Command[] => [['MULTI'], ['INCR', 'n'], ...commands, ['EXEC']];

const stopped = (client: RespClient) => infoBecomes(client, 'slave_priority', 0);
const applyError = (client: RespClient) => infoField(client, 'master_apply_error');

/** Closes the link, and resumes the stream at the offset that the replica requests. */
async function reconnected(link: ScriptedLink): Promise<ScriptedLink> {
  link.socket.destroy();
  const next = await group.master.next();
  next.resume();
  await next.isAcked();
  return next;
}

const FAILING: [Command[], RegExp][] = [
  [[UNKNOWN], /'GRAPH.QUERY' .* unknown command/],
  [[['SET', 'a']], /wrong number of arguments/],
  [[['INCR', 'text']], /'incr' .* not an integer/],
  [[['SET', 'a', 1, 'NEWER']], /syntax error/],
  [[['SMOVE', 'text', 'other', 'x']], /WRONGTYPE/],
  [[['SELECT', 16]], /no database 16/],
  [[['SET', Buffer.alloc(2 ** 24), 1]], /key is too long/],
  [[['EVAL', "redis.call('INCR', 'n') return redis.call('INCR', 'text')", 0]], /'eval' .* not an integer/],
  [inTransaction(UNKNOWN), /unknown command/],
  [inTransaction(['SELECT', 16], ['INCR', 'n']), /no database 16/],
  [inTransaction(['SELECT', 1], ['HSET', 'h', 'f', 1], ['INCR', 'h'], ['SET', 'a', 1]), /WRONGTYPE/],
  [inTransaction(['SWAPDB', 0, 1], ['FLUSHALL'], ['FUNCTION', 'LOAD', LIBRARY], ['LSET', 'l', 0, 1]), /no such key/],
];

test('data, offset and journal end before the write that fails, or before its transaction', async () => {
  let { link, client, replica } = await group.start({ appendonly: 'yes' }, TEXT);
  await link.apply(['XGROUP', 'CREATE', 's', 'g', '$', 'MKSTREAM']);
  const entries = (await replica.connect()).call('XREAD', 'BLOCK', 0, 'STREAMS', 's', '$');
  await infoBecomes(client, 'blocked_clients', 1);
  for (const [round, [commands, reason]] of FAILING.entries()) {
    link.send([['INCR', 'n']]);
    const { offset } = link;
    link.send([...commands, ['INCR', 'n'], ['REPLCONF', 'GETACK', '*']]);
    await stopped(client);
    expect(await applyError(client)).toMatch(reason);
    await infoBecomes(client, 'slave_read_repl_offset', link.offset);
    await link.isAcked(offset);
    expect([link.acked, Number(await infoField(client, 'slave_repl_offset'))]).toEqual([offset, offset]);
    expect(await client.pipeline([['GET', 'n'], ['DBSIZE'], ['FUNCTION', 'LIST'], ['DEBUG', 'CHECK']])).toEqual([
      ...[String(round + 1), 3, [], 'OK'],
    ]);
    expect(await infoField(client, 'db1')).toBeUndefined();

    // A new master that never got the write continues from the same offset.
    link = await reconnected(link);
    expect(link.request).toEqual([HISTORY, String(offset + 1)]);
    expect(await infoField(client, 'slave_priority')).toBe('0');
    await link.apply(['PING']);
    await infoBecomes(client, 'slave_priority', 100);
    expect(await applyError(client)).toBeUndefined();
  }
  await link.apply(['EVAL', "redis.call('XADD', 's', '1-1', 'f', 'v')", 0]);
  expect(await entries).toEqual([['s', [['1-1', ['f', 'v']]]]]);
  const digest = await client.must('DEBUG', 'DIGEST');
  await client.must('DEBUG', 'RELOAD');
  expect(await client.must('DEBUG', 'DIGEST')).toBe(digest);
});

test('a stopped replica is not ready, serves no replicas and rejects a failover until it is promoted', async () => {
  const port = await freePort();
  const { link, client, replica } = await group.start({ 'http-port': port, 'replica-serve-stale-data': 'no' });
  const readiness = async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).status;
  const options = { replicaof: ['127.0.0.1', replica.port], workers: 1 };
  await client.must('CONFIG', 'SET', 'repl-diskless-sync-delay', 0);
  const chained = await (await group.servers.start({ command: SKEIN, options })).connect();
  await infoBecomes(chained, 'master_link_status', 'up');
  // These commands change no data, so they do not stop the replica.
  await link.apply(['PUBLISH', 'channel'], ['CLUSTER', 'SYNCSLOTS', 'CONF', 'ASM-TASK', '']);
  expect(await readiness()).toBe(200);

  link.send([['NEW\r\nslave_priority:1']]);
  await stopped(client);
  await waitUntil('the log', () => /Replication has stopped: the command 'NEW\?\?slave/.test(replica.log()));
  expect(await readiness()).toBe(503);
  expect(String(await client.callRaw(['GET', 'a']))).toMatch(/^-MASTERDOWN/);
  await client.must('CONFIG', 'SET', 'replica-serve-stale-data', 'yes');
  expect(String(await client.callRaw(['PSYNC', HISTORY, 1, 'FAILOVER']))).toMatch(/^-ERR PSYNC FAILOVER refused/);
  expect(String(await client.callRaw(['PSYNC', '?', -1]))).toMatch(/^-NOMASTERLINK/);
  await infoBecomes(chained, 'master_link_status', 'down');
  link.acked = -1;
  await waitUntil('the next ACK', () => link.acked >= 0);
  expect(link.acked).toBeLessThan(link.offset);

  await client.must('REPLICAOF', 'NO', 'ONE');
  expect(await readiness()).toBe(200);
  await waitUntil('no file', () => !readdirSync(replica.directory).some((name) => name.endsWith('.apply-error')));
});

test('the stopped state survives a crash and a snapshot with an older offset, and a full sync clears it', async () => {
  let { link, client, replica } = await group.start();
  const { offset } = link;
  link.send([['SET', 'a', 1], UNKNOWN]);
  await waitUntil('the file', () => readdirSync(replica.directory).includes('dump.rdb.apply-error'));
  await replica.kill();
  replica = group.servers.add(await replica.restart());
  client = await replica.connect();
  expect(await infoField(client, 'slave_priority')).toBe('0');
  expect(await applyError(client)).toMatch(/GRAPH.QUERY/);

  await (await group.master.next()).fullSync(TEXT);
  await infoBecomes(client, 'slave_priority', 100);
  expect(readdirSync(replica.directory)).not.toContain('dump.rdb.apply-error');
  // This snapshot stores the replication offset, so the replica can resync partially after the next crash.
  await client.must('SAVE');
  await client.must('CLIENT', 'KILL', 'TYPE', 'master');
  link = await group.master.next();
  link.resume();
  link.send([['SET', 'a', 1], UNKNOWN]);
  await waitUntil('the file', () => readdirSync(replica.directory).includes('dump.rdb.apply-error'));
  await replica.kill();
  client = await group.servers.add(await replica.restart()).connect();
  link = await group.master.next();
  expect(link.request).toEqual([HISTORY, String(offset + 1)]);
  link.resume();
  link.send([['SET', 'a', 1]]);
  await infoBecomes(client, 'slave_repl_offset', link.offset);
  expect(await infoField(client, 'slave_priority')).toBe('0');
});

test('replica-ignore-apply-errors continues, and writes to a missing database are dropped', async () => {
  let { link, client } = await group.start();
  link.send([['SELECT', 16]]);
  await stopped(client);
  await client.must('CONFIG', 'SET', 'replica-ignore-apply-errors', 'yes');
  link = await group.master.next();
  expect([await applyError(client), await infoField(client, 'slave_priority')]).toEqual([undefined, '100']);
  link.resume();
  await link.apply(['SET', 'first', 1], ['SELECT', 16], ['SET', 'lost', 1]);
  link = await reconnected(link);
  await link.apply(['FLUSHDB'], ...inTransaction(['SELECT', 0], UNKNOWN, ['SET', 'last', 1]));
  expect(((await client.must('KEYS', '*')) as string[]).sort()).toEqual(['first', 'last']);
});

test('a snapshot that cannot be loaded stops the replica, and each further attempt waits longer', async () => {
  let { link, client, replica } = await group.start({ 'repl-sync-max-backoff': 3 });
  const waits = () => Array.from(replica.log().matchAll(/The next attempt is in (\d+) s/g), ([, seconds]) => seconds);
  link.socket.destroy();
  (await group.master.next()).sendSnapshot(UNLOADABLE);
  await stopped(client);
  expect(await applyError(client)).toMatch(/snapshot of the master cannot be loaded.*RDB type 6 are not known/);

  // An interrupted transfer also increases the backoff, because the master had to create a snapshot for it.
  link = await group.master.next();
  link.announce();
  const cutMs = performance.now();
  link.socket.end();
  link = await group.master.next();
  expect(performance.now() - cutMs).toBeGreaterThan(1900);
  link.sendSnapshot(UNLOADABLE);
  await (await group.master.next()).fullSync(TEXT);
  expect(waits()).toEqual(['2', '3']);
  expect(await infoField(client, 'slave_priority')).toBe('100');
});

test('a standalone replica applies TRIMSLOTS and CLUSTER FLUSHSLOT from its master, but not from clients', async () => {
  // The slots of a, b, c and d are 15495, 3300, 7365 and 11298.
  const { link, client } = await group.start({ appendonly: 'yes' }, snapshotOf({ a: '1', b: '1', c: '1', d: '1' }));
  await link.apply(['TRIMSLOTS', 'RANGES', 2, 0, 3300, 15495, 15495], ['CLUSTER', 'FLUSHSLOT', 7365, 'ASYNC']);
  await client.must('DEBUG', 'RELOAD');
  await client.must('REPLICAOF', 'NO', 'ONE');
  expect(String(await client.callRaw(['TRIMSLOTS', 'RANGES', 1, 0, 16383]))).toMatch(/^-ERR Only the master/);
  expect(String(await client.callRaw(['CLUSTER', 'FLUSHSLOT', 11298]))).toMatch(/cluster support disabled/);
  expect(await client.must('KEYS', '*')).toEqual(['d']);
});

test('min-replicas-to-write does not count a replica while it is stopped', async () => {
  const start = async (options: Options) =>
    group.servers.start({ command: SKEIN, options: { workers: 1, ...options } });
  const master = await start({ 'min-replicas-to-write': 1, 'repl-diskless-sync-delay': 0 });
  const replica = await (await start({ replicaof: ['127.0.0.1', master.port], databases: 1 })).connect();
  const writer = await master.connect();
  const set = async () => String(await writer.callRaw(['SET', 'a', 1]));
  await writer.must('SELECT', 1);
  await infoBecomes(replica, 'master_link_status', 'up');
  await waitUntil('a write is accepted', async () => (await set()) === '+OK\r\n');
  await stopped(replica);
  await infoBecomes(writer, 'min_slaves_good_slaves', 0);
  await waitUntil('writes are rejected', async () => (await set()).startsWith('-NOREPLICAS'));
  expect(await infoField(writer, 'connected_slaves')).toBe('1');

  await replica.must('CONFIG', 'SET', 'replica-ignore-apply-errors', 'yes');
  await waitUntil('writes are accepted again', async () => (await set()) === '+OK\r\n');
});
