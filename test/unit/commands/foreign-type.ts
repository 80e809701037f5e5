/** Makes an existing key look like one of another type, for the type checks of commands. */

import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../native-free-shm/memory/arena-layout.ts';
import { TYPE_LIST, TYPE_SHIFT, WORD_META } from '../../../src/storage/keyspace/entry.ts';
import type { InProcess } from './in-process.ts';

/** Marks the string `key` (database 0) as a list. Its value must not be accessed afterwards. */
export function makeForeign(server: InProcess, key: string): void {
  for (const ks of server.access.spaces) {
    ks.forEach(0, (h) => {
      ks.key(h);
      if (ks.kBuf.toString('latin1', ks.kStart, ks.kEnd) !== key) return;
      ks.arena.i32[h >>> SEGMENT_SHIFT][((h & OFFSET_MASK) << 2) + WORD_META] |= TYPE_LIST << TYPE_SHIFT;
    });
  }
}
