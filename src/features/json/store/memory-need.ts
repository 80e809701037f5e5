/** Computes how much memory must be reserved before packing.ts stores a text. */
import { CLOSE_BRACE, COLON, OPEN_BRACE, QUOTE } from '../../../resp/ascii.ts';
import { skipString, type Text } from '../text/compact-text.ts';
import type { Documents } from './documents.ts';

/**
 * The overhead per chunk: its header, possibly a reference, and a directory entry in each reallocation of a growing
 * directory.
 */
const BYTES_PER_CHUNK = 128;
/**
 * The overhead per node: its directory and name table, its partly filled last chunk, and the partly filled chunks
 * around its reference.
 */
const BYTES_PER_NODE = 256 + 3 * BYTES_PER_CHUNK;
/** The overhead per member name: one slot in each reallocation of a growing name table. */
const BYTES_PER_NAME = 56;
const LAST_TABLE_BYTES_PER_NAME = 14;
const LAST_DIRECTORY_BYTES_PER_CHUNK = 18;
/** An upper bound on the size of a chunk, not counting a single long member name. */
const SHORT_BLOCK_BYTES = 32 * 1024;

/** Upper bounds on the total allocation and on the largest single allocation, as passed to `Keyspace.reserve`. */
export class MemoryNeed {
  bytes = 0;
  largestBytes = 0;

  add(bytes: number, largestBytes: number = bytes): void {
    this.bytes += bytes;
    this.largestBytes = Math.max(this.largestBytes, largestBytes);
  }

  /** Accounts for a text of `bytes` bytes that fits in one chunk. */
  addChunk(bytes: number): void {
    this.add(bytes + BYTES_PER_CHUNK);
  }

  /**
   * Accounts for a text of any length. A long text is scanned, because a worst-case bound based on its length alone
   * would be sixteen times as large.
   */
  addText(docs: Documents, text: Text): void {
    const bytes = text.end - text.start;
    if (bytes <= docs.chunkBytes) return this.addChunk(bytes);
    const { nodes, names, longestName } = longValuesIn(text, docs.chunkBytes);
    const chunks = maxChunks(docs, bytes);
    const longest = Math.max(longestName, names * LAST_TABLE_BYTES_PER_NAME, chunks * LAST_DIRECTORY_BYTES_PER_CHUNK);
    this.add(
      bytes + chunks * BYTES_PER_CHUNK + nodes * BYTES_PER_NODE + names * BYTES_PER_NAME,
      longest + SHORT_BLOCK_BYTES,
    );
  }
}

/**
 * Returns an upper bound on the number of chunks that one node needs for a text of `bytes` bytes. Any two adjacent
 * chunks together contain at least half the maximum chunk size.
 */
export function maxChunks(docs: Documents, bytes: number): number {
  return 4 * Math.ceil(bytes / docs.chunkBytes);
}

/**
 * Counts the values that are long enough to become nodes and the members of those nodes, and finds the longest
 * oversized name.
 */
function longValuesIn({ buf, start, end }: Text, chunkBytes: number) {
  const found = { nodes: 0, names: 0, longestName: 0 };
  /**
   * A stack with two items per open array or object: its start offset, and the number of names seen so far in its
   * parent.
   */
  const open: number[] = [];
  let names = 0;
  for (let at = start; at < end;) {
    const from = at;
    const byte = buf[at];
    at = byte === QUOTE ? skipString(buf, at, end) : at + 1;
    if (byte === COLON) names++;
    else if ((byte | 32) === OPEN_BRACE) {
      open.push(from, names);
      names = 0;
    } else if ((byte | 32) === CLOSE_BRACE) {
      const own = names;
      names = open.pop()!;
      if (at - open.pop()! <= chunkBytes) continue;
      found.nodes++;
      found.names += own;
    } else if (at - from > chunkBytes) {
      if (at < end && buf[at] === COLON) found.longestName = Math.max(found.longestName, at - from);
      else found.nodes++;
    }
  }
  return found;
}
