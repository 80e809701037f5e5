/**
 * Transparent huge pages for the shared memory. They greatly reduce TLB misses in random reads over a large data set.
 */
import { readFileSync } from 'node:fs';

const MODE_FILE = '/sys/kernel/mm/transparent_hugepage/enabled';

/**
 * Returns true if the server should request huge pages: the kernel provides them only on request (mode `madvise`), and
 * SKEIN_HUGE_PAGES is not `no`.
 */
export function wantsHugePages(): boolean {
  if (process.env['SKEIN_HUGE_PAGES'] === 'no') return false;
  try {
    return readFileSync(MODE_FILE, 'latin1').includes('[madvise]');
  } catch {
    return false;
  }
}
