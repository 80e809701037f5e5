/**
 * Tests an embedded replica whose replication link or master fails: what reads return, how writes are settled, and the
 * limits on pending calls.
 */
import { randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { MAX_BYTES, MAX_CALLS, MAX_OWN_CONNECTIONS } from '../../../src/embedded/replica/forwarder.ts';
import { MAX_ENTRY_BYTES } from '../../../src/storage/files/rdb/rdb-pipe-reader.ts';
import { expectAbortsToLoseNothing } from '../../support/aborted-pops.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { outcomeOf, startProxy, startReplica, startServer, thrownCode } from './replica-setup.ts';

async function startBehindProxy(options: ServerOptions = {}) {
  const master = await startServer();
  master.db.set('key', 'old');
  const proxy = await startProxy(master.port);
  return { master, proxy, ...(await startReplica(proxy.port, options)) };
}

test('without waitForSync, reads throw until the first sync has finished', async () => {
  const master = await startServer();
  master.db.set('key', 'value');
  const proxy = await startProxy(master.port);
  proxy.hold('link');
  const { db, replica } = await startReplica(proxy.port, { replica: { waitForSync: false } });
  expect(replica.status()).toMatchObject({ hasData: false, replicationId: null });
  expect(thrownCode(() => db.get('key'))).toBe('SKEIN_NOT_SYNCED');
  await expect(db.async.dbsize()).rejects.toMatchObject({ code: 'SKEIN_NOT_SYNCED' });
  const written = outcomeOf(db.async.set('early', 1).then(() => db.mget(['key', 'early'])));
  await waitUntil('the master has the write', () => master.db.exists('early') === 1);
  proxy.release('link');
  expect(await written).toEqual({ resolved: ['value', '1'] });
});

test('a lost link emits down and up, and a pending write resolves after the link is restored', async () => {
  const { master, proxy, db, replica } = await startBehindProxy();
  const events: string[] = [];
  const removed = () => events.push('removed');
  replica.on('down', removed).off('down', removed);
  replica.on('failure', ({ code }) => events.push(code));
  for (const name of ['down', 'up'] as const) replica.on(name, () => events.push(name));
  proxy.hold('link');
  proxy.cut('link');
  await waitUntil('the link is down', () => events.includes('down'));
  const written = outcomeOf(db.async.set('key', 'new').then(() => db.get('key')));
  await waitUntil('the master has the write', () => master.db.get('key') === 'new');
  expect(db.get('key')).toBe('old');
  proxy.release('link');
  expect(await written).toEqual({ resolved: 'new' });
  await waitUntil('the link is up', () => events.includes('up'));
  expect(events).toEqual(['SKEIN_SYNC_FAILED', 'down', 'up']);
});

test('with replica-serve-stale-data no, reads throw while the link is down', async () => {
  const { proxy, db, replica } = await startBehindProxy({ 'replica-serve-stale-data': false });
  expect(db.get('key')).toBe('old');
  proxy.close();
  await waitUntil('the link is down', () => replica.status().link !== 'up');
  expect(thrownCode(() => db.get('key'))).toBe('MASTERDOWN');
});

test('a write whose reply is lost has an unknown outcome, and is not sent again', async () => {
  const { master, proxy, db } = await startBehindProxy();
  await db.async.incr('count');
  proxy.hold('client');
  const lost = outcomeOf(db.async.incr('count'));
  await waitUntil('the master has the write', () => master.db.get('count') === '2');
  proxy.cut('client');
  proxy.release('client');
  expect(await lost).toMatchObject({ code: 'SKEIN_OUTCOME_UNKNOWN' });
  expect(await db.async.incr('count')).toBe(3);
});

test('after the timeout, the error of a write says whether it has run', async () => {
  const { master, proxy, db, replica } = await startBehindProxy({ replica: { timeout: 200, waitForSync: false } });
  await waitUntil('the data is there', () => replica.status().hasData);
  proxy.hold('link');
  // On a loaded machine, this short timeout can also expire in an earlier step than the intended one, so the test
  // retries until it sees the expected code.
  const failsWith = (code: string) => async () => {
    const error = (await outcomeOf(db.async.incr('count'))) as { code: string; result?: number };
    if (error.code === 'SKEIN_REPLICA_BEHIND') expect(error.result).toBeGreaterThan(0);
    return error.code === code;
  };
  await waitUntil('a write is confirmed, but does not arrive', failsWith('SKEIN_REPLICA_BEHIND'));
  await master.db.async.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
  await waitUntil('a write gets no reply', failsWith('SKEIN_OUTCOME_UNKNOWN'));
  proxy.hold('client');
  await waitUntil('a write is not sent', failsWith('SKEIN_MASTER_UNREACHABLE'));
  await master.db.async.call('CLIENT', 'UNPAUSE');
});

test('a write that the new master lacks fails with SKEIN_HISTORY_CHANGED, even at a higher offset', async () => {
  const { master, proxy, db } = await startBehindProxy();
  const next = await startServer();
  await startReplica(next.port);
  next.db.set('key', 'x'.repeat(5000));
  proxy.hold('link');
  const written = outcomeOf(db.async.incrby('count', 1n));
  await waitUntil('the master has the write', () => master.db.get('count') === '1');
  // This call is a barrier: its reply arrives after the reply to the write above.
  await expect(db.async.incr('key')).rejects.toMatchObject({ code: 'ERR' });
  proxy.target = next.port;
  proxy.cut('link');
  proxy.release('link');
  expect(await written).toMatchObject({ code: 'SKEIN_HISTORY_CHANGED', result: 1n });
  await db.async.set('after', 1);
  expect([db.get('count'), next.db.get('after'), master.db.get('after')]).toEqual([null, '1', null]);
});

test('a write that survives a failover resolves', async () => {
  const { master, proxy, db } = await startBehindProxy();
  const next = await startReplica(master.port, { port: 0 });
  proxy.hold('link');
  const written = outcomeOf(db.async.incr('count').then(() => db.get('count')));
  await waitUntil('the next master has the write', () => next.db.get('count') === '1');
  await expect(db.async.incr('key')).rejects.toMatchObject({ code: 'ERR' });
  await next.db.async.call('REPLICAOF', 'NO', 'ONE');
  expect([next.db.set('own', 1), next.replica.status().link]).toEqual(['OK', 'none']);
  await db.async.call('REPLICAOF', '127.0.0.1', next.server.port);
  expect(await written).toEqual({ resolved: '1' });
  expect([await db.async.incr('count'), master.db.get('count')]).toEqual([2, '1']);
});

test.each([
  ['the same', ['1 old', '5001 new']],
  ['another', ['1 old', 'LOADING', '5001 new']],
])('during a full sync with %s master, reads show %j', async (which, expected) => {
  const { master, proxy, db } = await startBehindProxy();
  const source = which === 'another' ? await startServer() : master;
  const seen = new Set<string>();
  const look = (): boolean => {
    const code = thrownCode(() => seen.add(`${db.dbsize()} ${db.get('key')}`));
    if (code !== null) seen.add(code);
    return seen.has('5001 new');
  };
  proxy.target = source.port;
  proxy.cut('link');
  // Force a full sync: these writes overflow the backlog, and the replica cannot reconnect during this synchronous
  // loop.
  for (let i = 0; i < 5000; i++) source.db.set(`key ${i}`, randomBytes(1000));
  source.db.set('key', 'new');
  // Loading takes several event loop turns, so read the data in every turn.
  while (!look()) await setImmediate();
  expect([...seen]).toEqual(expected);
  expect(source.db.call('INFO', 'stats')).toContain(`sync_full:${source === master ? 2 : 1}`);
});

test('a replica without a directory loads a key that exceeds the usual limit of a diskless load', async () => {
  const master = await startServer({ rdbcompression: false, rdbchecksum: false });
  const bytes = master.db.setrange('large', MAX_ENTRY_BYTES.withFiles, 'end');
  const { db } = await startReplica(master.port, { rdbchecksum: false });
  expect([db.strlen('large'), db.getrange('large', -3, -1)]).toEqual([bytes, 'end']);
});

test('a replica that cannot apply a write emits SKEIN_SYNC_FAILED, and keeps its data', async () => {
  const { master, db, replica } = await startBehindProxy({ databases: 2 });
  const failed = new Promise((resolve) => replica.once('failure', resolve));
  master.db.withDatabase(5).set('key', 1);
  expect(await failed).toMatchObject({ code: 'SKEIN_SYNC_FAILED' });
  expect([replica.status().link, db.get('key')]).toEqual(['stopped', 'old']);
  await expect(replica.caughtUp({ timeout: 50 })).rejects.toMatchObject({ code: 'SKEIN_REPLICA_BEHIND' });
});

test('calls that wait for the master are limited in number and size, and fail when the server closes', async () => {
  const { server, proxy, db, replica } = await startBehindProxy();
  const isRefused = (call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code: 'SKEIN_QUEUE_FULL' });
  proxy.hold('client');
  const waiting = Array.from({ length: MAX_OWN_CONNECTIONS }, () => outcomeOf(db.async.blpop('never', 0)));
  await isRefused(db.async.blpop('never', 0));
  const half = Buffer.alloc(MAX_BYTES / 2);
  waiting.push(outcomeOf(db.async.set('large', half)));
  await isRefused(db.async.set('large', half));
  while (waiting.length < MAX_CALLS) waiting.push(outcomeOf(db.async.incr('count')));
  await isRefused(db.async.incr('count'));
  await isRefused(replica.caughtUp());
  expect(db.get('key')).toBe('old');
  await server.close();
  const codes = new Set((await Promise.all(waiting)).map((error) => (error as { code: string }).code));
  expect([...codes, replica.status().link]).toEqual(['SKEIN_SERVER_CLOSED', 'none']);
});

test.each(['+', '-'])('an aborted pop loses no element (ACL rule %sclient|unblock)', async (sign) => {
  const master = await startServer();
  await master.db.async.call('ACL', 'SETUSER', 'default', `${sign}client|unblock`);
  const { db } = await startReplica(master.port);
  await expectAbortsToLoseNothing(db, master.db);
});

test('aborting a blocking command unblocks it on the master, and it pops no later element', async () => {
  const { master, db } = await startBehindProxy();
  const blocked = (count: number) => () =>
    String(master.db.call('INFO', 'clients')).includes(`blocked_clients:${count}`);
  const controller = new AbortController();
  const popped = outcomeOf(db.async.withSignal(controller.signal).blpop('jobs', 0));
  await waitUntil('the pop waits', blocked(1));
  controller.abort();
  expect(await popped).toMatchObject({ name: 'AbortError' });
  await waitUntil('the master has forgotten it', blocked(0));
  await db.async.rpush('jobs', 'kept');
  expect(db.llen('jobs')).toBe(1);
});
