/**
 * Rolls back a script's changes to one arena (rule "scripts can be undone", rule "announce before changing"). There is
 * one object per thread and arena; everything runs under a single acquisition of the latch.
 *
 *   begin ──► allocations are recorded, modified blocks are copied, releases are deferred ──► keep, or undo
 *
 *   entries  by index:  handle | state: FRESH, OLD, HELD, LINE | offset and length of the block's copy
 *            | offset and length of the line's copy | slot
 *   slots    hash table with open addressing: handle → entry index + 1
 *   copies   the old contents, concatenated; long blocks are copied into separate buffers
 *
 * If only part of a larger block is modified (such as one bucket of a table), just the affected 64-byte lines are
 * copied. A line is recorded under the handle that a block starting at that address would have. No other block can have
 * this handle, because the enclosing block stays live throughout.
 *
 * The arena's own bookkeeping is never restored: `undo` copies the old contents back and releases the new blocks, and
 * `keep` performs the deferred releases. No object is allocated per block, because most scripts modify a few small
 * blocks and the overhead must stay low.
 *
 * Invariant 1: between begin and keep or undo, no block that existed at begin is freed, so old handles stay valid.
 * Invariant 2: once a block is FRESH or OLD, none of its lines is copied. So a line copy always has the oldest
 *              contents, and is restored last.
 * Invariant 3: the sink of an active snapshot sees the same changes as without an undo log, except that it sees
 *              releases at keep.
 */
import type { Arena } from '../memory/arena.ts';
import { byteIndex, type Handle, type HandleArray, segmentOf, wordIndex } from '../memory/handle.ts';
import type { CaptureSink } from './capture.ts';

const FRESH = 1;
const OLD = 2;
const HELD = 4;
const LINE = 8;
const FIRST_ENTRIES = 64;
const FIRST_COPIES = 4096;
const LINE_BYTES = 64;
/** The size of one entry, summed over all parallel arrays. */
const ENTRY_BYTES = 41;
/** Blocks up to this size are copied whole, even if only a part changes. */
const SHORT_BYTES = 256;
const LONG_BYTES = 64 * 1024;
/** Arrays that have grown beyond these sizes are discarded instead of being reused for the next script. */
const KEPT_ENTRIES = 1 << 14;
const KEPT_COPIES = 1 << 20;

/**
 * Records the changes to an arena from `begin` on, so that `undo` can revert them. The latch must be held until `keep`
 * or `undo`.
 */
export class UndoLog implements CaptureSink {
  private readonly arena: Arena;
  private sinkBefore: CaptureSink | null = null;
  private snapshot: CaptureSink | null = null;
  private anchor: Handle = 0;
  private count = 0;
  private handles!: HandleArray;
  private states!: Uint8Array;
  private offsets!: Float64Array;
  private lengths!: Int32Array;
  private lineOffsets!: Float64Array;
  private lineLengths!: Int32Array;
  private slotOf!: Int32Array;
  private slots!: Int32Array;
  private copies!: Buffer;
  private copyWords!: Int32Array;
  private copied = 0;
  private longCopiedBytes = 0;
  private readonly longCopies = new Map<Handle, Buffer>();

  constructor(arena: Arena) {
    this.arena = arena;
    this.ensureCapacity(FIRST_ENTRIES);
    this.makeCopies(FIRST_COPIES);
  }

  /** The bytes of thread-private memory used by the entries and copies since `begin`. */
  get bytes(): number {
    return this.count * ENTRY_BYTES + this.copied + this.longCopiedBytes;
  }

  /** Starts recording, so that changes from now on can be undone. */
  begin(): void {
    const { arena } = this;
    this.anchor = arena.anchor;
    this.sinkBefore = arena.captureSink;
    this.snapshot = arena.capturing() ? arena.captureSink : null;
    arena.captureSink = this;
    arena.beginCapture();
  }

  private end(): void {
    this.arena.endCapture();
    this.arena.captureSink = this.sinkBefore;
  }

