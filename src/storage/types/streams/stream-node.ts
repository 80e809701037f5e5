/**
 * The nodes of a stream: each has up to some hundred successive entries in one block. They are a compact list in
 * exactly the format of Redis, so that RDB files contain it unchanged.
 *
 *   block:   | first id, 4 words | compact list |
 *   list:    | count | deleted | F | F field names | 0 |  then entries                              "master entry"
 *   entry:   | flags | ms - first ms | seq - first seq | values |  elements before this  |          with SAME_FIELDS
 *            | flags | ms - first ms | seq - first seq | n | name value name value … |  elements before this  |
 *
 * A node is the handle of its block. Methods that add an entry return the node. If that is another one, the old one is
 * unchanged, and the caller releases it.
 *
 * Invariant 1: the list has `count` + `deleted` entries, at least one; a deleted one has the flag DELETED and keeps its
 *              bytes. `count` may be 0, as in Redis: XDEL removes a node with its last entry, XTRIM MINID may leave it.
 * Invariant 2: differences of ids are two's complement of 64 bits; ids ascend.
 * Invariant 3: at least SLACK_BYTES are free after the list, so that the counts can grow even if no memory is left.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { elementBytes, isShortText, writeShortText } from '../encodings/compact-element.ts';
import { CompactList } from '../encodings/compact-list.ts';
import { ElementReader } from '../encodings/element-reader.ts';
import type { StreamId } from './stream-id.ts';

export const NODE_LEAD_BYTES = 16;
const LIST_HEADER_BYTES = 6;
const END = 0xff;
const UNKNOWN_COUNT = 65535;
const SLACK_BYTES = 8;
/**
 * `shrinkFull` leaves a node in its block if the unused space is at most a sixteenth (2^-SETTLED_SHIFT) of the needed
 * size.
 */
const SETTLED_SHIFT = 4;
/** The maximum bytes that an element needs besides its data. */
const ELEMENT_EXTRA_BYTES = 10;
/** The maximum number of elements of an entry and a master entry together, besides names and values. */
const FIXED_ELEMENTS = 10;
/** An id is stored as two differences: milliseconds and sequence number. */
const ID_ELEMENTS = 2;
/** Counts below this need one byte in the list, even after adding one. */
const SMALL_COUNT = 127;

export const DELETED = 1;
export const SAME_FIELDS = 2;

/**
 * The command arguments that contain the fields of a new entry. Argument i is buf[starts[i], ends[i]); names and values
 * alternate, starting at the index that is passed as `first`.
 */
export interface EntrySource {
  readonly buf: Buffer;
  readonly starts: Int32Array;
  readonly ends: Int32Array;
}

/** Operates on any stream node of one arena. Its registers describe the most recently opened node. */
export class StreamNodes extends CompactList {
  /**
   * The element reader of the open node; `openEntries` positions it at the first entry. The node's master entry stores
   * `masterFields` field names, starting at `namesAt`.
   */
  readonly reader: ElementReader;
  live = 0;
  deleted = 0;
  masterFields = 0;
  namesAt = 0;

  constructor(arena: Arena) {
    super(arena, NODE_LEAD_BYTES);
    this.reader = new ElementReader(arena);
  }

  /**
   * Returns an upper bound on the bytes that an entry adds to a list, including a master entry. `bytes` is the total
   * length of its `pairs` names and values.
   */
  static entryBytes(pairs: number, bytes: number): number {
    return bytes + (pairs * 2 + FIXED_ELEMENTS) * ELEMENT_EXTRA_BYTES;
  }

  firstId(node: Handle, id: StreamId): void {
    id.load(this.arena.i32[segmentOf(node)], wordIndex(node));
  }

  /**
   * Creates a node with one entry. `bytes` is the total length of the entry's names and values, and `expectedBytes` is
   * the expected final size of the list, which is preallocated.
   */
  begin(id: StreamId, from: EntrySource, first: number, pairs: number, bytes: number, expectedBytes: number): Handle {
    const capacity = Math.max(expectedBytes, LIST_HEADER_BYTES + 1 + StreamNodes.entryBytes(pairs, bytes));
    const node = this.create(capacity + SLACK_BYTES);
    id.store(this.arena.i32[segmentOf(node)], wordIndex(node));
    this.writeOffset = LIST_HEADER_BYTES;
    this.putInteger(node, 1);
    this.putInteger(node, 0);
    this.putInteger(node, pairs);
    for (let i = 0; i < pairs; i++) this.put(node, from, first + 2 * i);
    this.putInteger(node, 0);
    this.putInteger(node, SAME_FIELDS);
    this.putInteger(node, 0);
    this.putInteger(node, 0);
    for (let i = 0; i < pairs; i++) this.put(node, from, first + 2 * i + 1);
    this.putInteger(node, pairs + 3);
    this.finish(node, pairs * 2 + 8);
    return node;
  }

