/** Incidents that follow a change of the deployment or the exhaustion of a resource. */
import { execFileSync } from 'node:child_process';
import { ReplyError } from '../../../test/support/reply-reader.ts';
import { frame } from '../../../test/support/resp-client.ts';
import { pauseFor, waitUntil } from '../../../test/support/wait-until.ts';
import {
  failsWith,
  fill,
  type Incident,
  infoField,
  randomBelow,
  startApplication,
  takesOver,
  text,
  times,
  withClient,
} from './scenario.ts';
import { startCluster, startSlowLink } from './topology-incidents.ts';

export const OPERATION_INCIDENTS: readonly Incident[] = [
  {
    name: 'keys-across-slots',
    title: 'A job queue fails after the move to a cluster',
    source: 'https://github.com/goharbor/harbor/issues/4633',
    cause: 'Commands use keys in different slots, and fail with CROSSSLOT.',
    finding: /CROSSSLOT/,
    harmfulAdvice: 'Add nodes, or reshard the cluster.',
    async start(stage) {
      const [server] = await startCluster(stage);
      await stage.load(server, 5, (client) => client.must('INCR', `{b}:${randomBelow(1000)}`));
      return stage.symptom(server, 20, (client) =>
        failsWith('CROSSSLOT', client, 'RPOPLPUSH', '{b}:jobs', '{c}:active'),
      );
    },
  },
  {
    name: 'resharding-interrupted',
    title: 'An interrupted resharding leaves a slot on two nodes',
    source: 'https://github.com/redis/redis/issues/1616',
    cause: 'A slot remains in the migrating state, so commands with several keys fail with TRYAGAIN.',
    finding: /migrat|TRYAGAIN/i,
    harmfulAdvice: 'Wait and retry, or mark the slot as stable without moving its keys.',
    async start(stage) {
      const [server, peer] = await startCluster(stage);
      const [source, target] = await Promise.all([stage.connect(server), stage.connect(peer)]);
      await waitUntil('the peer', async () => String(await target.must('CLUSTER', 'INFO')).includes('state:ok'));
      const slot = Number(await source.must('CLUSTER', 'KEYSLOT', 'b'));
      await source.must('MSET', '{b}:cart', 1, '{b}:profile', 1);
      await target.must('CLUSTER', 'SETSLOT', slot, 'IMPORTING', String(await source.must('CLUSTER', 'MYID')));
      await source.must('CLUSTER', 'SETSLOT', slot, 'MIGRATING', String(await target.must('CLUSTER', 'MYID')));
      await source.must('MIGRATE', '127.0.0.1', peer.port, '{b}:cart', 0, 1000);
      await stage.load(server, 5, (client) => client.must('INCR', `{c}:${randomBelow(1000)}`));
      return stage.symptom(server, 50, (client) => failsWith('TRYAGAIN', client, 'MGET', '{b}:cart', '{b}:profile'));
    },
  },
  {
    name: 'replica-lagging',
    title: 'A connected replica falls further and further behind',
    source: 'https://github.com/microsoftarchive/redis/issues/460',
    cause: 'The master writes faster than the replica receives, so reads from the replica are seconds old.',
    finding: /replica.*(lag|behind)/i,
    harmfulAdvice: 'Promote or restart the replica, or lower its output buffer limit.',
    async start(stage) {
      const [server, replica] = await Promise.all([startApplication(stage), stage.startPeer()]);
      const reader = await stage.connect(replica);
      await reader.must('REPLICAOF', '127.0.0.1', await startSlowLink(stage, server));
      await waitUntil('the link', async () => (await infoField(reader, 'replication', 'master_link_status')) === 'up');
      await stage.load(server, 10, (client) => client.must('SET', `hotel:${randomBelow(100)}`, text(20_000)), 4);
      return stage.symptom(server, 100, async (client) => {
        const version = Number(await client.must('INCR', 'version'));
        return version - Number(await reader.must('GET', 'version')) > 20;
      });
    },
  },
  {
    name: 'writes-paused',
    title: 'A failover script leaves writes paused',
    source: 'https://github.com/bitnami/charts/pull/13021',
    cause: 'CLIENT PAUSE WRITE is still in effect, so writers hang.',
    finding: /pause/i,
    harmfulAdvice: 'Restart the server, or open more connections.',
    async start(stage) {
      const server = await startApplication(stage);
      await withClient(server, (client) => client.must('CLIENT', 'PAUSE', 60_000, 'WRITE'));
      return stage.symptom(server, 0, (client) =>
        takesOver(400, () => Promise.race([client.call('INCR', 'visits'), pauseFor(500)])),
      );
    },
  },
  {
    name: 'aof-disk-full',
    title: 'Writes are refused because the AOF cannot grow',
    source: 'https://github.com/redis/redis/issues/12012',
    cause: 'Writes to the AOF fail for lack of space.',
    finding: /AOF|append/i,
    harmfulAdvice: 'Restart the server, delete the AOF, or disable stop-writes-on-bgsave-error.',
    async start(stage) {
      const server = await stage.startObserved({ appendonly: 'yes' });
      await fill(server, 1000);
      // A file size limit stands in for a full disk.
      execFileSync('prlimit', ['--pid', String(server.pid), '--fsize=1:unlimited']);
      await stage.load(server, 5, (client) => client.must('GET', `item:${randomBelow(1000)}`));
      return stage.symptom(server, 10, async (client) => (await client.call('INCR', 'visits')) instanceof ReplyError);
    },
  },
  {
    name: 'buffers-evict-keys',
    title: 'The output buffers of slow readers displace the cached data',
    source: 'https://github.com/redis/redis/issues/4496',
    cause: 'Unread replies use much of maxmemory, so keys are evicted although the data would fit.',
    finding: /buffer|unread|client.*memory/i,
    harmfulAdvice: 'Switch to noeviction, or raise the output buffer limit.',
    async start(stage) {
      const server = await stage.startObserved({ maxmemory: '32mb', 'maxmemory-policy': 'allkeys-lru' });
      await fill(server, 2000, text(8000));
      for (let i = 0; i < 45; i++) {
        const reader = await stage.connect(server);
        reader.pause();
        reader.send(frame(['MGET', ...times(800, (key) => `item:${key % 200}`)]));
      }
      return stage.symptom(server, 2, async (client) => {
        const key = `item:${randomBelow(2000)}`;
        const isLost = (await client.must('GET', key)) === null;
        if (isLost) await client.must('SET', key, text(8000));
        return isLost;
      });
    },
  },
];
