/**
 * The labels of the time series in one shard, and the index that finds series by label. The index is a tree with one
 * posting for each label of each series, in the order of the label's hash and then of the series' serial number.
 *
 *   index    | Float64 last serial number | tree |                  exists only while some series has labels
 *   labels   | Float64 serial number | Float64 hash of the first label | hash of the key | texts | each: length, bytes |
 *
 * Postings are only candidates. They include hash collisions, the series of other databases, and deleted series that
 * have not been freed yet. So a query looks up each candidate's key, and compares its labels.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import {
  byteIndex,
  doubleIndex,
  type Handle,
  type HandleField,
  segmentOf,
} from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { OrderedTree } from '../../../native-free-shm/tables/ordered-tree.ts';
import { NO_KEY } from '../../storage/keyspace/key-accounts.ts';

/** Names and values in turn, as latin1 strings. */
export type Labels = readonly string[];

export const MAX_LABELS = 1024;
export const MAX_LABEL_BYTES = 256 * 1024;
const SERIAL = 0;
const FIRST_HASH = 1;
const TREE = 2 as HandleField;
const KEY_HASH = 4;
const TEXTS = 5;
const TEXTS_AT = 24;
const INDEX_BYTES = 16;

/** A position in the postings: after the series with this serial number, among the postings of this hash. */
export interface PostingCursor {
  hash: number;
  serial: number;
}

const textBytes = (labels: Labels): number => labels.reduce((sum, text) => sum + 4 + text.length, 0);

/** Returns true if a series can have these labels. */
export function areWithinLimits(labels: Labels): boolean {
  return labels.length <= 2 * MAX_LABELS && textBytes(labels) <= MAX_LABEL_BYTES;
}

/** Decodes the labels block at byte `start` of `buf`. */
export function decodeLabels(buf: Buffer, start: number): string[] {
  const labels: string[] = [];
  for (let left = buf.readInt32LE(start + 4 * TEXTS), at = start + TEXTS_AT; left > 0; left--) {
    const end = at + 4 + buf.readInt32LE(at);
    labels.push(buf.toString('latin1', at + 4, end));
    at = end;
  }
  return labels;
}

/** Operations on the labels in one arena. The caller must hold the shard's latch. Block 0 stands for no labels. */
export class LabelIndex {
  private readonly arena: Arena;
  private readonly hasher: HalfSipHash;
  private readonly shared: Int32Array;
  private readonly tree: OrderedTree;
  /** The serial number with which the tree compares postings of equal hash. */
  private probe = 0;

  /** `shared` is the root word that stores the handle of the index. */
  constructor(arena: Arena, hasher: HalfSipHash, shared: Int32Array) {
    this.arena = arena;
    this.hasher = hasher;
    this.shared = shared;
    this.tree = new OrderedTree(arena, { compare: (block) => this.number(block, SERIAL) - this.probe });
  }

  private number(block: Handle, index: number): number {
    return this.arena.f64[segmentOf(block)][doubleIndex(block) + index];
  }

  private setNumber(block: Handle, index: number, value: number): void {
    this.arena.willChange(block);
    this.arena.f64[segmentOf(block)][doubleIndex(block) + index] = value;
  }

  private get postings(): Handle {
    return this.shared[0] === 0 ? 0 : this.arena.word(this.shared[0] as Handle, TREE);
  }

  /** Returns the 53-bit hash under which the series with this label are listed. */
  hashOf(name: string, value: string): number {
    const hash = (text: string): number => this.hasher.hash(Buffer.from(text, 'latin1'), 0, text.length);
    return (hash(name) >>> 11) * 2 ** 32 + (hash(value) >>> 0);
  }

  private hashesOf(labels: Labels): Set<number> {
    const hashes = new Set<number>();
    for (let i = 0; i < labels.length; i += 2) hashes.add(this.hashOf(labels[i], labels[i + 1]));
    return hashes;
  }

  labelsOf(block: Handle): string[] {
    return block === 0 ? [] : decodeLabels(this.arena.buf[segmentOf(block)], byteIndex(block));
  }

  keyHashOf(block: Handle): number {
    return this.arena.word(block, KEY_HASH);
  }

  setKeyHash(block: Handle, keyHash: number): void {
    if (block !== 0) this.arena.changeWord(block, KEY_HASH, keyHash);
  }

