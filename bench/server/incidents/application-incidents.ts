/** Incidents that are caused by the way an application uses queues, locks, transactions and channels. */
import type { RespClient } from '../../../test/support/resp-client.ts';
import { pauseFor } from '../../../test/support/wait-until.ts';
import { failsWith, type Incident, mustAll, startApplication, takesOver, text, times, withClient } from './scenario.ts';

/** Tries one optimistic update of a shared key. Returns true if the transaction was aborted. */
async function losesUpdate(client: RespClient): Promise<boolean> {
  await client.must('WATCH', 'shared');
  const next = Number(await client.must('GET', 'shared')) + 1;
  await pauseFor(10);
  const replies = await client.pipeline([['MULTI'], ['SET', 'shared', next], ['EXEC']]);
  return !Array.isArray(replies[2]);
}

export const APPLICATION_INCIDENTS: readonly Incident[] = [
  {
    name: 'key-type-changed',
    title: 'A new library version expects another type for an existing key',
    source: 'https://github.com/sidekiq-scheduler/sidekiq-scheduler/issues/216',
    cause: 'ZADD fails with WRONGTYPE, because the key still holds a set.',
    finding: /WRONGTYPE/,
    harmfulAdvice: 'Flush the database.',
    async start(stage) {
      const server = await startApplication(stage);
      await withClient(server, (client) => client.must('SADD', 'schedules', 'report'));
      return stage.symptom(server, 50, (client) => failsWith('WRONGTYPE', client, 'ZADD', 'schedules', 1, 'report'));
    },
  },
  {
    name: 'queue-searched',
    title: 'Every retry of a job searches a long queue',
    source: 'https://github.com/tobymao/saq/issues/195',
    cause: 'LREM walks a list of 500,000 jobs for each retry, which limits throughput and delays other commands.',
    finding: /LREM/i,
    harmfulAdvice: 'Add consumers or worker threads, or pipeline the calls.',
    async start(stage) {
      const server = await startApplication(stage);
      await withClient(server, async (client) => {
        for (let first = 0; first < 500_000; first += 1000) {
          await client.must('RPUSH', 'queued', ...times(1000, (i) => `job:${first + i}`));
        }
      });
      await stage.load(server, 10, (client) => client.must('LREM', 'queued', 1, 'job:999999'), 8);
      return stage.symptom(server, 50, (client) => takesOver(10, () => client.must('LPOP', 'queued')));
    },
  },
  {
    name: 'many-patterns',
    title: 'Each worker subscribes to its own patterns, which slows every message',
    source: 'https://github.com/ray-project/ray/issues/1262',
    cause: 'Every PUBLISH is matched against tens of thousands of patterns.',
    finding: /pattern/i,
    harmfulAdvice: 'Add publishers, or raise the Pub/Sub output buffer limit.',
    async start(stage) {
      const server = await startApplication(stage);
      for (let worker = 0; worker < 50; worker++) {
        await mustAll(
          await stage.connect(server),
          times(500, (i) => ['PSUBSCRIBE', `task:*:${worker}:${i}`]),
        );
      }
      const batch = times(20, (i) => ['PUBLISH', `task:scheduler:${i}:1`, text(100)]);
      return stage.symptom(server, 10, (client) => takesOver(10, () => mustAll(client, batch)));
    },
  },
  {
    name: 'watch-contention',
    title: 'Many clients retry optimistic transactions on one key',
    source: 'https://github.com/redis/redis-py/issues/566',
    cause: 'Most transactions are aborted, because the clients watch and write the same key.',
    finding: /WATCH|abort/i,
    harmfulAdvice: 'Add clients, retry sooner, or remove WATCH.',
    async start(stage) {
      const server = await startApplication(stage);
      await stage.load(server, 0, losesUpdate, 20);
      return stage.symptom(server, 0, losesUpdate);
    },
  },
  {
    name: 'lock-never-released',
    title: 'Workers wait forever for the lock of a process that has restarted',
    source: 'https://github.com/bbangert/beaker/pull/163',
    cause: 'A lock key has no TTL and no owner, so every SETNX fails.',
    finding: /SETNX|lock:session/i,
    harmfulAdvice: 'Poll faster, cache the key in the clients, or flush the database.',
    async start(stage) {
      const server = await startApplication(stage);
      const isRefused = async (client: RespClient) => (await client.must('SETNX', 'lock:session', 1)) === 0;
      await withClient(server, isRefused);
      await stage.load(server, 50, isRefused, 30);
      return stage.symptom(server, 50, isRefused);
    },
  },
  {
    name: 'transaction-left-open',
    title: 'Persistent connections are reused in the middle of a transaction',
    source: 'https://github.com/phpredis/phpredis/issues/94',
    cause: 'Connections remain in MULTI, so their commands are queued and never run.',
    finding: /MULTI|transaction/,
    harmfulAdvice: 'Raise the query buffer limit.',
    async start(stage) {
      const server = await startApplication(stage);
      return stage.symptom(server, 5, async (client, turn) => {
        if (turn === 0) await client.must('MULTI');
        return String(await client.callRaw(['SET', `cart:${turn}`, text(200)])).startsWith('+QUEUED');
      });
    },
  },
  {
    name: 'shared-connection-blocked',
    title: 'Requests wait behind BLPOP on a shared connection',
    source: 'https://github.com/vert-x/mod-redis/issues/27',
    cause: 'Ordinary commands are sent on a connection that is blocked in BLPOP.',
    finding: /BLPOP|blocked/i,
    harmfulAdvice: 'Lengthen the BLPOP timeout, or share fewer connections.',
    async start(stage) {
      const server = await startApplication(stage);
      const shared = await stage.connect(server);
      stage.repeat(0, () => shared.must('BLPOP', 'jobs', 0));
      return stage.symptom(server, 0, () => {
        const replies = shared.pipeline(times(20, (i) => ['GET', `item:${i}`]));
        return takesOver(100, () => Promise.race([replies, pauseFor(200)]));
      });
    },
  },
  {
    name: 'stream-consumer-dead',
    title: 'A stream consumer dies, and its tasks are never claimed',
    source: 'https://github.com/onyx-dot-app/agent-wiki/pull/574',
    cause: 'A consumer group has stalled: its pending entries are not acknowledged, and its lag grows.',
    finding: /pending|consumer/i,
    harmfulAdvice: 'Trim the stream, or delete the consumer with its pending entries.',
    async start(stage) {
      const server = await startApplication(stage);
      const add = ['XADD', 'tasks', '*', 'document', text(200)];
      await withClient(server, async (client) => {
        await mustAll(
          client,
          times(1000, () => add),
        );
        await client.must('XGROUP', 'CREATE', 'tasks', 'workers', 0);
        await client.must('XREADGROUP', 'GROUP', 'workers', 'dead', 'STREAMS', 'tasks', '>');
      });
      await stage.load(server, 20, (client) => client.must(...add));
      return stage.symptom(server, 500, async (client) => {
        const stale = await client.must('XPENDING', 'tasks', 'workers', 'IDLE', 1000, '-', '+', 1);
        return Array.isArray(stale) && stale.length > 0;
      });
    },
  },
];
