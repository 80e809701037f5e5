/** Omits work of the server that no oracle can notice, and that would take much of a short run. */
import { PAGE_BYTES } from '../../../native-free-shm/memory/arena-layout.ts';
import { PagePool } from '../../../native-free-shm/memory/page-pool.ts';
import { Crc64 } from '../../../src/storage/types/encodings/crc64.ts';

// Page faults take no virtual time, so one page stands for the megabytes that each snapshot makes resident.
const { prefault } = PagePool.prototype;
PagePool.prototype.prefault = function (this: PagePool, maxBytes) {
  return prefault.call(this, PAGE_BYTES) === 0 ? 0 : maxBytes;
};

let omitsChecksum = false;

/** Runs an oracle's serialization of a value. Its payload gets the checksum 0, which stands for none. */
export function withoutChecksum<T>(serialize: () => T): T {
  omitsChecksum = true;
  try {
    return serialize();
  } finally {
    omitsChecksum = false;
  }
}

const { update } = Crc64.prototype;
Crc64.prototype.update = function (this: Crc64, bytes, start, end) {
  if (!omitsChecksum) update.call(this, bytes, start, end);
};
