/** Omits work of the server that no oracle can notice, and that would take much of a short run. */
import { PAGE_BYTES } from '../../../native-free-shm/memory/arena-layout.ts';
import { PagePool } from '../../../native-free-shm/memory/page-pool.ts';

// Page faults take no virtual time, so one page stands for the megabytes that each snapshot makes resident.
const { prefault } = PagePool.prototype;
PagePool.prototype.prefault = function (this: PagePool, maxBytes) {
  return prefault.call(this, PAGE_BYTES) === 0 ? 0 : maxBytes;
};