  /**
   * Appends an entry to a node whose master entry is open, and returns the node. `bytes` is the total length of the
   * entry's names and values. If the node is reallocated, its capacity is limited to `maxCapacityBytes`, unless the
   * list needs more.
   */
  add(
    node: Handle,
    id: StreamId,
    from: EntrySource,
    first: number,
    pairs: number,
    bytes: number,
    maxCapacityBytes: number,
  ): Handle {
    const same = this.hasFields(node, from, first, pairs);
    node = this.widened(node, StreamNodes.entryBytes(pairs, bytes), maxCapacityBytes);
    this.changeCounts(node, 1, 0);
    this.writeOffset = this.bytes(node) - 1;
    this.putInteger(node, same ? SAME_FIELDS : 0);
    const words = this.arena.i32[segmentOf(node)];
    const at = wordIndex(node);
    this.putDifference(node, id.msHigh, id.msLow, words[at] >>> 0, words[at + 1] >>> 0);
    this.putDifference(node, id.seqHigh, id.seqLow, words[at + 2] >>> 0, words[at + 3] >>> 0);
    if (same) {
      for (let i = 0; i < pairs; i++) this.put(node, from, first + 2 * i + 1);
    } else {
      this.putInteger(node, pairs);
      for (let i = 0; i < 2 * pairs; i++) this.put(node, from, first + i);
    }
    const before = same ? pairs + 3 : 2 * pairs + 4;
    this.putInteger(node, before);
    this.finish(node, before + 1);
    return node;
  }

  /** Returns true if the master entry has exactly these names, in this order. */
  private hasFields(node: Handle, from: EntrySource, first: number, pairs: number): boolean {
    if (this.masterFields !== pairs) return false;
    const base = this.base(node);
    let at = this.namesAt - base;
    for (let i = 0; i < pairs; i++) {
      if (!this.equals(node, at, from.buf, from.starts[first + 2 * i], from.ends[first + 2 * i])) return false;
      at += this.sizeAt(node, at);
    }
    return true;
  }

  /**
   * Ensures space for `bytes` more bytes in the list. Returns either the same node, after calling willChange, or a copy
   * in a larger block.
   */
  private widened(node: Handle, bytes: number, maxCapacityBytes: number): Handle {
    const arena = this.arena;
    const total = this.bytes(node);
    const need = NODE_LEAD_BYTES + total + bytes + SLACK_BYTES;
    if (need <= arena.blockBytes(node)) {
      arena.willChange(node);
      return node;
    }
    return this.moved(node, total, Math.max(need, Math.min(need * 2, NODE_LEAD_BYTES + maxCapacityBytes)));
  }

  private moved(node: Handle, total: number, blockBytes: number): Handle {
    const arena = this.arena;
    const next = arena.allocate(blockBytes);
    const start = byteIndex(node);
    const to = byteIndex(next);
    arena.buf[segmentOf(node)].copy(arena.buf[segmentOf(next)], to, start, start + NODE_LEAD_BYTES + total);
    return next;
  }

  /**
   * Copies a full node to a smaller block if its block is much too large and memory is available. Returns the copy, or
   * the same node; after a copy the caller releases the old block.
   */
  shrinkFull(node: Handle): Handle {
    const total = this.bytes(node);
    const need = NODE_LEAD_BYTES + total + SLACK_BYTES;
    if (this.arena.blockBytes(node) - need <= need >> SETTLED_SHIFT || !this.arena.reserve(need)) return node;
    return this.moved(node, total, need);
  }

  /**
   * Creates a node with the first id `id` from the bytes of a list in a file or payload. The caller has checked the
   * list and counted its entries (stream-node-check.ts).
   */
  adopt(id: StreamId, bytes: Buffer, start: number, end: number, live: number, deleted: number): Handle {
    const node = this.create(end - start + SLACK_BYTES);
    bytes.copy(this.arena.buf[segmentOf(node)], this.base(node), start, end);
    id.store(this.arena.i32[segmentOf(node)], wordIndex(node));
    this.openMaster(node);
    this.setCounts(node, live, deleted);
    return node;
  }

  // ---- counts

