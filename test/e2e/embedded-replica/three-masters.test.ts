/** Tests the guarantees of an embedded replica with Redis 8.8, Valkey 9.1 and Skein as the master. */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, type ServerCommand, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { outcomeOf, startProxy, startReplica, thrownCode } from './replica-setup.ts';

const MASTERS: [string, ServerCommand | null][] = [
  ['redis-8.8', referenceServer('redis-8.8')],
  ['valkey-9.1', referenceServer('valkey-9.1')],
  ['Skein', SKEIN],
];

for (const [name, command] of MASTERS)
  describeWith([command?.program ?? name], `a replica of ${name}`, () => {
    const servers = new ServerGroup();
    let master: ServerProcess;
    let client: RespClient;
    const startMaster = () => servers.start({ command: command!, skeinOptions: { workers: 2, shards: 4 } });
    const info = async (from: RespClient, section: string) => String(await from.must('INFO', section));

    beforeAll(async () => {
      master = await startMaster();
      client = await master.connect();
    });
    beforeEach(async () => void (await client.must('FLUSHALL')));
    afterAll(() => servers.removeAll());

    test('has the data at startup, applies later changes, and serves reads without the master', async () => {
      await client.must('HSET', 'user', 'name', 'Ada');
      await client.must('SET', 'session', 'open', 'EX', 1000);
      const proxy = await startProxy(master.port);
      const { db, replica } = await startReplica(proxy.port);
      expect([db.hgetall('user'), db.ttl('session') > 0]).toEqual([{ name: 'Ada' }, true]);
      expect(replica.status()).toMatchObject({ link: 'up', master: `127.0.0.1:${proxy.port}`, hasData: true });
      expect(await info(client, 'replication')).toContain(`master_replid:${replica.status().replicationId}`);

      await client.must('ZADD', 'scores', 1.5, 'ada');
      await replica.caughtUp();
      proxy.close();
      await waitUntil('the link is down', () => replica.status().link !== 'up');
      expect(db.zscore('scores', 'ada')).toBe(1.5);
      await expect(db.async.set('key', 1)).rejects.toMatchObject({ code: 'SKEIN_MASTER_UNREACHABLE' });
    });

    test('shows each write as soon as its promise has resolved, and keeps their order', async () => {
      const { db } = await startReplica(master.port);
      const count = async (key: string): Promise<void> => {
        for (let i = 1; i <= 50; i++) expect([await db.async.incr(key), db.get(key)]).toEqual([i, `${i}`]);
      };
      await Promise.all(['a', 'b', 'c', 'd', 'e'].map(count));
      const numbers = Array.from({ length: 2000 }, (_, i) => i + 1);
      expect(await Promise.all(numbers.map((n) => db.async.rpush('list', n)))).toEqual(numbers);
      expect(db.lrange('list', 0, -1)).toEqual(numbers.map(String));
      const bytes = Buffer.alloc(1 << 20, 0xfe);
      await db.withDatabase(3).async.set('bytes', bytes);
      expect([db.withDatabase(3).buffers.get('bytes')!.equals(bytes), db.get('bytes')]).toEqual([true, null]);
      expect(thrownCode(() => db.incr('a'))).toBe('SKEIN_MUST_WAIT');
      await expect(db.async.incr('list')).rejects.toMatchObject({ code: 'WRONGTYPE' });
      expect(await client.must('GET', 'a')).toBe('50');
    });

    test('an aborted pop returns the element or leaves it on the master', async () => {
      const { db } = await startReplica(master.port);
      for (let round = 0; round < 30; round++) {
        const controller = new AbortController();
        const popped = db.async
          .withSignal(controller.signal)
          .blpop('jobs', 0)
          .then(
            (reply) => reply!.element,
            (error) => error,
          );
        await waitUntil('the pop waits', async () => (await info(client, 'clients')).includes('blocked_clients:1'));
        controller.abort('enough');
        // Each round trip moves the push to a later stage of the cancellation.
        for (let trip = 0; trip < round % 10; trip++) await client.must('PING');
        await client.must('RPUSH', 'jobs', 'job');
        const outcome = await popped;
        expect([outcome, await client.must('LLEN', 'jobs')]).toEqual(outcome === 'job' ? ['job', 0] : ['enough', 1]);
        await client.must('DEL', 'jobs');
      }
    });

    test('a write waits for a link that is behind, and caughtUp() measures the lag', async () => {
      const proxy = await startProxy(master.port);
      const { db, replica } = await startReplica(proxy.port);
      proxy.hold('link');
      const written = outcomeOf(db.async.set('key', 'x'.repeat(1000)).then(() => db.strlen('key')));
      await waitUntil('the master has the key', async () => (await client.must('EXISTS', 'key')) === 1);
      const lag = outcomeOf(replica.caughtUp().then(({ bytes }) => bytes! > 1000));
      await expect(replica.caughtUp({ timeout: 50 })).rejects.toMatchObject({ code: 'SKEIN_REPLICA_BEHIND' });
      // This call is a barrier: its reply arrives after the master's reply to the caughtUp() call of `lag`.
      await expect(db.async.incr('key')).rejects.toMatchObject({ code: 'ERR' });
      proxy.release('link');
      expect([await written, await lag]).toEqual([{ resolved: 1000 }, { resolved: true }]);
    });

    test('supports transactions, WATCH, scripts, blocking commands and Pub/Sub', async () => {
      const { db } = await startReplica(master.port);
      expect(await db.async.multi().incr('a').incr('b').get('a').exec()).toEqual([1, 1, '1']);
      expect(db.multi().get('a').get('b').exec()).toEqual(['1', '1']);
      const double = (meanwhile: () => unknown) =>
        db.async.watch('a', async (transaction) => {
          const value = Number(db.get('a'));
          await meanwhile();
          return transaction.set('a', 2 * value).exec();
        });
      expect(await double(() => client.must('SET', 'a', 5))).toBeNull();
      expect([await double(() => {}), db.get('a')]).toEqual([['OK'], '10']);

      const writing = await db.async.scriptLoad("return redis.call('INCR', KEYS[1])");
      const reading = await db.async.scriptLoad("return redis.call('GET', KEYS[1])");
      expect(await db.async.call('EVALSHA', writing, 1, 'a')).toBe(11);
      expect(db.call('EVALSHA_RO', reading, 1, 'a')).toBe('11');
      expect(thrownCode(() => db.scriptLoad('return 1'))).toBe('SKEIN_MUST_WAIT');

      const popped = outcomeOf(db.async.blpop('jobs', 0));
      await waitUntil('the pop waits', async () => (await info(client, 'clients')).includes('blocked_clients:1'));
      await db.async.rpush('jobs', ['first', 'second']);
      expect([await popped, db.lrange('jobs', 0, -1)]).toEqual([
        { resolved: { key: 'jobs', element: 'first' } },
        ['second'],
      ]);

      const other = await startReplica(master.port);
      const messages = await other.db.async.subscribe('news');
      await db.async.publish('news', 'hello');
      expect((await messages[Symbol.asyncIterator]().next()).value).toEqual({ channel: 'news', message: 'hello' });
      messages.close();
    });

    test('logs in with the user of a URL, who needs the rights that the guide names', async () => {
      const password = 'p@ss:/wörd %';
      const rights = ['+psync', '+replconf', '+ping', '+info', '+set', '~app:*'];
      await client.must('ACL', 'SETUSER', 'app', 'on', Buffer.from(`>${password}`), ...rights);
      const urlWith = (secret: string) => `redis://app:${encodeURIComponent(secret)}@127.0.0.1:${master.port}`;
      const { db } = await startReplica(urlWith(password));
      await db.async.set('app:key', 1);
      expect(db.get('app:key')).toBe('1');
      await expect(db.async.set('other', 1)).rejects.toMatchObject({ code: 'NOPERM' });
      await expect(startReplica(urlWith('wrong'))).rejects.toMatchObject({ code: 'SKEIN_MASTER_DENIED' });
    });

    test('sends its writes to the new master after FAILOVER', async () => {
      const [old, next] = await Promise.all([startMaster(), startMaster()]);
      onTestFinished(async () => void (await Promise.all([old.remove(), next.remove()])));
      const [toOld, toNext] = await Promise.all([old.connect(), next.connect()]);
      const hasLink = async (one: RespClient) => (await info(one, 'replication')).includes('master_link_status:up');
      await toNext.must('REPLICAOF', '127.0.0.1', old.port);
      await waitUntil('the next master has the data', () => hasLink(toNext));
      const { db, replica } = await startReplica(old.port);
      await db.async.incr('count');
      await waitUntil('both are online', async () => (await info(toOld, 'replication')).split('=online').length === 3);
      const { replicationId } = replica.status();
      await toOld.must('FAILOVER', 'TO', '127.0.0.1', next.port);
      await waitUntil('the old master follows', () => hasLink(toOld));
      await waitUntil('the copy has the new history', () => replica.status().replicationId !== replicationId);
      expect([await db.async.incr('count'), db.get('count'), await toNext.must('GET', 'count')]).toEqual([2, '2', '2']);
    });
  });
