/** Makes an existing key look like one of another type, for the type checks of commands. */

import { segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import { TYPE_LIST, TYPE_SHIFT, WORD_META } from '../../../src/storage/keyspace/entry.ts';
import type { InProcess } from './in-process.ts';

/** Marks the string `key` (database 0) as a list. Its value must not be accessed afterwards. */
export function makeForeign(server: InProcess, key: string): void {
  for (const ks of server.access.spaces) {
    ks.forEach(0, (h) => {
      ks.key(h);
      if (ks.kBuf.toString('latin1', ks.kStart, ks.kEnd) !== key) return;
      ks.arena.i32[segmentOf(h)][wordIndex(h) + WORD_META] |= TYPE_LIST << TYPE_SHIFT;
    });
  }
}
