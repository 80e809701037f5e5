import { PAGE_BYTES } from '../../../native-free-shm/memory/arena-layout.ts';
import { createPoolMemory, PagePool, type PoolMemory } from '../../../native-free-shm/memory/page-pool.ts';
import { refuseGrowth } from '../../support/shared-buffers.ts';

/**
 * Returns a pool whose pages are contiguous, like those in one long segment of a large pool. `bytes` must be a power of
 * two.
 */
export function poolOfOneSegment(bytes: number): PoolMemory {
  const memory = createPoolMemory(2 * bytes);
  PagePool.of(memory).hasCapacityForLogs(1, bytes / PAGE_BYTES);
  refuseGrowth(memory);
  return memory;
}
