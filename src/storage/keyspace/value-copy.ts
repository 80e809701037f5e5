/**
 * Copies an old version of a value into a private keyspace, in steps: `read` takes a piece under the shard's latch, `build` adds it to the
 * copy and needs no latch. Other copies may use the keyspace between two steps.
 */
import type { VersionView } from '../../../native-free-shm/block-versions.ts';
import { HASH_ENCODING } from '../types/hash-value.ts';
import { LIST_ENCODING } from '../types/list-value.ts';
import { RdbReader } from '../types/rdb-reader.ts';
import { RdbWriter } from '../types/rdb-writer.ts';
import { SET_ENCODING } from '../types/set-value.ts';
import { ADD_FLAG } from '../types/sorted-set-value.ts';
import { TYPE_HASH, TYPE_LIST, TYPE_SET, TYPE_STREAM, TYPE_STRING } from './entry.ts';
import type { Keyspace } from './keyspace.ts';
import { readPairs } from './rdb-hash-reader.ts';
import { RdbValueReader, READ } from './rdb-value-reader.ts';
import { RdbValueWriter } from './rdb-value-writer.ts';
import { ViewedEntry } from './viewed-entry.ts';

const OFFSET_MASK = 0x3ffffff;
const ELEMENTS_PER_STEP = 64;
const BYTES_PER_STEP = 32 * 1024;
/** Room besides the bytes of a piece: headers, growth of tables. */
const SLACK_BYTES = 1 << 20;

/** A value without a key: a string, or a structure of the private keyspace. */
export interface LooseValue {
  readonly type: number;
  readonly deadline: number;
  readonly clock: number;
  readonly isRaw: boolean;
  text: Buffer | null;
  root: number;
  encoding: number;
}

/** The private keyspace is full. */
export class NoRoomForCopy extends Error {}

export function needRoom(ks: Keyspace, bytes: number): void {
  if (!ks.reserve(bytes + SLACK_BYTES)) throw new NoRoomForCopy();
}

function isOneBlock({ type, encoding }: LooseValue): boolean {
  if (type === TYPE_SET) return encoding !== SET_ENCODING.table;
  if (type === TYPE_LIST) return encoding === LIST_ENCODING.compact;
  return type !== TYPE_STREAM && encoding === 0;
}

export class ValueCopy {
  readonly value: LooseValue;
  /** `read` has taken the last piece. */
  isRead = false;
  private readonly to: Keyspace;
  private readonly view: VersionView;
  private readonly source: ViewedEntry;
  private readonly h: number;
  private writer: RdbValueWriter | null = null;
  private rdbType = 0;
  private copiedBytes = 0;
  /** See readPairs. */
  private earliest = 1;

  /** Under the latch. `h`: the entry in the view. */
  constructor(view: VersionView, h: number, to: Keyspace) {
    this.to = to;
    this.view = view;
    this.h = h;
    this.source = new ViewedEntry(view);
    this.source.entry(h);
    const { type, deadline, clock, isRaw, encoding } = this.source;
    this.value = { type, deadline, clock, isRaw, encoding, text: null, root: 0 };
  }

  read(): void {
    if (this.value.type === TYPE_STRING) this.readString();
    else if (this.writer === null && isOneBlock(this.value)) this.copyBlock();
    else this.isRead = !(this.writer ??= this.openWriter()).step(ELEMENTS_PER_STEP);
  }

  private readString(): void {
    this.source.entry(this.h);
    const bytes = this.source.stringBytes();
    const at = this.copiedBytes;
    this.value.text ??= Buffer.allocUnsafe(bytes.length);
    this.copiedBytes += bytes.copy(this.value.text, at, at, Math.min(at + BYTES_PER_STEP, bytes.length));
    this.isRead = this.copiedBytes === bytes.length;
  }

  private copyBlock(): void {
    const { view, to } = this;
    view.open(this.source.word);
    needRoom(to, view.bytes);
    const root = (this.value.root = to.arena.allocate(view.bytes));
    view.buf.copy(to.arena.buf[root >>> 26], (root & OFFSET_MASK) << 4, view.byte, view.byte + view.bytes);
    this.isRead = true;
  }

  private openWriter(): RdbValueWriter {
    const writer = new RdbValueWriter(this.view.another(), new RdbWriter());
    writer.out.packs = false;
    writer.forSkein = true;
    writer.entry(this.h);
    this.rdbType = writer.rdbType();
    writer.begin();
    return writer;
  }

  /** After each `read`. Throws NoRoomForCopy, as `read` does. */
  build(): void {
    if (this.writer === null) return;
    const { out } = this.writer;
    const { type } = this.value;
    // whole nodes are taken over, which is fast enough to do at once
    const hasNodes = type === TYPE_LIST || type === TYPE_STREAM;
    if (hasNodes && !this.isRead) return;
    const from = new RdbReader(out.buf, 0, out.pos);
    if (hasNodes) return this.buildWhole(from);
    needRoom(this.to, 2 * out.pos);
    if (type === TYPE_HASH) this.addFields(from);
    else if (type === TYPE_SET) this.addMembers(from);
    else this.addScored(from);
    out.clear();
  }

  private keep({ root, encoding }: { root: number; encoding: number }): void {
    this.value.root = root;
    this.value.encoding = encoding;
  }

  private buildWhole(from: RdbReader): void {
    const reader = new RdbValueReader(this.to);
    reader.keepsForm = true;
    if (reader.read(this.rdbType, from) !== READ.ok) throw reader.damage ?? new NoRoomForCopy();
    this.keep(reader);
  }

  private addFields(from: RdbReader): void {
    const { value, to } = this;
    const { hashes } = to.values;
    if (value.root === 0) {
      if (value.encoding === HASH_ENCODING.timed) this.earliest = from.millis();
      from.length();
      hashes.create(Number.POSITIVE_INFINITY, 0, 0, 0);
    } else hashes.open(value.root, value.encoding, 0);
    while (from.pos < from.end) readPairs(to, from, 1, this.rdbType, this.earliest, reserved);
    this.keep(hashes);
  }

  private addMembers(from: RdbReader): void {
    const { value } = this;
    const { sets } = this.to.values;
    if (value.root === 0) {
      from.length();
      sets.createIn(SET_ENCODING.table);
      this.keep(sets);
    }
    while (from.pos < from.end) {
      from.string();
      sets.add(value.root, value.encoding, from.sBuf, from.sStart, from.sEnd);
      this.keep(sets);
    }
  }

  private addScored(from: RdbReader): void {
    const { value } = this;
    const { sortedSets } = this.to.values;
    if (value.root === 0) {
      from.length();
      sortedSets.create(Number.POSITIVE_INFINITY, 0);
      this.keep(sortedSets);
    }
    while (from.pos < from.end) {
      from.string();
      sortedSets.add(value.root, value.encoding, from.sBuf, from.sStart, from.sEnd, from.double(), ADD_FLAG.onlyNew);
      this.keep(sortedSets);
    }
  }

  /** Frees a copy that gets no key. */
  drop(): void {
    const { type, root, encoding } = this.value;
    if (root !== 0) this.to.values.drop(type, root, encoding);
  }
}

/** `build` has made room for the whole piece. */
function reserved(): void {}
