/** Tests the options that specify the master of an embedded replica, and use of the replica from other threads. */
import { dirname } from 'node:path';
import tls from 'node:tls';
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { freePort } from '../../support/free-port.ts';
import { AUTHORITY, FILES, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { endThreads, removeThreadFile, TestThread } from '../attach/test-thread.ts';
import { startProxy, startReplica, startServer } from './replica-setup.ts';

afterEach(endThreads);
afterAll(removeThreadFile);

test.each<ServerOptions>([
  { replicaof: 'http://user:secret@host' },
  { replicaof: 'redis://user:secret@host/3' },
  { replicaof: 'redis://user:secret%@host' },
  { replicaof: 'redis://user:secret@' },
  { replicaof: 'user:secret@host:6379' },
  { replicaof: 'host 6379', replica: { timeout: 0 } },
  { replicaof: 'host 6379', replica: { wait: true } as never },
  { replica: {} },
])('%j is refused, and the error does not show the password', async (options) => {
  const refusal = { code: 'SKEIN_INVALID_OPTION', message: expect.not.stringContaining('secret') };
  await expect(startServer(options)).rejects.toMatchObject(refusal);
});

test('createServer() rejects if the master is unreachable or requires a password', async () => {
  await expect(startReplica(await freePort())).rejects.toMatchObject({ code: 'SKEIN_MASTER_UNREACHABLE' });
  const master = await startServer({ requirepass: 'secret' });
  expect(master.replica).toBeNull();
  await expect(startReplica(master.port)).rejects.toMatchObject({ code: 'SKEIN_MASTER_DENIED' });
  const { db } = await startReplica(master.url);
  expect(await db.async.incr('count')).toBe(1);
});

test('rediss:// needs no certificate of its own, and trusts only a known authority', async () => {
  const options = await tlsOptions();
  await startServer({ ...options, 'tls-auth-clients': false });
  const url = `rediss://127.0.0.1:${options['tls-port']}`;
  const { db } = await startReplica(url, { 'tls-ca-cert-file': FILES.authority.cert });
  expect([await db.async.incr('count'), db.get('count')]).toEqual([1, '1']);
  const refusal = { code: 'SKEIN_MASTER_UNREACHABLE', message: expect.stringMatching(/certificate/i) };
  await expect(startReplica(url)).rejects.toMatchObject(refusal);
  await expect(startReplica(url, { 'tls-ca-cert-file': FILES.stranger.cert })).rejects.toMatchObject(refusal);
});

test('a default CA is trusted only with a matching host name, and only if no CA is configured', async () => {
  const { getCACertificates, setDefaultCACertificates } = tls;
  const before = getCACertificates('default');
  onTestFinished(() => setDefaultCACertificates(before));
  setDefaultCACertificates([AUTHORITY.cert]);
  const options = await tlsOptions();
  await startServer({ ...options, 'tls-auth-clients': false, bind: '127.0.0.1 127.0.0.2' });
  const [named, unnamed] = [1, 2].map((last) => `rediss://127.0.0.${last}:${options['tls-port']}`);
  expect(await (await startReplica(named)).db.async.incr('count')).toBe(1);
  // Resolve with the link status rather than the server: a server object is too large to print in a failed assertion.
  const link = (url: string, given = {}) =>
    startReplica(url, given).then(({ replica }) => replica.status().link, String);
  expect(await link(unnamed)).toContain('does not match');
  expect(await link(unnamed, { 'tls-ca-cert-file': FILES.authority.cert })).toBe('up');
  // OpenSSL looks up CAs in a directory by hashed file names. This directory contains none, so no CA is trusted.
  expect(await link(named, { 'tls-ca-cert-dir': dirname(FILES.stranger.cert) })).toContain('certificate');
});

test('a replica with a master password opens no port unless one is requested', async () => {
  const [open, locked] = [await startServer(), await startServer({ requirepass: 'secret' })];
  const hasPort = async (options: ServerOptions) => (await startServer(options)).port !== 0;
  expect(await hasPort({ replicaof: locked.url })).toBe(false);
  expect(await hasPort({ replicaof: `127.0.0.1 ${locked.port}`, masterauth: 'secret' })).toBe(false);
  expect([await hasPort({ replicaof: locked.url, port: 0 }), await hasPort({ replicaof: open.url })]).toEqual([
    true,
    true,
  ]);
});

test('writes reach the master through a chained replica, and never another server at its address', async () => {
  const [master, stranger] = [await startServer(), await startServer()];
  const proxy = await startProxy(master.port);
  const middle = await startReplica(proxy.port, { port: 0 });
  const { db } = await startReplica(middle.server.port);
  expect([await db.async.incr('count'), db.get('count'), master.db.get('count')]).toEqual([1, '1', '1']);
  // Simulate an address such as 127.0.0.1, which leads to a different server when used from another machine. The
  // intermediate replica keeps its existing link.
  proxy.target = stranger.port;
  await expect(db.withDatabase(1).async.incr('count')).rejects.toMatchObject({ code: 'SKEIN_NOT_MASTER' });
  expect(stranger.db.withDatabase(1).dbsize()).toBe(0);
});

test('a write to a database that the master lacks fails with ERR, not with a network error', async () => {
  const { db } = await startReplica((await startServer()).port);
  await expect(db.withDatabase(99).async.set('key', 1)).rejects.toMatchObject({ code: 'ERR' });
});

test('watch() reuses its connection, unless that connection still watches keys', async () => {
  const master = await startServer();
  const { db } = await startReplica(master.port);
  const connections = () => Number(/connections_received:(\d+)/.exec(String(master.db.call('INFO', 'stats')))![1]);
  const count = () => db.async.watch('count', (transaction) => transaction.incr('count').exec());
  await count();
  const before = connections();
  expect([await count(), await count(), connections()]).toEqual([[2], [3], before]);
  await db.async.watch('other', () => {});
  master.db.set('other', 1);
  expect(await count()).toEqual([4]);
});

test.each([false, true])(
  'attached threads read the copy and write to the master, with ownThread: %s',
  async (ownThread) => {
    const master = await startServer();
    const proxy = await startProxy(master.port);
    const { server, db, replica } = await startReplica(proxy.port, { ownThread });
    const [thread, doomed] = [new TestThread(server.share()), new TestThread(server.share())];
    const staleReads = await thread.run(async (db) => {
      let stale = 0;
      for (let i = 0; i < 100; i++) if ((await db.async.incr('count')) !== Number(db.get('count'))) stale++;
      return stale;
    });
    expect([staleReads, master.db.get('count'), db.get('count')]).toEqual([0, '100', '100']);
    await expect(thread.run((db) => db.incr('count'))).rejects.toMatchObject({ code: 'SKEIN_MUST_WAIT' });

    proxy.hold('link');
    void doomed.run((db) => db.async.incr('count'));
    await waitUntil('the thread waits for its write', () => master.db.get('count') === '101');
    await doomed.worker.terminate();
    proxy.release('link');
    expect([await db.async.incr('count'), db.get('count'), replica.status().link]).toEqual([102, '102', 'up']);

    proxy.hold('link');
    const last = thread.run((db) => db.async.incr('count'));
    await waitUntil('the thread waits for its write', () => master.db.get('count') === '103');
    await server.close();
    await expect(last).rejects.toThrow(/the server is closed/i);
  },
);
