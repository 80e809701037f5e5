/**
 * The vector sets of one shard. The shard's latch must be held.
 *
 *   root         the words of ROOT, then the total bytes of all elements and attributes as a double
 *   names        an OrderedTree of the elements, by name
 *   rows         the quantized vectors and their HNSW graph, for searches (src/features/vectors)
 *   owners       a word per row: its element, or, if the row is free, the next free row + 1
 *   element      | name length | row | attributes or 0 | stored vector (stored-vector.ts) | name |
 *   attributes   | length | JSON text |
 *
 * With int8 quantization the row contains exactly the codes of the stored vector, so the element stores only the norm
 * and the range.
 *
 * Invariant 1: an element keeps its row as long as it exists, so a scan in steps visits it exactly once.
 * Invariant 2: a set that is stored under a key contains at least one element.
 */
import { threadId } from 'node:worker_threads';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../native-free-shm/memory/handle.ts';
import { byteIndex, doubleIndex, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { OrderedTree, type TieBreak } from '../../../native-free-shm/tables/ordered-tree.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { compareBytes } from '../../storage/types/sorted-sets/score-range.ts';
import type { ValueKind } from '../../storage/types/value-kind.ts';
import type { OpenGraph } from '../vectors/open-graph.ts';
import { VectorRows } from '../vectors/vector-rows.ts';
import {
  DEFAULT_EF,
  decode,
  NUMBERS_AT,
  QUANTIZATIONS,
  type Shape,
  scratchVector,
  stepOf,
  storedBytes,
} from './stored-vector.ts';

export const TYPE_VECTOR_SET = 10;
/** The maximum length of a name and of the attributes, in bytes. A search converts both to JavaScript strings. */
export const MAX_TEXT_BYTES = 0xfffffe;

export const ROOT = {
  dimensions: 0,
  inputDimensions: 1,
  quantization: 2,
  m: 3,
  /** The number of bytes of the stored vector that are in the element's block. */
  storedBytes: 4,
  names: 5 as HandleField,
  rows: 6 as HandleField,
  owners: 7 as HandleField,
  usedRows: 8,
  /** The first free row + 1, or 0. */
  firstFreeRow: 9,
  /** The number of elements with attributes. */
  attributes: 10,
  /** The creating thread and its serial number, which together form the set's `identity`. */
  thread: 11,
  serial: 12,
  /** A counter that increases with each change of an element. */
  changes: 13,
} as const;
export const ELEMENT = { nameBytes: 0, row: 1, attributes: 2 as HandleField } as const;
export const ELEMENT_HEADER_BYTES = 12;
export const ATTRIBUTES_HEADER_BYTES = 4;
const ROOT_ELEMENT_BYTES = 7;
const ROOT_BYTES = 64;
const MIN_OWNERS_BYTES = 16;
/** The tree's key contains this many leading bytes of a name, so most comparisons need not read the element. */
const KEY_BYTES = 6;

/** The number of sets that this thread has created. */
let serial = 0;

/** Returns the VectorSets object of this keyspace's shard. */
export function vectorSetsOf(ks: Keyspace): VectorSets {
  return ks.values.kind(TYPE_VECTOR_SET) as VectorSets;
}

/**
 * Operates on sets and elements, which are identified by the handles of their blocks. The caller must reserve
 * `growthBytes` before a change that allocates.
 */
export class VectorSets implements ValueKind, TieBreak {
  readonly rows: VectorRows;
  readonly arena: Arena;
  private openedTree: OrderedTree | null = null;
  /** The name that `compare` compares with, and the byte offset of the name in each element of the searched set. */
  private probe: Buffer | null = null;
  private nameAt = 0;

  constructor(arena: Arena) {
    this.arena = arena;
    this.rows = new VectorRows(arena);
  }

  /** Created lazily, because a shard without vector sets needs no tree object. */
  private get tree(): OrderedTree {
    this.openedTree ??= new OrderedTree(this.arena, this);
    return this.openedTree;
  }

  // ---- reading

  shape(root: Handle): Shape {
    return {
      dimensions: this.arena.word(root, ROOT.dimensions),
      inputDimensions: this.arena.word(root, ROOT.inputDimensions),
      quantization: QUANTIZATIONS[this.arena.word(root, ROOT.quantization)],
      m: this.arena.word(root, ROOT.m),
    };
  }

  /**
   * Returns a number that is unique among the sets of the process, and that does not change when defragmentation moves
   * blocks.
   */
  identity(root: Handle): number {
    return this.arena.word(root, ROOT.thread) * 2 ** 32 + (this.arena.word(root, ROOT.serial) >>> 0);
  }

  count(root: Handle): number {
    return this.tree.count(this.arena.word(root, ROOT.names));
  }

  /** Returns the element with this name, or 0. */
  find(root: Handle, name: Buffer): Handle {
    return this.withProbe(root, name, (names, key) =>
      this.tree.seek(names, key, false) && this.compare(this.tree.entry()) === 0 ? this.tree.entry() : 0,
    );
  }

  /**
   * Returns the number of elements whose names sort before `name`. With `isIncluded`, also counts an element with that
   * name.
   */
  countUpTo(root: Handle, name: Buffer, isIncluded: boolean): number {
    return this.seek(root, name, isIncluded) ? this.tree.rank(0) : this.count(root);
  }

  /** Returns the element with the given rank in name order, from 0 to count - 1. */
  elementAt(root: Handle, rank: number): Handle {
    this.tree.seekRank(this.arena.word(root, ROOT.names), rank);
    return this.tree.entry();
  }

  /**
   * Returns the element after the one that `elementAt` or this method returned last, or 0. No other tree lookup may
   * happen in between, because all lookups share one cursor.
   */
  nextElement(): Handle {
    return this.tree.next() ? this.tree.entry() : 0;
  }

  /**
   * Returns the set's HNSW graph, valid until the latch is released, or null if the set has never been large enough for
   * a graph.
   */
  graph(root: Handle): OpenGraph | null {
    return this.rows.openGraph(this.arena.word(root, ROOT.rows));
  }

  elementOfRow(root: Handle, row: number): Handle {
    return this.arena.word(this.arena.word(root, ROOT.owners), row) as Handle;
  }

  /** `name`, `stored` and `attributes` may return views of the arena, which are valid until the next change. */
  name(root: Handle, element: Handle): Buffer {
    const offset = ELEMENT_HEADER_BYTES + this.arena.word(root, ROOT.storedBytes);
    return this.bytes(element, offset, this.arena.word(element, ELEMENT.nameBytes));
  }

  stored(root: Handle, element: Handle): Buffer {
    const own = this.bytes(element, ELEMENT_HEADER_BYTES, this.arena.word(root, ROOT.storedBytes));
    if (own.length > NUMBERS_AT) return own;
    return Buffer.concat([
      own,
      this.rows.codes(this.arena.word(root, ROOT.rows), this.arena.word(element, ELEMENT.row)),
    ]);
  }

  attributes(element: Handle): Buffer | null {
    const block = this.arena.word(element, ELEMENT.attributes);
    return block === 0 ? null : this.bytes(block, ATTRIBUTES_HEADER_BYTES, this.arena.word(block, 0));
  }

  /**
   * Dequantizes an element's stored vector into `unit`, as `decode` does. Reads the arena in place, because creating
   * the views of `stored` takes longer than computing a distance.
   */
  decodeElement(root: Handle, shape: Shape, element: Handle, unit: Float64Array): void {
    const buf = this.arena.buf[segmentOf(element)];
    const at = byteIndex(element) + ELEMENT_HEADER_BYTES;
    if (shape.quantization !== 'int8') decode(shape, buf, at, unit);
    else
      this.rows.dequantize(
        this.arena.word(root, ROOT.rows),
        this.arena.word(element, ELEMENT.row),
        stepOf(buf, at),
        unit,
      );
  }

  /** Returns the name of an element as latin1 text, without creating a view. */
  nameText(root: Handle, element: Handle): string {
    const start = byteIndex(element) + ELEMENT_HEADER_BYTES + this.arena.word(root, ROOT.storedBytes);
    return this.arena.buf[segmentOf(element)].toString(
      'latin1',
      start,
      start + this.arena.word(element, ELEMENT.nameBytes),
    );
  }

  /** Replies with the name of an element. Avoids creating a Buffer view, which would take longer than the copy. */
  replyName(root: Handle, element: Handle, reply: ReplyWriter): void {
    const start = byteIndex(element) + ELEMENT_HEADER_BYTES + this.arena.word(root, ROOT.storedBytes);
    const end = start + this.arena.word(element, ELEMENT.nameBytes);
    reply.bulkView(this.arena.view[segmentOf(element)], this.arena.buf[segmentOf(element)], start, end);
  }

  // ---- changing

  /**
   * Returns an upper bound for the bytes that adding an element allocates, if its name and attributes total
   * `textBytes`. With root 0 the result includes the creation of the set.
   */
  growthBytes(root: Handle, shape: Shape, textBytes: number): number {
    const row = root === 0 ? 0 : this.arena.word(root, ROOT.usedRows);
    const element = ELEMENT_HEADER_BYTES + ownBytes(shape) + ATTRIBUTES_HEADER_BYTES + textBytes;
    const owners = root !== 0 && row < this.ownerSlots(root) ? 0 : ownersBytesFor(row);
    const creation = root === 0 ? ROOT_BYTES + VectorRows.createBytes(shape.dimensions) : 0;
    const rows = this.rows.growthBytes(root && this.arena.word(root, ROOT.rows), shape.dimensions, shape.m, row);
    return creation + element + owners + this.tree.growthBytes(1) + rows;
  }

  create(shape: Shape): Handle {
    const root = this.arena.allocateZeroed(ROOT_BYTES);
    this.arena.changeWord(root, ROOT.dimensions, shape.dimensions);
    this.arena.changeWord(root, ROOT.inputDimensions, shape.inputDimensions);
    this.arena.changeWord(root, ROOT.quantization, QUANTIZATIONS.indexOf(shape.quantization));
    this.arena.changeWord(root, ROOT.m, shape.m);
    this.arena.changeWord(root, ROOT.storedBytes, ownBytes(shape));
    this.arena.changeWord(root, ROOT.names, this.tree.create());
    // Uses the metric IP, not COSINE: the stored vectors are already normalized, and normalizing them again after
    // quantization would change the scores.
    this.arena.changeWord(
      root,
      ROOT.rows,
      this.rows.create(shape.dimensions, 'IP', { m: shape.m, efConstruction: DEFAULT_EF.construction }),
    );
    this.arena.changeWord(root, ROOT.owners, this.arena.allocate(MIN_OWNERS_BYTES));
    this.arena.changeWord(root, ROOT.thread, threadId);
    this.arena.changeWord(root, ROOT.serial, ++serial);
    return root;
  }

  /** Adds an element and returns its handle. The set must not contain `name` yet. */
  add(root: Handle, name: Buffer, stored: Buffer): Handle {
    const element = this.allocate(root, ELEMENT_HEADER_BYTES + this.arena.word(root, ROOT.storedBytes) + name.length);
    const row = this.takeRow(root);
    this.arena.changeWord(this.arena.word(root, ROOT.owners), row, element);
    this.arena.changeWord(element, ELEMENT.nameBytes, name.length);
    this.arena.changeWord(element, ELEMENT.row, row);
    this.arena.changeWord(element, ELEMENT.attributes, 0);
    name.copy(this.name(root, element));
    this.withProbe(root, name, (names, key) => this.tree.insert(names, key, element));
    this.setVector(root, element, stored);
    return element;
  }

  setVector(root: Handle, element: Handle, stored: Buffer): void {
    const [rows, row] = [this.arena.word(root, ROOT.rows), this.arena.word(element, ELEMENT.row)];
    const bytes = this.arena.word(root, ROOT.storedBytes);
    this.arena.willChangePart(element, ELEMENT_HEADER_BYTES, bytes);
    stored.copy(this.bytes(element, ELEMENT_HEADER_BYTES, bytes));
    if (bytes === NUMBERS_AT) this.rows.setCodes(rows, row, stored.subarray(NUMBERS_AT), stepOf(stored, 0));
    else {
      const unit = scratchVector(this.arena.word(root, ROOT.dimensions));
      decode(this.shape(root), stored, 0, unit);
      this.rows.set(rows, row, unit);
    }
    this.countChange(root);
  }

  /** Replaces the attributes of an element. Null removes them. */
  setAttributes(root: Handle, element: Handle, text: Buffer | null): void {
    const old = this.arena.word(element, ELEMENT.attributes);
    const block = text === null ? 0 : this.allocate(root, ATTRIBUTES_HEADER_BYTES + text.length);
    if (text !== null) {
      this.arena.changeWord(block, 0, text.length);
      text.copy(this.bytes(block, ATTRIBUTES_HEADER_BYTES, text.length));
    }
    if (old !== 0) this.release(root, old);
    this.arena.changeWord(element, ELEMENT.attributes, block);
    this.arena.changeWord(
      root,
      ROOT.attributes,
      this.arena.word(root, ROOT.attributes) + Number(block !== 0) - Number(old !== 0),
    );
    this.countChange(root);
  }

  /** Removes an element. Allocates nothing. */
  remove(root: Handle, element: Handle): void {
    const row = this.arena.word(element, ELEMENT.row);
    this.withProbe(root, this.name(root, element), (names, key) => this.tree.remove(names, key));
    this.rows.delete(this.arena.word(root, ROOT.rows), row);
    this.arena.changeWord(this.arena.word(root, ROOT.owners), row, this.arena.word(root, ROOT.firstFreeRow));
    this.arena.changeWord(root, ROOT.firstFreeRow, row + 1);
    this.setAttributes(root, element, null);
    this.release(root, element);
  }

  // ---- the whole set

  encodingName(): string {
    return 'raw';
  }

  freeEffort(root: Handle): number {
    return (
      this.count(root) + this.arena.word(root, ROOT.attributes) + this.rows.blocks(this.arena.word(root, ROOT.rows))
    );
  }

  memoryBytes(root: Handle): number {
    const elements = this.arena.f64[segmentOf(root)][doubleIndex(root) + ROOT_ELEMENT_BYTES];
    const tables =
      this.tree.bytes(this.arena.word(root, ROOT.names)) + this.rows.bytes(this.arena.word(root, ROOT.rows));
    return ROOT_BYTES + elements + tables + this.ownerSlots(root) * 4;
  }

  releaseStep(root: Handle, _encoding: number, budget: number): boolean {
    const { arena, tree } = this;
    const names = this.arena.word(root, ROOT.names);
    this.rows.stopLinking(this.arena.word(root, ROOT.rows));
    for (; tree.count(names) > 0; budget--) {
      if (budget <= 0) return true;
      const element = tree.removeRank(names, tree.count(names) - 1);
      if (this.arena.word(element, ELEMENT.attributes) !== 0)
        arena.release(this.arena.word(element, ELEMENT.attributes));
      arena.release(element);
    }
    if (this.rows.releaseStep(this.arena.word(root, ROOT.rows), budget)) return true;
    tree.releaseStep(names, 1);
    arena.release(this.arena.word(root, ROOT.owners));
    arena.release(root);
    return false;
  }

  /** See DataType.defragment. */
  defragment(root: Handle, mover: BlockMover): boolean {
    const owners = mover.moveAt(root, ROOT.owners);
    const moveElement = (old: Handle): Handle => {
      const element = mover.move(old);
      if (element !== old) this.arena.changeWord(owners, this.arena.word(element, ELEMENT.row), element);
      mover.moveAt(element, ELEMENT.attributes);
      return element;
    };
    return mover.inSequence(
      () => mover.moveTree(this.tree, mover.moveAt(root, ROOT.names), moveElement),
      () => this.rows.defragment(mover.moveAt(root, ROOT.rows), mover),
    );
  }

  /** Compares an element's name with `probe`. The tree calls it for names whose first KEY_BYTES bytes are equal. */
  compare(element: Handle): number {
    const probe = this.probe as Buffer;
    const start = byteIndex(element) + this.nameAt;
    const end = start + this.arena.word(element, ELEMENT.nameBytes);
    return compareBytes(this.arena.buf[segmentOf(element)], start, end, probe, 0, probe.length);
  }

  private seek(root: Handle, name: Buffer, isAfter: boolean): boolean {
    return this.withProbe(root, name, (names, key) => this.tree.seek(names, key, isAfter));
  }

  /**
   * Runs a tree operation with `name` as the probe. Clears the probe afterwards, because the reference could keep a
   * large client buffer alive.
   */
  private withProbe<Result>(root: Handle, name: Buffer, use: (names: Handle, key: number) => Result): Result {
    let key = 0;
    for (let i = 0; i < KEY_BYTES; i++) key = key * 256 + (i < name.length ? name[i] : 0);
    this.probe = name;
    this.nameAt = ELEMENT_HEADER_BYTES + this.arena.word(root, ROOT.storedBytes);
    const result = use(this.arena.word(root, ROOT.names), key);
    this.probe = null;
    return result;
  }

  private takeRow(root: Handle): number {
    const owners = this.arena.word(root, ROOT.owners);
    const free = this.arena.word(root, ROOT.firstFreeRow) - 1;
    if (free >= 0) {
      this.arena.changeWord(root, ROOT.firstFreeRow, this.arena.word(owners, free));
      return free;
    }
    const row = this.arena.word(root, ROOT.usedRows);
    if (row === this.ownerSlots(root)) {
      const longer = this.arena.allocate(ownersBytesFor(row));
      this.bytes(owners, 0, row * 4).copy(this.bytes(longer, 0, row * 4));
      this.arena.release(owners);
      this.arena.changeWord(root, ROOT.owners, longer);
    }
    this.arena.changeWord(root, ROOT.usedRows, row + 1);
    return row;
  }

  private ownerSlots(root: Handle): number {
    return this.arena.blockBytes(this.arena.word(root, ROOT.owners)) >> 2;
  }

  private allocate(root: Handle, bytes: number): Handle {
    const block = this.arena.allocate(bytes);
    this.countBytes(root, this.arena.blockBytes(block));
    return block;
  }

  private release(root: Handle, block: Handle): void {
    this.countBytes(root, -this.arena.blockBytes(block));
    this.arena.release(block);
  }

  private countChange(root: Handle): void {
    this.arena.changeWord(root, ROOT.changes, this.arena.word(root, ROOT.changes) + 1);
  }

  private countBytes(root: Handle, change: number): void {
    this.arena.willChange(root);
    this.arena.f64[segmentOf(root)][doubleIndex(root) + ROOT_ELEMENT_BYTES] += change;
  }

  private bytes(block: Handle, offset: number, length: number): Buffer {
    const start = byteIndex(block) + offset;
    return this.arena.buf[segmentOf(block)].subarray(start, start + length);
  }
}

function ownBytes(shape: Shape): number {
  return shape.quantization === 'int8' ? NUMBERS_AT : storedBytes(shape);
}

function ownersBytesFor(row: number): number {
  return Math.max(MIN_OWNERS_BYTES, row * 8);
}
