/** How much memory must be reserved before a text is stored (packing.ts). */
import { CLOSE_OBJECT, COLON, OPEN_OBJECT, QUOTE, skipString, type Text } from '../text/compact-text.ts';
import type { Documents } from './documents.ts';

/** A piece has a header, perhaps a reference, and an entry in each size of a growing directory. */
const BYTES_PER_PIECE = 128;
/** A node has a directory and a table, its last piece is short, and so are the pieces around its reference. */
const BYTES_PER_NODE = 256 + 3 * BYTES_PER_PIECE;
/** A name has a slot in each size of a growing table. */
const BYTES_PER_NAME = 56;
const LAST_TABLE_BYTES_PER_NAME = 14;
const LAST_DIRECTORY_BYTES_PER_PIECE = 18;
/** A piece is shorter than this, apart from one long name. */
const SHORT_BLOCK_BYTES = 32 * 1024;

/** Upper bounds of what will be allocated, as `Keyspace.reserve` takes them. */
export class MemoryNeed {
  bytes = 0;
  largestBytes = 0;

  add(bytes: number, largestBytes: number = bytes): void {
    this.bytes += bytes;
    this.largestBytes = Math.max(this.largestBytes, largestBytes);
  }

  /** Adds a text that fits into one piece. */
  addPiece(bytes: number): void {
    this.add(bytes + BYTES_PER_PIECE);
  }

  /**
   * Adds a text of any length. It reads a long one, because a bound for all texts of its length would be sixteen times
   * as much.
   */
  addText(docs: Documents, text: Text): void {
    const bytes = text.end - text.start;
    if (bytes <= docs.pieceBytes) return this.addPiece(bytes);
    const { nodes, names, longestName } = longValuesIn(text, docs.pieceBytes);
    const pieces = maxPieces(docs, bytes);
    const longest = Math.max(longestName, names * LAST_TABLE_BYTES_PER_NAME, pieces * LAST_DIRECTORY_BYTES_PER_PIECE);
    this.add(
      bytes + pieces * BYTES_PER_PIECE + nodes * BYTES_PER_NODE + names * BYTES_PER_NAME,
      longest + SHORT_BLOCK_BYTES,
    );
  }
}

/**
 * Returns the most pieces that one node gets for a text. Two neighbours together have at least half of `pieceBytes`.
 */
export function maxPieces(docs: Documents, bytes: number): number {
  return 4 * Math.ceil(bytes / docs.pieceBytes);
}

/** Counts the values that become nodes, and the members of those. */
function longValuesIn({ buf, start, end }: Text, pieceBytes: number) {
  const found = { nodes: 0, names: 0, longestName: 0 };
  /** This stack has the offset of each open array or object, and the names so far of the one around it. */
  const open: number[] = [];
  let names = 0;
  for (let at = start; at < end; ) {
    const from = at;
    const byte = buf[at];
    at = byte === QUOTE ? skipString(buf, at, end) : at + 1;
    if (byte === COLON) names++;
    else if ((byte | 32) === OPEN_OBJECT) {
      open.push(from, names);
      names = 0;
    } else if ((byte | 32) === CLOSE_OBJECT) {
      const own = names;
      names = open.pop()!;
      if (at - open.pop()! <= pieceBytes) continue;
      found.nodes++;
      found.names += own;
    } else if (at - from > pieceBytes) {
      if (at < end && buf[at] === COLON) found.longestName = Math.max(found.longestName, at - from);
      else found.nodes++;
    }
  }
  return found;
}