  /**
   * Reads the master entry into `live`, `deleted`, `masterFields` and `namesAt`. Moves the reader to the first name.
   */
  openMaster(node: Handle): void {
    const reader = this.reader;
    reader.open(segmentOf(node), this.base(node) + LIST_HEADER_BYTES);
    this.live = reader.nextInteger();
    this.deleted = reader.nextInteger();
    this.masterFields = reader.nextInteger();
    this.namesAt = reader.p;
  }

  /** Works like `openMaster`, but moves the reader to the first entry. */
  openEntries(node: Handle): void {
    this.openMaster(node);
    this.reader.skip(this.masterFields + 1);
  }

  /** Moves the reader from the start of an entry to the first entry that is not deleted, or to the end of the node. */
  skipDeleted(): void {
    const { reader } = this;
    while (!reader.atEnd()) {
      const flagsAt = reader.p;
      const flags = reader.nextInteger();
      if ((flags & DELETED) === 0) {
        reader.p = flagsAt;
        return;
      }
      reader.skip(ID_ELEMENTS);
      this.skipFields(flags);
    }
  }

  /** Moves the reader from the end of an entry's id to the next entry. */
  skipFields(flags: number): void {
    const { reader } = this;
    reader.skip((flags & SAME_FIELDS) !== 0 ? this.masterFields + 1 : 2 * reader.nextInteger() + 1);
  }

  /** Adds to the counts of the node. The caller has called willChange. */
  changeCounts(node: Handle, count: number, deleted: number): void {
    const u8 = this.arena.u8[segmentOf(node)];
    const at = this.base(node) + LIST_HEADER_BYTES;
    if (
      u8[at] < SMALL_COUNT &&
      u8[at + 2] < SMALL_COUNT &&
      u8[at] + count >= 0 &&
      u8[at + 2] + deleted <= SMALL_COUNT
    ) {
      u8[at] += count;
      u8[at + 2] += deleted;
      return;
    }
    this.openMaster(node);
    this.setCounts(node, this.live + count, this.deleted + deleted);
  }

  /** Writes both counts of a node whose master entry is open. The caller has called willChange. */
  private setCounts(node: Handle, live: number, deleted: number): void {
    const deletedAt =
      LIST_HEADER_BYTES + elementBytes(this.arena.u8[segmentOf(node)], this.base(node) + LIST_HEADER_BYTES);
    // Write `deleted` first, because writing the first count can move it. Neither needs another block (invariant 3).
    if (deleted !== this.deleted) this.replaceInteger(node, deletedAt, deleted);
    if (live !== this.live) this.replaceInteger(node, LIST_HEADER_BYTES, live);
  }

  // ---- writing; the block has space, and willChange was called

  private putInteger(node: Handle, value: number): void {
    if (value >= 0 && value < 128) {
      // Write both bytes at once: the value, then the length of its element.
      this.arena.view[segmentOf(node)].setUint16(this.base(node) + this.writeOffset, value | 0x100, true);
      this.writeOffset += 2;
      return;
    }
    const size = this.measureInteger(value);
    this.writeElement(node, this.vBuf, 0, 0);
    this.writeOffset += size;
  }

  private put(node: Handle, from: EntrySource, argument: number): void {
    const start = from.starts[argument];
    const end = from.ends[argument];
    if (isShortText(from.buf, start, end)) {
      this.writeOffset += writeShortText(
        this.arena.view[segmentOf(node)],
        this.base(node) + this.writeOffset,
        from.buf,
        start,
        end,
      );
      return;
    }
    const size = this.measure(from.buf, start, end);
    this.writeElement(node, from.buf, start, end);
    this.writeOffset += size;
  }

  /** Appends the 64-bit difference (high, low) - (baseHigh, baseLow). */
  private putDifference(node: Handle, high: number, low: number, baseHigh: number, baseLow: number): void {
    if (high === baseHigh) {
      this.putInteger(node, low - baseLow);
      return;
    }
    const difference = (BigInt(high) << 32n) + BigInt(low) - (BigInt(baseHigh) << 32n) - BigInt(baseLow);
    const text = Buffer.from(BigInt.asIntN(64, difference).toString(), 'latin1');
    const size = this.measure(text, 0, text.length);
    this.writeElement(node, text, 0, text.length);
    this.writeOffset += size;
  }

  /** Ends the list at `writeOffset`, and adds `elements` to its number of elements. */
  private finish(node: Handle, elements: number): void {
    const view = this.arena.view[segmentOf(node)];
    const base = this.base(node);
    view.setUint8(base + this.writeOffset, END);
    view.setUint32(base, this.writeOffset + 1, true);
    const count = view.getUint16(base + 4, true);
    if (count !== UNKNOWN_COUNT) view.setUint16(base + 4, Math.min(count + elements, UNKNOWN_COUNT), true);
  }
}
