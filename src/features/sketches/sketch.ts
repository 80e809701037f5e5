/**
 * The storage that all four kinds of sketches share: a few numeric fields, a byte array that is split into pages, and
 * optionally some strings.
 *
 *   root        the words listed in ROOT, then 8-byte fields whose meaning depends on the type
 *   directory   one slot per page, then one per string; a slot holds a handle, or 0 for an absent string
 *   page        PAGE_BYTES of the byte array; the last page may be shorter
 *   string      its length (4 bytes), then its bytes
 *
 * All pages are allocated at once. Redis's formats contain the whole array, so memory usage then predicts the cost of
 * saving or copying a sketch.
 */
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, type HandleField, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import { type BlockView, LiveView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { ValueKind } from '../../storage/types/value-kind.ts';

const PAGE_SHIFT = 14;
/** Pages are small because, during a snapshot, the first write to a block copies the whole block. */
export const PAGE_BYTES = 1 << PAGE_SHIFT;
const IN_PAGE = PAGE_BYTES - 1;
/** The maximum length of the byte array. */
export const MAX_SKETCH_BYTES = 512 * 2 ** 20;

/** Word indexes in the root block. `bytes` is the length of the byte array, and `slots` that of the directory. */
const ROOT = { directory: 0 as HandleField, bytes: 1, slots: 2 } as const;
const FIELDS_AT = 24;
const ROOT_BYTES = FIELDS_AT + 7 * 8;
/** The field before those of the type: the total size of the pages and strings. */
const CONTENT_BYTES = -1;
const LENGTH_BYTES = 4;

function pageCount(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES);
}

/** Returns the size of the root and the directory of a sketch with `bytes` bytes and `strings` strings. */
export function frameBytes(bytes: number, strings = 0): number {
  return ROOT_BYTES + 4 * (pageCount(bytes) + strings);
}

/** Read access to a sketch, live or in a snapshot. A returned Buffer is valid until the latch is released. */
export class SketchView {
  readonly root: Handle;
  protected readonly blocks: BlockView;

  constructor(blocks: BlockView, root: Handle) {
    this.blocks = blocks;
    this.root = root;
  }

  get bytes(): number {
    return this.blocks.word(this.root, ROOT.bytes);
  }

  get pages(): number {
    return pageCount(this.bytes);
  }

  get(field: number): number {
    this.blocks.open(this.root);
    return this.blocks.view.getFloat64(this.blocks.byte + FIELDS_AT + 8 * field, true);
  }

  protected slot(index: number): Handle {
    return this.blocks.word(this.blocks.word(this.root, ROOT.directory), index) as Handle;
  }

  /** Returns the bytes from `start` up to `end` or the end of that page, whichever comes first. */
  part(start: number, end: number = this.bytes): Buffer {
    const { blocks } = this;
    blocks.open(this.slot(start >> PAGE_SHIFT));
    const at = blocks.byte + (start & IN_PAGE);
    return blocks.buf.subarray(at, Math.min(at + end - start, blocks.byte + PAGE_BYTES));
  }

  /** Returns a copy of the bytes [start, end) that is aligned for any typed array. */
  copy(start: number, end: number): Buffer {
    const bytes = end - start;
    const copy = bytes <= PAGE_BYTES ? Buffer.allocUnsafeSlow(bytes) : newBuffer(bytes);
    for (let at = start; at < end;) at += this.part(at, end).copy(copy, at - start);
    return copy;
  }

  string(index: number): Buffer | null {
    const { blocks } = this;
    const block = this.slot(this.pages + index);
    if (block === 0) return null;
    const length = blocks.word(block, 0);
    return blocks.buf.subarray(blocks.byte + LENGTH_BYTES, blocks.byte + LENGTH_BYTES + length);
  }
}

/** A live sketch. The caller must hold the shard's latch, and reserve memory before anything that allocates. */
export class Sketch extends SketchView {
  private readonly arena: Arena;

  constructor(arena: Arena, root: Handle) {
    super(new LiveView(arena), root);
    this.arena = arena;
  }

  /** Allocates the root and the directory, which take `frameBytes`. The caller must then add each page. */
  static frame(arena: Arena, fields: readonly number[], bytes: number, strings = 0): Sketch {
    const sketch = new Sketch(arena, arena.allocateZeroed(ROOT_BYTES));
    const slots = pageCount(bytes) + strings;
    arena.changeWord(sketch.root, ROOT.directory, arena.allocateZeroed(4 * slots));
    arena.changeWord(sketch.root, ROOT.bytes, bytes);
    arena.changeWord(sketch.root, ROOT.slots, slots);
    for (const [field, value] of fields.entries()) sketch.set(field, value);
    return sketch;
  }

  /** The size of all blocks. */
  get memoryBytes(): number {
    return ROOT_BYTES + this.arena.blockBytes(this.arena.word(this.root, ROOT.directory)) + this.get(CONTENT_BYTES);
  }

  set(field: number, value: number): void {
    const at = FIELDS_AT + 8 * field;
    this.arena.willChangePart(this.root, at, 8);
    this.arena.view[segmentOf(this.root)].setFloat64(byteIndex(this.root) + at, value, true);
  }

  // ---- the byte array

  protected override slot(index: number): Handle {
    return this.arena.word(this.arena.word(this.root, ROOT.directory), index) as Handle;
  }

  byte(at: number): number {
    const page = this.slot(at >> PAGE_SHIFT);
    return this.arena.u8[segmentOf(page)][byteIndex(page) + (at & IN_PAGE)];
  }

