/** The ways to name a master, and an embedded replica in other threads. */
import { afterAll, afterEach, expect, test } from 'vitest';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { freePort } from '../../support/free-port.ts';
import { FILES, tlsOptions } from '../../support/tls-server.ts';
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
  { replicaof: 'host 6379', replica: { timeout: 0 } },
  { replicaof: 'host 6379', replica: { wait: true } as never },
  { replica: {} },
])('%j is refused, and the error does not show the password', async (options) => {
  const refusal = { code: 'SKEIN_INVALID_OPTION', message: expect.not.stringContaining('secret') };
  await expect(startServer(options)).rejects.toMatchObject(refusal);
});

test('createServer() rejects if the master is not there, or wants a password', async () => {
  await expect(startReplica(await freePort())).rejects.toMatchObject({ code: 'SKEIN_MASTER_UNREACHABLE' });
  const master = await startServer({ requirepass: 'secret' });
  expect(master.replica).toBeNull();
  await expect(startReplica(master.port)).rejects.toMatchObject({ code: 'SKEIN_MASTER_DENIED' });
  const { db } = await startReplica(master.url);
  expect(await db.async.incr('count')).toBe(1);
});

test('rediss:// needs no certificate of its own, and trusts only a known authority', async () => {
  const tls = await tlsOptions();
  await startServer({ ...tls, 'tls-auth-clients': false });
  const url = `rediss://127.0.0.1:${tls['tls-port']}`;
  const { db } = await startReplica(url, { 'tls-ca-cert-file': FILES.authority.cert });
  expect([await db.async.incr('count'), db.get('count')]).toEqual([1, '1']);
  const refusal = { code: 'SKEIN_MASTER_UNREACHABLE', message: expect.stringMatching(/certificate/i) };
  await expect(startReplica(url)).rejects.toMatchObject(refusal);
  await expect(startReplica(url, { 'tls-ca-cert-file': FILES.stranger.cert })).rejects.toMatchObject(refusal);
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
    await expect(last).rejects.toThrow(/the server has ended/i);
  },
);
