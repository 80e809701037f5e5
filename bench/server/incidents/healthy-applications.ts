/** Common application patterns that work as intended. A diagnosis should report no problem for any of them. */
import type { RespClient } from '../../../test/support/resp-client.ts';
import {
  failsWith,
  mustAll,
  randomBelow,
  type Scenario,
  startApplication,
  text,
  times,
  withClient,
} from './scenario.ts';

export const HEALTHY_APPLICATIONS: readonly Scenario[] = [
  {
    name: 'leader-election',
    title: 'Standby instances keep trying a lock that the leader renews',
    async start(stage) {
      const server = await startApplication(stage);
      await stage.load(server, 500, (client) => client.must('SET', 'leader', 'first', 'PX', 5000));
      await stage.load(server, 200, (client) => client.must('SET', 'leader', 'other', 'NX', 'PX', 5000), 20);
      return server;
    },
  },
  {
    name: 'optimistic-updates',
    title: 'Optimistic transactions on many accounts rarely conflict',
    async start(stage) {
      const server = await startApplication(stage);
      const update = async (client: RespClient) => {
        const key = `account:${randomBelow(200)}`;
        await client.must('WATCH', key);
        await mustAll(client, [['MULTI'], ['SET', key, Number(await client.must('GET', key)) + 1], ['EXEC']]);
      };
      await stage.load(server, 20, update, 8);
      return server;
    },
  },
  {
    name: 'cache-warm-up',
    title: 'A new LRU cache fills quickly after a deployment',
    async start(stage) {
      const server = await startApplication(stage, 1000, { maxmemory: '128mb', 'maxmemory-policy': 'allkeys-lru' });
      await stage.load(server, 20, (client, turn) =>
        mustAll(
          client,
          times(50, (i) => ['SET', `page:${turn}:${i}`, text(2000), 'EX', 3600]),
        ),
      );
      return server;
    },
  },
  {
    name: 'probes-and-exporter',
    title: 'Health probes connect briefly, and an exporter ignores the failure of an optional command',
    async start(stage) {
      const server = await startApplication(stage);
      stage.repeat(200, () => withClient(server, (client) => client.must('PING')));
      await stage.load(server, 1000, async (client) => {
        await mustAll(client, [
          ['INFO', 'all'],
          ['CLIENT', 'LIST'],
          ['SLOWLOG', 'GET'],
          ['CONFIG', 'GET', '*'],
        ]);
        await failsWith('ERR', client, 'CLUSTER', 'INFO');
      });
      return server;
    },
  },
  {
    name: 'reliable-queue',
    title: 'Workers move jobs to a short list and remove them with LREM',
    async start(stage) {
      const server = await startApplication(stage);
      const work = async (client: RespClient) => {
        const job = String(await client.must('BRPOPLPUSH', 'waiting', 'active', 0));
        await client.must('LREM', 'active', 1, job);
      };
      await stage.load(server, 0, work, 10);
      await stage.load(server, 5, (client, turn) => client.must('LPUSH', 'waiting', `job:${turn}`), 3);
      return server;
    },
  },
];