  setByte(at: number, value: number): void {
    const page = this.slot(at >> PAGE_SHIFT);
    this.arena.willChangePart(page, at & IN_PAGE, 1);
    this.arena.u8[segmentOf(page)][byteIndex(page) + (at & IN_PAGE)] = value;
  }

  /** Returns the unsigned 32-bit word with this index. */
  word(index: number): number {
    return this.arena.word(this.slot(index >> (PAGE_SHIFT - 2)), index & (IN_PAGE >> 2)) >>> 0;
  }

  setWord(index: number, value: number): void {
    this.arena.changeWord(this.slot(index >> (PAGE_SHIFT - 2)), index & (IN_PAGE >> 2), value);
  }

  /** Copies the contents of `source` into the byte array at offset `start`. */
  write(start: number, source: NodeJS.TypedArray): void {
    const bytes = Buffer.from(source.buffer, source.byteOffset, source.byteLength);
    for (let at = start, end = start + bytes.length; at < end;) {
      const part = this.part(at, end);
      this.arena.willChangePart(this.slot(at >> PAGE_SHIFT), at & IN_PAGE, part.length);
      at += bytes.copy(part, 0, at - start);
    }
  }

  /** Allocates a page of zeros. If the page exists, it is replaced, and its first `keptBytes` bytes are preserved. */
  addPage(page: number, keptBytes = 0): void {
    const { arena } = this;
    const bytes = Math.min(this.bytes - page * PAGE_BYTES, PAGE_BYTES);
    const block = arena.allocateZeroed(bytes);
    if (keptBytes > 0) arena.bytesOf(this.slot(page), keptBytes).copy(arena.bytesOf(block, bytes));
    this.replace(page, block);
  }

  /**
   * Truncates the byte array, or extends it with zeros. Allocates at most the added bytes, one page and `frameBytes`.
   * The sketch must have no strings.
   */
  resize(bytes: number): void {
    const { arena, root } = this;
    const [before, pages] = [this.pages, pageCount(bytes)];
    const keptBytes = Math.min(bytes, this.bytes);
    for (let page = pages; page < before; page++) this.replace(page, 0);
    if (pages !== before) {
      const [old, directory] = [arena.word(root, ROOT.directory), arena.allocateZeroed(4 * pages)];
      arena.bytesOf(old, 4 * before).copy(arena.bytesOf(directory, 4 * pages));
      arena.release(old);
      arena.changeWord(root, ROOT.directory, directory);
      arena.changeWord(root, ROOT.slots, pages);
    }
    arena.changeWord(root, ROOT.bytes, bytes);
    for (let page = keptBytes >> PAGE_SHIFT; page < pages; page++) this.addPage(page, keptBytes - page * PAGE_BYTES);
  }

  /** Stores `block`, which may be 0, in a slot, and frees the slot's previous block. */
  private replace(index: number, block: Handle): void {
    const { arena } = this;
    const old = this.slot(index);
    const growth = (block === 0 ? 0 : arena.blockBytes(block)) - (old === 0 ? 0 : arena.blockBytes(old));
    this.set(CONTENT_BYTES, this.get(CONTENT_BYTES) + growth);
    arena.changeWord(arena.word(this.root, ROOT.directory), index, block);
    if (old !== 0) arena.release(old);
  }

  // ---- strings

  setString(index: number, buf: Buffer, start: number, end: number): void {
    const block = this.arena.allocate(LENGTH_BYTES + end - start);
    this.arena.setWord(block, 0, end - start);
    buf.copy(this.arena.buf[segmentOf(block)], byteIndex(block) + LENGTH_BYTES, start, end);
    this.replace(this.pages + index, block);
  }

  swapStrings(first: number, second: number): void {
    const { arena, pages } = this;
    const directory = arena.word(this.root, ROOT.directory);
    const block = this.slot(pages + first);
    arena.changeWord(directory, pages + first, this.slot(pages + second));
    arena.changeWord(directory, pages + second, block);
  }
}

/** What the keyspace does with the sketches of one arena, whatever their type. */
export class Sketches implements ValueKind {
  private readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /** Redis reports `raw` as the OBJECT ENCODING of all module values. */
  encodingName(): string {
    return 'raw';
  }

  /** Returns the number of pages and strings. */
  count(root: Handle): number {
    return this.arena.word(root, ROOT.slots);
  }

  memoryBytes(root: Handle): number {
    return new Sketch(this.arena, root).memoryBytes;
  }

  freeEffort(root: Handle): number {
    return this.count(root);
  }

  releaseStep(root: Handle, _encoding: number, budget: number): boolean {
    const { arena } = this;
    const directory = arena.word(root, ROOT.directory);
    let slots = this.count(root);
    for (; slots > 0 && budget > 0; budget--) {
      const block = arena.word(directory, --slots) as Handle;
      if (block !== 0) arena.release(block);
    }
    if (slots > 0) arena.changeWord(root, ROOT.slots, slots);
    else for (const block of [directory, root]) arena.release(block);
    return slots > 0;
  }

  /** Relocates the directory, the pages and the strings. Returns true if work remains for another step. */
  defragment(root: Handle, mover: BlockMover): boolean {
    const directory = mover.moveAt(root, ROOT.directory);
    const slots = this.count(root);
    return mover.repeat((slot) => {
      if (slot >= slots) return 0;
      mover.moveAt(directory, slot);
      return (slot + 1) % slots;
    });
  }
}
