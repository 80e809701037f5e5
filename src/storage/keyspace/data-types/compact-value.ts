/** The small encoding that hashes and sorted sets share: one compact list, which is a listpack. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';

/** The number of that encoding in both types. */
export const COMPACT = 0;

/** Writes the compact list `handle` byte for byte as one RDB string. */
export function writeCompactList(blocks: BlockView, out: RdbWriter, handle: Handle): void {
  blocks.open(handle);
  const start = blocks.byte;
  out.string(blocks.buf, start, start + blocks.view.getUint32(start, true));
}
