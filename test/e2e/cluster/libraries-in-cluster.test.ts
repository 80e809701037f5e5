/** Client libraries and BullMQ write to one slot, while it moves and its master changes. */
import { Queue, Worker } from 'bullmq';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { createCluster as createCluster6 } from 'redis-6';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { LibraryWriters } from '../server/library-writers.ts';
import { tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const TESTED = serverUnderTest();
const SLOT = 100;
const TAG = tagOfSlot(SLOT);
const JOBS = 'BullMQ';
const servers = new ServerGroup();
const writers = new LibraryWriters();
const finishedJobs = new Set<string>();
const ignore = (): void => {};
let cluster: TestCluster;

const addresses = () => cluster.nodes.map(({ host, port }) => ({ host, port }));

function ioredis(): Cluster {
  const options = {
    slotsRefreshTimeout: TIMEOUT_MS,
    maxRedirections: 1000,
    // If the ready check sees cluster_state:fail, the promise of `connect()` never settles (ioredis 5.11). A BullMQ
    // worker that reconnects during a failover awaits that promise, and stops fetching jobs, also with Redis.
    enableReadyCheck: false,
    redisOptions: { maxRetriesPerRequest: null },
  };
  return new Cluster(addresses(), options).on('error', ignore);
}

async function startNodeRedis(): Promise<void> {
  const options = { rootNodes: addresses().map((socket) => ({ socket })), maxCommandRedirections: 1000 };
  const five = await createCluster(options).on('error', ignore).connect();
  writers.add(
    `${TAG}node-redis 5`,
    (key, member) => five.sAdd(key, member),
    () => five.destroy(),
  );
  const six = await createCluster6({ ...options, topologyRefreshOnReconnectionAttemptStrategy: 500 })
    .on('error', ignore)
    .connect();
  writers.add(
    `${TAG}node-redis 6`,
    (key, member) => six.sAdd(key, member),
    () => six.destroy(),
  );
}

function startBullMq(): void {
  const options = { connection: ioredis(), prefix: TAG };
  writers.endings.push(() => options.connection.disconnect());
  const queue = new Queue('jobs', options).on('error', ignore);
  // Short timeouts, because a job that a killed master handed out is only recovered as a stalled job.
  const limits = {
    lockDuration: 2000,
    stalledInterval: 500,
    maxStalledCount: 100,
    runRetryDelay: 100,
    drainDelay: 1,
    concurrency: 4,
  };
  const worker = new Worker('jobs', async (job) => void finishedJobs.add(job.name), { ...options, ...limits }).on(
    'error',
    ignore,
  );
  writers.add(
    JOBS,
    (_key, member) => queue.add(member, {}),
    () => Promise.all([worker.close(true), queue.close()]),
  );
}

async function expectKept(acknowledged = structuredClone(writers.acknowledged)): Promise<void> {
  const owner = await cluster.ownerOf(SLOT);
  for (const [key, members] of acknowledged) {
    if (key === JOBS) await cluster.until('all jobs have run', () => members.every((job) => finishedJobs.has(job)));
    else expect(await owner.must('SMEMBERS', key), key).toEqual(expect.arrayContaining(members));
  }
}

beforeAll(async () => {
  const options = { 'cluster-replica-validity-factor': 0, 'cluster-allow-replica-migration': 'no' };
  cluster = await TestCluster.start(servers, { masters: [TESTED, TESTED, TESTED], replicas: [TESTED], options });
  // Attaches the replica to the last master, which a later test kills. redis-py 4.3 cannot load the slot map while the
  // first node is down, even against Redis.
  await cluster.replicate(cluster.nodes[3], cluster.nodes[2]);
  await cluster.settled();
  writers.addIoredis(`${TAG}ioredis`, ioredis());
  writers.addPython(`${TAG}redis-py`, 'cluster', cluster.nodes);
  await startNodeRedis();
  startBullMq();
  await writers.goOn(cluster);
});
afterAll(async () => {
  await writers.end();
  await servers.removeAll();
});

test('no acknowledged write is lost when the slot moves key by key', async () => {
  const [source, target] = cluster.nodes;
  await cluster.openSlot(SLOT, source, target);
  await source.must(
    'MIGRATE',
    target.host,
    target.port,
    '',
    0,
    TIMEOUT_MS,
    'KEYS',
    ...[...writers.acknowledged.keys()].filter((key) => key !== JOBS),
  );
  // The writers now follow ASK redirects. BullMQ is exempt: its scripts declare keys that do not exist, so they get
  // TRYAGAIN until the migration completes.
  await writers.goOn(cluster, JOBS);
  await cluster.moveSlot(SLOT, source, target);
  await cluster.settled();
  await writers.goOn(cluster);
  await expectKept();
});

test('no acknowledged write is lost when the slot moves atomically', async () => {
  const [, source, target] = cluster.nodes;
  if (TESTED.kind === 'skein') await cluster.moveAtomically(SLOT, SLOT, source, target);
  else await cluster.moveSlot(SLOT, source, target);
  await writers.goOn(cluster);
  await expectKept();
});

test('no acknowledged write is lost in a manual failover', async () => {
  await cluster.failOver(cluster.nodes[3]);
  await writers.goOn(cluster);
  await expectKept();
});

test('writers resume and replicated writes survive when the master is killed', async () => {
  const [, , replica, master] = cluster.nodes;
  // node-redis 5 reloads the slot map only after MOVED, so it gets stuck. The same happens with Redis.
  const stuck = `${TAG}node-redis 5`;
  const replicated = structuredClone(writers.acknowledged);
  await cluster.inSync(replica, master);
  await master.kill();
  await cluster.configure('cluster-node-timeout', 1000);
  await cluster.until('the replica takes over', () => replica.isMaster());
  await cluster.configure('cluster-node-timeout', 15_000);
  await cluster.settled();
  await writers.goOn(cluster, stuck);
  for (const members of writers.acknowledged.values()) members.length = 0;
  await writers.goOn(cluster, stuck);
  await expectKept(replicated);
  await expectKept();
});
