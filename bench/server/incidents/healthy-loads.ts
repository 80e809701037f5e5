/** Healthy loads that resemble a problem in some metric. A diagnosis should report no problem for any of them. */
import type { RespClient } from '../../../test/support/resp-client.ts';
import {
  failsWith,
  fill,
  follow,
  mustAll,
  randomBelow,
  type Scenario,
  startApplication,
  text,
  times,
  withClient,
} from './scenario.ts';

const RATE_LIMITER = `
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], 1000) end
return count`;

export const HEALTHY_LOADS: readonly Scenario[] = [
  {
    name: 'full-cache',
    title: 'A cache at maxmemory evicts cold keys and has a hit ratio of about 97%',
    async start(stage) {
      const server = await stage.startObserved({ maxmemory: '32mb', 'maxmemory-policy': 'allkeys-lru' });
      await fill(server, 10_000, text(4000));
      const read = async (client: RespClient, turn: number) => {
        const key = turn % 40 === 0 ? `rare:${turn}` : `item:${9800 + randomBelow(200)}`;
        if ((await client.must('GET', key)) === null) await client.must('SET', key, text(4000));
      };
      await stage.load(server, 5, read, 5);
      return server;
    },
  },
  {
    name: 'waiting-workers',
    title: 'Most connections are queue workers that block while they wait for jobs',
    async start(stage) {
      const server = await stage.startObserved();
      await stage.load(server, 0, (client) => client.must('BRPOP', 'jobs', 2), 60);
      await stage.load(server, 50, (client) => client.must('LPUSH', 'jobs', text(500)));
      return server;
    },
  },
  {
    name: 'large-pools',
    title: 'Connection pools of constant size keep 500 mostly idle connections',
    async start(stage) {
      const server = await startApplication(stage);
      for (let i = 0; i < 500; i++) await (await stage.connect(server)).must('PING');
      return server;
    },
  },
  {
    name: 'rate-limiter',
    title: 'A short script creates hundreds of keys per second, which expire after a second',
    async start(stage) {
      const server = await stage.startObserved();
      await stage.load(server, 5, (client) => client.must('EVAL', RATE_LIMITER, 1, `rate:${randomBelow(5000)}`), 4);
      return server;
    },
  },
  {
    name: 'revocation-list',
    title: 'Nearly all lookups in a list of revoked tokens miss, as intended',
    async start(stage) {
      const server = await stage.startObserved();
      await fill(server, 1000);
      await stage.load(server, 5, (client) => client.must('GET', `item:${randomBelow(200_000)}`), 5);
      return server;
    },
  },
  {
    name: 'fan-out',
    title: 'Forty subscribers send no commands and keep up with a channel',
    async start(stage) {
      const server = await stage.startObserved();
      await stage.load(
        server,
        0,
        (client, turn) => (turn < 40 ? client.must('SUBSCRIBE', 'prices') : client.nextReply()),
        40,
      );
      await stage.load(server, 20, (client) => client.must('PUBLISH', 'prices', text(500)));
      return server;
    },
  },
  {
    name: 'new-replica',
    title: 'A master with an AOF has just synchronized a replica, and some writes wait for it',
    async start(stage) {
      const server = await startApplication(stage, 10_000, { appendonly: 'yes' });
      await follow(await stage.startPeer(), server);
      await stage.load(server, 50, async (client) => {
        await client.must('INCR', 'orders');
        await client.must('WAIT', 1, 1000);
      });
      return server;
    },
  },
  {
    name: 'nightly-maintenance',
    title: 'A backup and a paced SCAN run beside the application',
    async start(stage) {
      const server = await startApplication(stage, 50_000);
      let cursor = '0';
      await stage.load(server, 50, async (client, turn) => {
        if (turn === 30) await client.must('BGSAVE');
        [cursor] = (await client.must('SCAN', cursor, 'COUNT', 100)) as [string];
      });
      return server;
    },
  },
  {
    name: 'leaderboard',
    title: 'All requests go to one large sorted set, and each of them is cheap',
    async start(stage) {
      const server = await stage.startObserved();
      await withClient(server, async (client) => {
        for (let first = 0; first < 100_000; first += 100) {
          await client.must('ZADD', 'scores', ...times(100, (i) => [randomBelow(10_000), first + i]).flat());
        }
      });
      await stage.load(server, 10, (client) => client.must('ZINCRBY', 'scores', 5, randomBelow(100_000)), 3);
      await stage.load(server, 10, (client) => client.must('ZREVRANGE', 'scores', 0, 9, 'WITHSCORES'), 4);
      return server;
    },
  },
  {
    name: 'stream-batches',
    title: 'A capped stream is written in bursts, and its consumer ignores BUSYGROUP before each batch',
    async start(stage) {
      const server = await stage.startObserved();
      const burst = times(200, () => ['XADD', 'log', 'MAXLEN', '~', 1000, '*', 'line', text(200)]);
      await stage.load(server, 500, (client) => mustAll(client, burst));
      await stage.load(server, 200, async (client) => {
        await failsWith('BUSYGROUP', client, 'XGROUP', 'CREATE', 'log', 'indexers', 0, 'MKSTREAM');
        await client.must('XREADGROUP', 'GROUP', 'indexers', 'first', 'COUNT', 200, 'NOACK', 'STREAMS', 'log', '>');
      });
      return server;
    },
  },
];
