/**
 * A thread of the page pool stress test. The threads grow and shrink their arenas in a pool that is too small for all
 * of them, and concurrently prefault and purge the pool.
 */
import { workerData } from 'node:worker_threads';
import { seeded } from '../entry-fixture.ts';
import { PoolUser, zeroPages } from '../pool-user.ts';

const random = seeded(workerData.seed);
const user = new PoolUser(workerData.pool, random);
for (let step = 0; step < workerData.steps; step++) {
  if (!user.grow()) user.shrink(100);
  user.shrink(random() % 6);
  if (step % 8 === 0) user.arena.pool.purge(100_000, zeroPages);
  if (step % 32 === 0) user.arena.pool.prefault(200_000);
}
user.finish();
