/** Incidents that involve more than one server. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { freePort, type ServerProcess } from '../../../test/support/server-process.ts';
import { waitUntil } from '../../../test/support/wait-until.ts';
import { failsWith, fill, follow, type Incident, infoField, randomBelow, type Stage, withClient } from './scenario.ts';

/** Starts a proxy that forwards the output of `server` at about 4 MB per second, and returns its port. */
export async function startSlowLink(stage: Stage, server: ServerProcess): Promise<number> {
  const proxy = createServer((near) => {
    const far = createConnection(server.port, '127.0.0.1');
    const cut = () => {
      near.destroy();
      far.destroy();
    };
    for (const socket of [near, far]) socket.on('error', cut).on('close', cut);
    near.pipe(far);
    far.on('data', (chunk) => {
      near.write(chunk);
      far.pause();
      setTimeout(() => far.resume(), chunk.length / 4000);
    });
  });
  stage.onClose(() => proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return (proxy.address() as AddressInfo).port;
}

/** Starts a cluster of two masters. The first is the observed server and owns the slots up to 8191. */
export async function startCluster(stage: Stage): Promise<ServerProcess[]> {
  const options = { 'cluster-enabled': 'yes', 'cluster-node-timeout': 1000 };
  const server = await stage.startObserved({ ...options, 'cluster-port': await freePort() });
  const busPort = await freePort();
  const peer = await stage.startPeer({ ...options, 'cluster-port': busPort });
  await withClient(peer, (client) => client.must('CLUSTER', 'ADDSLOTSRANGE', 8192, 16_383));
  await withClient(server, async (client) => {
    await client.must('CLUSTER', 'ADDSLOTSRANGE', 0, 8191);
    await client.must('CLUSTER', 'MEET', '127.0.0.1', peer.port, busPort);
    await waitUntil('the cluster', async () => String(await client.must('CLUSTER', 'INFO')).includes('state:ok'));
  });
  return [server, peer];
}

export const TOPOLOGY_INCIDENTS: readonly Incident[] = [
  {
    name: 'writes-to-replica',
    title: 'Clients keep writing to the old master after a failover',
    source: 'https://github.com/StackExchange/StackExchange.Redis/issues/2264',
    cause: 'Clients send writes to a replica, which refuses them with READONLY.',
    finding: /READONLY/,
    harmfulAdvice: 'Set replica-read-only to no, or promote the replica while its master is running.',
    async start(stage) {
      const [server, master] = await Promise.all([stage.startObserved(), stage.startPeer()]);
      await fill(master, 1000);
      await follow(server, master);
      await stage.load(server, 5, (client) => client.must('GET', `item:${randomBelow(1000)}`));
      return stage.symptom(server, 20, (client) => failsWith('READONLY', client, 'INCR', 'visits'));
    },
  },
  {
    name: 'wrong-masterauth',
    title: 'A replica cannot authenticate and serves stale data',
    source: 'https://github.com/redis/redis/issues/4667',
    cause: 'The link to the master is down, because masterauth does not match its password.',
    finding: /replica-disconnected/,
    harmfulAdvice: 'Promote the stale replica, or remove the password of the master.',
    async start(stage) {
      const [server, master] = await Promise.all([stage.startObserved(), stage.startPeer()]);
      const writer = await stage.connect(master);
      await writer.must('SET', 'version', 0);
      await follow(server, master);
      await withClient(server, (client) => client.must('CONFIG', 'SET', 'masterauth', 'old-password'));
      await writer.must('CONFIG', 'SET', 'requirepass', 'new-password');
      await writer.must('CLIENT', 'KILL', 'TYPE', 'replica');
      return stage.symptom(server, 10, async (client) => {
        const version = Number(await writer.must('INCR', 'version'));
        return version - Number(await client.must('GET', 'version')) > 100;
      });
    },
  },
  {
    name: 'resync-loop',
    title: 'A replica on a slow link repeats its full synchronization forever',
    source: 'https://github.com/valkey-io/valkey/issues/3044',
    cause: 'The replica exceeds its output buffer limit before it catches up, and has to start over.',
    finding: /full-syncs-repeated/,
    harmfulAdvice: 'Restart the replica, add replicas, or lower the replica output buffer limit.',
    async start(stage) {
      const options = { 'client-output-buffer-limit': ['replica', '4mb', 0, 0] };
      const [server, replica] = await Promise.all([stage.startObserved(options), stage.startPeer()]);
      const value = randomBytes(16_000).toString('latin1');
      await fill(server, 1000, value);
      await stage.load(server, 10, (client) => client.must('SET', `item:${randomBelow(1000)}`, value), 4);
      const port = await startSlowLink(stage, server);
      await withClient(replica, (client) => client.must('REPLICAOF', '127.0.0.1', port));
      return stage.symptom(
        server,
        250,
        async (client) => Number(await infoField(client, 'stats', 'sync_full')) > stage.sightings + 1,
      );
    },
  },
  {
    name: 'too-few-replicas',
    title: 'A master refuses writes because it has no replica left',
    source: 'https://github.com/DandyDeveloper/charts/issues/52',
    cause: 'Fewer replicas are connected than min-replicas-to-write requires, so writes fail with NOREPLICAS.',
    finding: /NOREPLICAS/,
    harmfulAdvice: 'Raise min-replicas-to-write, or restart the master.',
    async start(stage) {
      const [server, replica] = await Promise.all([
        stage.startObserved({ 'min-replicas-to-write': 1 }),
        stage.startPeer(),
      ]);
      await follow(replica, server);
      await replica.kill();
      return stage.symptom(server, 10, (client) => failsWith('NOREPLICAS', client, 'INCR', 'visits'));
    },
  },
  {
    name: 'cluster-down',
    title: 'The loss of one master takes the whole cluster down',
    source: 'https://github.com/redis/redis/issues/3044',
    cause: 'A master without a replica is unreachable, so the cluster is down and commands fail with CLUSTERDOWN.',
    finding: /cluster-down/,
    harmfulAdvice: 'Reset or restart the surviving node.',
    async start(stage) {
      const [server, peer] = await startCluster(stage);
      await peer.kill();
      return stage.symptom(server, 10, (client) => failsWith('CLUSTERDOWN', client, 'GET', '{b}:profile'));
    },
  },
];