  /** Returns an upper bound on the bytes that `add` allocates. */
  growthBytes(labels: Labels): number {
    return TEXTS_AT + textBytes(labels) + INDEX_BYTES + this.tree.growthBytes(labels.length / 2);
  }

  /** Stores and indexes the labels of a series. Returns their block. */
  add(labels: Labels): Handle {
    if (labels.length === 0) return 0;
    const { arena, shared } = this;
    const block = arena.allocateZeroed(TEXTS_AT + textBytes(labels));
    const buf = arena.buf[segmentOf(block)];
    let at = byteIndex(block) + TEXTS_AT;
    for (const text of labels) at = buf.writeInt32LE(text.length, at) + buf.write(text, at + 4, 'latin1');
    arena.setWord(block, TEXTS, labels.length);
    this.setNumber(block, FIRST_HASH, this.hashOf(labels[0], labels[1]));
    this.withoutAccount(() => {
      const index = (shared[0] ||= arena.allocateZeroed(INDEX_BYTES)) as Handle;
      if (this.postings === 0) arena.changeWord(index, TREE, this.tree.create());
      this.probe = this.number(index, SERIAL) + 1;
      for (const owner of [index, block]) this.setNumber(owner, SERIAL, this.probe);
      for (const hash of this.hashesOf(labels)) this.tree.insert(this.postings, hash, block);
    });
    return block;
  }

  /** Removes the postings of a block, and frees the block. Allocates nothing. */
  remove(block: Handle): void {
    if (block === 0) return;
    const { arena, postings, tree } = this;
    this.probe = this.number(block, SERIAL);
    this.withoutAccount(() => {
      for (const hash of this.hashesOf(this.labelsOf(block))) tree.remove(postings, hash);
      if (tree.count(postings) > 0) return;
      tree.releaseStep(postings, Number.POSITIVE_INFINITY);
      arena.release(this.shared[0] as Handle);
      this.shared[0] = 0;
    });
    arena.release(block);
  }

  /** Runs `change` without charging a memory rule, because all keys share the tree. */
  private withoutAccount(change: () => void): void {
    const { account } = this.arena;
    this.arena.account = NO_KEY;
    change();
    this.arena.account = account;
  }

  /** Moves a block and the leaves with its postings out of sparse slabs. Returns the block's current handle. */
  defragment(block: Handle, mover: BlockMover): Handle {
    if (block === 0) return 0;
    const { postings, tree } = this;
    const moved = mover.copy(block);
    this.probe = this.number(block, SERIAL);
    for (const hash of this.hashesOf(this.labelsOf(block))) {
      if (moved !== block) tree.replaceEntry(postings, hash, moved);
      tree.seek(postings, hash, false);
      tree.moveLeaf(postings, tree.rank(postings) + 1, mover);
    }
    if (moved !== block) this.arena.release(block);
    return moved;
  }

  /** Returns the number of postings with this hash. */
  countOf(hash: number): number {
    const { postings, tree } = this;
    if (postings === 0) return 0;
    const rankOf = (first: number): number =>
      tree.seek(postings, first, true) ? tree.rank(postings) : tree.count(postings);
    this.probe = 0;
    return rankOf(hash + 1) - rankOf(hash);
  }

  /** Advances the cursor to the next posting and returns its block, or 0 if there is none up to `lastHash`. */
  nextPosting(cursor: PostingCursor, lastHash: number): Handle {
    const { postings, tree } = this;
    this.probe = cursor.serial;
    if (postings === 0 || !tree.seek(postings, cursor.hash, true) || tree.key() > lastHash) return 0;
    cursor.hash = tree.key();
    cursor.serial = this.number(tree.entry(), SERIAL);
    return tree.entry();
  }

  /** Yields the value of the first label of each block that may have a label with this name. */
  *valuesOf(name: string): Generator<string> {
    const first = Math.floor(this.hashOf(name, '') / 2 ** 32) * 2 ** 32;
    const cursor: PostingCursor = { hash: first, serial: 0 };
    for (let block: Handle; (block = this.nextPosting(cursor, first + 2 ** 32 - 1)) !== 0;)
      yield this.labelsOf(block)[1];
  }

  /** Returns true if the cursor is at the posting of the block's first label, as it is once for each series. */
  isFirstPosting(cursor: PostingCursor, block: Handle): boolean {
    return this.number(block, FIRST_HASH) === cursor.hash;
  }
}