  /** Makes the changes permanent. */
  keep(): void {
    this.end();
    this.releaseAll(HELD);
    this.reset();
  }

  /** Restores all blocks as they were at `begin`. */
  undo(): void {
    this.end();
    const { count, states } = this;
    for (let entry = 0; entry < count; entry++) if ((states[entry] & OLD) !== 0) this.restore(entry);
    for (let entry = 0; entry < count; entry++) {
      if ((states[entry] & LINE) !== 0) this.putBack(entry, this.lineOffsets[entry], this.lineLengths[entry]);
    }
    this.arena.anchor = this.anchor;
    this.releaseAll(FRESH);
    this.reset();
  }

  private restore(entry: number): void {
    const handle = this.handles[entry];
    const long = this.longCopies.get(handle);
    if (long !== undefined) long.copy(this.arena.buf[segmentOf(handle)], byteIndex(handle));
    else this.putBack(entry, this.offsets[entry], this.lengths[entry]);
  }

  private putBack(entry: number, offset: number, bytes: number): void {
    const handle = this.handles[entry];
    this.copies.copy(this.arena.buf[segmentOf(handle)], byteIndex(handle), offset, offset + bytes);
  }

  /**
   * Releases all blocks whose entry has the `state` flag, with accounting disabled: either the releases were already
   * credited, or the caller restores the accounts.
   */
  private releaseAll(state: number): void {
    const { accounts } = this.arena;
    this.arena.accounts = null;
    for (let entry = 0; entry < this.count; entry++) {
      if ((this.states[entry] & state) !== 0) this.arena.release(this.handles[entry]);
    }
    this.arena.accounts = accounts;
  }

  private reset(): void {
    const { slots, slotOf } = this;
    for (let entry = 0; entry < this.count; entry++) slots[slotOf[entry]] = 0;
    this.count = this.copied = this.longCopiedBytes = 0;
    this.snapshot = null;
    if (this.longCopies.size > 0) this.longCopies.clear();
    if (this.copies.length > KEPT_COPIES) this.makeCopies(FIRST_COPIES);
    if (this.handles.length > KEPT_ENTRIES) this.ensureCapacity(FIRST_ENTRIES);
  }

  // ---- entries

  /** Resizes the parallel arrays to the given number of entries, preserving the existing entries. */
  private ensureCapacity(entries: number): void {
    const { count, handles, states, offsets, lengths, lineOffsets, lineLengths } = this;
    this.handles = new Int32Array(entries) as HandleArray;
    this.states = new Uint8Array(entries);
    this.offsets = new Float64Array(entries);
    this.lengths = new Int32Array(entries);
    this.lineOffsets = new Float64Array(entries);
    this.lineLengths = new Int32Array(entries);
    this.slotOf = new Int32Array(entries);
    this.slots = new Int32Array(entries * 2);
    for (let entry = 0; entry < count; entry++) {
      this.handles[entry] = handles[entry];
      this.states[entry] = states[entry];
      this.offsets[entry] = offsets[entry];
      this.lengths[entry] = lengths[entry];
      this.lineOffsets[entry] = lineOffsets[entry];
      this.lineLengths[entry] = lineLengths[entry];
      this.slots[(this.slotOf[entry] = this.slotFor(handles[entry]))] = entry + 1;
    }
  }

  /** Returns the slot of the handle, or the empty slot where it belongs. */
  private slotFor(handle: Handle): number {
    const { slots, handles } = this;
    const mask = slots.length - 1;
    let slot = Math.imul(handle ^ (handle >>> 15), 0x9e3779b1) >>> 8;
    for (slot &= mask; slots[slot] !== 0; slot = (slot + 1) & mask) if (handles[slots[slot] - 1] === handle) break;
    return slot;
  }

  private stateOf(handle: Handle): number {
    const slot = this.slotFor(handle);
    return this.slots[slot] === 0 ? 0 : this.states[this.slots[slot] - 1];
  }

