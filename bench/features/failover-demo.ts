/**
 * Demonstrates a failover. Starts a master with two replicas, three Redis Sentinels that monitor them, and a client
 * that writes continuously, and then kills the master.
 *
 *   npm run bench -- failover-demo        (needs redis-server)
 */
import { Redis } from 'ioredis';
import { MASTER, Sentinels } from '../../test/e2e/server/sentinels.ts';
import { isInstalled, SKEIN, STOCK } from '../../test/support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../test/support/server-process.ts';
import { waitUntil } from '../../test/support/wait-until.ts';

const WRITES_AFTER = 200;

interface Progress {
  acknowledged: number;
  /** The longest interval between two acknowledged writes, in ms. */
  longestPause: number;
}

/**
 * Increments a counter repeatedly until `isDone`. A write counts as acknowledged once WAIT confirms that a replica has
 * it.
 */
async function write(client: Redis, progress: Progress, isDone: () => boolean): Promise<void> {
  let last = performance.now();
  while (!isDone()) {
    const answers = await client.pipeline().incr('counter').wait(1, 1000).exec();
    if (answers?.[1][1] !== 1 && answers?.[1][1] !== 2) continue;
    progress.acknowledged++;
    progress.longestPause = Math.max(progress.longestPause, performance.now() - last);
    last = performance.now();
  }
}

async function show(group: ServerGroup): Promise<void> {
  const start = (options = {}): Promise<ServerProcess> =>
    group.start({ command: SKEIN, config: '', options, skeinOptions: { workers: 2 } });
  const master = await start();
  const replicaof = ['127.0.0.1', String(master.port)];
  const replicas = [await start({ replicaof }), await start({ replicaof })];
  console.log(`master on port ${master.port}, replicas on ${replicas.map(({ port }) => port).join(' and ')}`);
  const sentinels = await Sentinels.start(group, master.port, replicas.length);
  console.log(`Sentinels on ${sentinels.ports.join(', ')}: a master that is silent for a second is replaced`);

  const client = new Redis({
    sentinels: sentinels.ports.map((port) => ({ host: '127.0.0.1', port })),
    name: MASTER,
    maxRetriesPerRequest: null,
  });
  client.on('error', () => {});
  const progress: Progress = { acknowledged: 0, longestPause: 0 };
  let enough = Number.POSITIVE_INFINITY;
  const writing = write(client, progress, () => progress.acknowledged >= enough);
  await waitUntil('writes', () => progress.acknowledged >= WRITES_AFTER);
  await master.kill();
  console.log(`killed the master after ${progress.acknowledged} writes`);
  await waitUntil('another master', async () => (await sentinels.masterPort()) !== master.port, 30_000);
  console.log(`the new master is on port ${await sentinels.masterPort()}`);
  enough = progress.acknowledged + WRITES_AFTER;
  await writing;
  const counter = Number(await client.get('counter'));
  client.disconnect();
  console.log(`${progress.acknowledged} writes were acknowledged, the counter is ${counter}`);
  console.log(`the client waited ${(progress.longestPause / 1000).toFixed(1)} s at most`);
  if (counter < progress.acknowledged) throw new Error('acknowledged writes were lost');
}

if (!isInstalled(STOCK.program)) throw new Error('redis-server is not installed');
const group = new ServerGroup();
try {
  await show(group);
} finally {
  await group.removeAll();
}
