/**
 * Huge pages for the shared memory. With them, random reads over a large data set miss the processor's cache of
 * addresses far less.
 */
import { readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { grantsAnyCommit } from './address-space.ts';

const MODE_FILE = '/sys/kernel/mm/transparent_hugepage/enabled';

/**
 * Returns true if the server should ask for huge pages: the kernel gives them only on request (`madvise`), and the user
 * has not said no.
 */
export function wantsHugePages(): boolean {
  if (process.env['SKEIN_HUGE_PAGES'] === 'no') return false;
  try {
    return readFileSync(MODE_FILE, 'latin1').includes('[madvise]');
  } catch {
    return false;
  }
}

/**
 * Returns true if the C library has to ask for them, which it does for all of its memory. With `node:ffi` the server
 * asks by itself, and only for the pages of its data. The C library commits all segments at the start, so the system
 * must allow that.
 */
export function needsHugePagesFromLibc(): boolean {
  return !isBuiltin('node:ffi') && wantsHugePages() && grantsAnyCommit();
}