  /** Returns the index of the handle's entry, creating an entry with state 0 if there is none. */
  private entryOf(handle: Handle): number {
    let slot = this.slotFor(handle);
    if (this.slots[slot] !== 0) return this.slots[slot] - 1;
    if (this.count === this.handles.length) {
      this.ensureCapacity(this.count * 2);
      slot = this.slotFor(handle);
    }
    const entry = this.count++;
    this.handles[entry] = handle;
    this.states[entry] = 0;
    this.slotOf[entry] = slot;
    this.slots[slot] = entry + 1;
    return entry;
  }

  // ---- copies

  private makeCopies(bytes: number): void {
    this.copies = Buffer.allocUnsafeSlow(Math.ceil(bytes / 4) * 4);
    this.copyWords = new Int32Array(this.copies.buffer);
  }

  /** Appends the first `bytes` bytes (a multiple of 16) at `handle` to `copies`, and returns their offset there. */
  private copy(buf: Buffer, handle: Handle, bytes: number): number {
    const offset = this.copied;
    if (offset + bytes > this.copies.length) {
      const before = this.copies;
      this.makeCopies(Math.max(before.length * 2, offset + bytes));
      before.copy(this.copies, 0, 0, offset);
    }
    this.copied = offset + bytes;
    if (bytes > SHORT_BYTES) {
      const start = byteIndex(handle);
      buf.copy(this.copies, offset, start, start + bytes);
      return offset;
    }
    // Buffer.copy creates views, which cost more than copying a few words.
    const { copyWords } = this;
    const words = this.arena.i32[segmentOf(handle)];
    const from = wordIndex(handle);
    const to = offset >>> 2;
    for (let i = (bytes >>> 2) - 1; i >= 0; i--) copyWords[to + i] = words[from + i];
    return offset;
  }

  private copyLine(handle: Handle, buf: Buffer, bytes: number): void {
    const entry = this.entryOf(handle);
    if ((this.states[entry] & LINE) !== 0) return;
    this.lineOffsets[entry] = this.copy(buf, handle, bytes);
    this.lineLengths[entry] = bytes;
    this.states[entry] |= LINE;
  }

  // ---- CaptureSink

  allocated(handle: Handle): void {
    // Call entryOf in a separate statement, because it may reallocate `states`.
    const entry = this.entryOf(handle);
    this.states[entry] |= FRESH;
    this.snapshot?.allocated(handle);
  }

  changing(handle: Handle, buf: Buffer, start: number, bytes: number): void {
    const entry = this.entryOf(handle);
    if ((this.states[entry] & (FRESH | OLD)) === 0) {
      this.states[entry] |= OLD;
      if (bytes > LONG_BYTES) {
        this.longCopies.set(handle, Buffer.from(buf.subarray(start, start + bytes)));
        this.longCopiedBytes += bytes;
      } else {
        this.offsets[entry] = this.copy(buf, handle, bytes);
        this.lengths[entry] = bytes;
      }
    }
    this.snapshot?.changing(handle, buf, start, bytes);
  }

  changingPart(handle: Handle, buf: Buffer, start: number, bytes: number, offset: number, partBytes: number): void {
    if (bytes <= SHORT_BYTES) return this.changing(handle, buf, start, bytes);
    if ((this.stateOf(handle) & (FRESH | OLD)) === 0) {
      for (let line = offset & -LINE_BYTES; line < offset + partBytes; line += LINE_BYTES) {
        this.copyLine((handle + (line >>> 4)) as Handle, buf, Math.min(LINE_BYTES, bytes - line));
      }
    }
    this.snapshot?.changingPart(handle, buf, start, bytes, offset, partBytes);
  }

  releasing(handle: Handle, buf: Buffer, start: number, bytes: number): boolean {
    const entry = this.entryOf(handle);
    const state = this.states[entry];
    if ((state & FRESH) !== 0) {
      this.states[entry] = state & ~FRESH;
      return this.snapshot?.releasing(handle, buf, start, bytes) ?? false;
    }
    if ((state & HELD) !== 0) throw new Error(`undo log: block ${handle} is released twice`);
    this.states[entry] = state | HELD;
    return true;
  }
}
