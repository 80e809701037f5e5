/**
 * Validates that a compact list from a file or client has the format of a stream node (stream-node.ts), and counts its
 * entries. It rejects only data that no server writes and that Skein could not read. It works on plain bytes, without
 * an arena.
 */
import { elementBytes } from '../encodings/compact-element.ts';
import { DELETED, SAME_FIELDS } from './stream-node.ts';

const LIST_HEADER_BYTES = 6;
const END = 0xff;
/**
 * The fixed part of the element count that ends each entry: the flags and the two id deltas. An entry with its own
 * field names (LONG_ENTRY) also stores their number.
 */
const SHORT_ENTRY = 3;
const LONG_ENTRY = 4;

/** Reads the elements in order. A read returns NaN if the element is not an integer or does not exist. */
class NodeWalk {
  p: number;
  private readonly buf: Buffer;

  constructor(buf: Buffer, start: number) {
    this.buf = buf;
    this.p = start + LIST_HEADER_BYTES;
  }

  atEnd(): boolean {
    return this.buf[this.p] === END;
  }

  /** Skips `elements` elements. Returns false if there are fewer. */
  skip(elements: number): boolean {
    for (; elements > 0; elements--) {
      if (this.atEnd()) return false;
      this.p += elementBytes(this.buf, this.p);
    }
    return true;
  }

  integer(): number {
    if (this.atEnd()) return Number.NaN;
    const { buf, p } = this;
    const first = buf[p];
    this.p += elementBytes(buf, p);
    if (first < 0x80) return first;
    if ((first & 0xe0) === 0xc0) return ((((first & 31) << 8) | buf[p + 1]) << 19) >> 19;
    if (first === 0xf1) return buf.readInt16LE(p + 1);
    if (first === 0xf2) return buf.readIntLE(p + 1, 3);
    if (first === 0xf3) return buf.readInt32LE(p + 1);
    return first === 0xf4 ? Number(buf.readBigInt64LE(p + 1)) : Number.NaN;
  }

  /** Reads a number of elements or entries. Returns NaN if it is invalid. */
  count(): number {
    const value = this.integer();
    return value >= 0 ? value : Number.NaN;
  }
}

/** Validates a stream node with `count`, which leaves the numbers of live and deleted entries in the fields. */
export class NodeEntries {
  live = 0;
  deleted = 0;

  /**
   * Counts the entries of the compact list at buf[start], which must be valid (`isValidCompactList`), without trusting
   * the counts in its master entry. Returns false if it is not a node, or has no entries. All entries may be deleted:
   * trimming by an id leaves such nodes.
   */
  count(buf: Buffer, start: number): boolean {
    this.live = this.deleted = 0;
    const walk = new NodeWalk(buf, start);
    if (Number.isNaN(walk.integer() + walk.integer())) return false;
    const masterFields = walk.count();
    if (!(masterFields >= 0) || !walk.skip(masterFields) || walk.integer() !== 0) return false;
    while (!walk.atEnd()) {
      // Deleting an entry changes its flags in place, so they must have the one-byte encoding that servers write.
      const flags = buf[walk.p];
      if (flags > (DELETED | SAME_FIELDS)) return false;
      if (Number.isNaN(walk.integer() + walk.integer() + walk.integer())) return false;
      const same = (flags & SAME_FIELDS) !== 0;
      const fields = same ? masterFields : walk.count();
      if (!(fields >= 0) || !walk.skip(same ? fields : 2 * fields)) return false;
      if (walk.integer() !== (same ? fields + SHORT_ENTRY : 2 * fields + LONG_ENTRY)) return false;
      if ((flags & DELETED) !== 0) this.deleted++;
      else this.live++;
    }
    return this.live + this.deleted > 0;
  }
}
