/** Huge pages for the shared memory. */
import { readFileSync } from 'node:fs';

const MODE_FILE = '/sys/kernel/mm/transparent_hugepage/enabled';

/** Returns true if the kernel gives huge pages to processes that request them (`madvise`), and false if it always or never does. */
export function hugePagesOnRequest(): boolean {
  try {
    return readFileSync(MODE_FILE, 'latin1').includes('[madvise]');
  } catch {
    return false;
  }
}
