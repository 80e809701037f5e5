/**
 * Writes values as RDB, for DUMP, snapshots and effects. Reads the blocks through a view, so that it can write the present value or that
 * of a snapshot; and in steps, so that a huge value does not hold the latch for long.
 *
 * Redis 7.0 can read all of it, except hashes whose fields have deadlines, and streams with nacked entries or idempotent producers.
 */

import type { Arena } from '../../../native-free-shm/arena.ts';
import type { BlockView } from '../../../native-free-shm/block-view.ts';
import type { CopyOnWriteStore } from '../../../native-free-shm/copy-on-write-store.ts';
import { TreeWalk } from '../../../native-free-shm/tree-walk.ts';
import { HASH_ENCODING } from '../types/hash-value.ts';
import type { RdbWriter } from '../types/rdb-writer.ts';
import {
  KEY_BYTES_MASK,
  LARGE,
  TYPE_HASH,
  TYPE_LIST,
  TYPE_SET,
  TYPE_SORTED_SET,
  TYPE_STREAM,
  TYPE_STRING,
} from './entry.ts';
import { RdbHashWriter } from './rdb-hash-writer.ts';
import { RdbListSetWriter } from './rdb-list-set-writer.ts';
import { RdbStreamWriter } from './rdb-stream-writer.ts';
import { RDB_TYPE } from './rdb-types.ts';
import { ViewedEntry } from './viewed-entry.ts';

const SMALL = 0;
/** Bytes of a sorted set's entry at which score and member begin; see sorted-set-index.ts. */
const SCORE_AT = 8;
const SCORED_MEMBER_AT = 16;

/** What `step` writes. */
const MODE = { done: 0, sortedSet: 1, hash: 2, list: 3, set: 4, stream: 5 } as const;

export class RdbValueWriter extends ViewedEntry {
  readonly out: RdbWriter;
  /** Only Skein will read the result: types that Redis 7.0 does not know are allowed. */
  forSkein = false;
  /** Redis 7.0 must be able to read the result: deadlines of hash fields and ids of stream producers are left out. */
  forStock = false;
  private readonly listSet: RdbListSetWriter;
  private readonly stream: RdbStreamWriter;
  private readonly hash: RdbHashWriter;
  private readonly tree: TreeWalk;
  private mode: number = MODE.done;

  constructor(blocks: BlockView, out: RdbWriter) {
    super(blocks);
    this.out = out;
    this.stream = new RdbStreamWriter(blocks.another(), out);
    this.listSet = new RdbListSetWriter(blocks.another(), out);
    this.hash = new RdbHashWriter(blocks.another(), out);
    this.tree = new TreeWalk(blocks.another());
  }

  /** The RDB_TYPE that `begin` will write. */
  rdbType(): number {
    switch (this.type) {
      case TYPE_STRING:
        return RDB_TYPE.string;
      case TYPE_STREAM:
        return this.forStock ? RDB_TYPE.streamListpacks2 : this.stream.rdbType(this.word, this.forSkein);
      case TYPE_LIST:
        return RDB_TYPE.listQuicklist2;
      case TYPE_SET:
        return this.listSet.setType(this.encoding);
      case TYPE_SORTED_SET:
        return this.encoding === SMALL ? RDB_TYPE.sortedSetListpack : RDB_TYPE.sortedSet2;
      case TYPE_HASH:
        if (this.encoding === SMALL) return RDB_TYPE.hashListpack;
        return this.encoding === HASH_ENCODING.timed && !this.forStock ? RDB_TYPE.hashWithDeadlines : RDB_TYPE.hash;
    }
    throw new Error(`no RDB type for values of type ${this.type}`);
  }

  /** Begins to write the value; `step` writes the rest. */
  begin(): void {
    this.mode = MODE.done;
    switch (this.type) {
      case TYPE_STRING:
        return this.string();
      case TYPE_STREAM:
        this.mode = MODE.stream;
        return this.stream.begin(this.word, this.rdbType());
      case TYPE_LIST:
        if (this.listSet.beginList(this.word, this.encoding)) this.mode = MODE.list;
        return;
      case TYPE_SET:
        if (this.listSet.beginSet(this.word, this.encoding)) this.mode = MODE.set;
        return;
      case TYPE_SORTED_SET:
        return this.encoding === SMALL ? this.compactList(this.word) : this.beginSortedSet();
      case TYPE_HASH:
        if (this.encoding === SMALL) return this.compactList(this.word);
        this.mode = MODE.hash;
        return this.hash.begin(this.word, this.encoding === HASH_ENCODING.timed, this.forStock);
    }
  }

  /** Writes up to `budget` more elements; true while there are more. */
  step(budget: number): boolean {
    switch (this.mode) {
      case MODE.stream:
        return this.stream.step(budget);
      case MODE.list:
        return this.listSet.listStep(budget);
      case MODE.set:
        return this.listSet.setStep(budget);
      case MODE.sortedSet:
        return this.sortedSetStep(budget);
      case MODE.hash:
        return this.hash.step(budget);
    }
    return false;
  }

  // ---- long strings, which a snapshot writes without copying them

  /** Registers of `pinString`. */
  stringBuf!: Buffer;
  stringStart = 0;
  stringEnd = 0;
  private pinnedBlock = 0;

  /** Is the value a LARGE string of more than `bytes` bytes? */
  isLongString(bytes: number): boolean {
    return this.type === TYPE_STRING && (this.meta & LARGE) !== 0 && this.word > bytes;
  }

  /** Fills the registers with the bytes of the string, which do not change until `unpinString`. Under the latch. */
  pinString(arena: Arena, snapshot: CopyOnWriteStore): void {
    const { blocks } = this;
    const block = blocks.i32[(this.keyEnd + 3) >> 2];
    this.pinnedBlock = 0;
    if (snapshot.copyOf(block) === 0) {
      arena.pin(block);
      this.pinnedBlock = block;
    }
    blocks.open(block);
    this.stringBuf = blocks.buf;
    this.stringStart = blocks.byte;
    this.stringEnd = blocks.byte + this.word;
  }

  /** With or without the latch. */
  unpinString(arena: Arena): void {
    if (this.pinnedBlock !== 0) arena.unpin(this.pinnedBlock);
    this.pinnedBlock = 0;
  }

  private string(): void {
    const { blocks, out } = this;
    const start = this.openString();
    out.string(blocks.buf, start, start + this.word);
  }

  /** Writes a compact list unchanged. */
  private compactList(handle: number): void {
    const { blocks, out } = this;
    blocks.open(handle);
    const start = blocks.byte;
    out.string(blocks.buf, start, start + blocks.view.getUint32(start, true));
  }

  private beginSortedSet(): void {
    const { blocks, tree } = this;
    blocks.open(this.word);
    tree.start(blocks.i32[(blocks.byte >> 2) + 1]);
    this.out.length(tree.count);
    this.mode = MODE.sortedSet;
  }

  private sortedSetStep(budget: number): boolean {
    const { blocks, tree, out } = this;
    while (budget-- > 0) {
      const entry = tree.next();
      if (entry === 0) {
        this.mode = MODE.done;
        return false;
      }
      blocks.open(entry);
      const start = blocks.byte + SCORED_MEMBER_AT;
      out.string(blocks.buf, start, start + (blocks.i32[(blocks.byte >> 2) + 1] & KEY_BYTES_MASK));
      out.double(blocks.view.getFloat64(blocks.byte + SCORE_AT, true));
    }
    return true;
  }
}
