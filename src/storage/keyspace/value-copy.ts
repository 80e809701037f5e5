/**
 * Copies an old version of a value into a private keyspace, in steps: `read` reads one chunk under the shard's latch,
 * and `build` adds that chunk to the copy without the latch. Other copies may use the keyspace between two steps.
 */

import { newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import { byteIndex, type Handle, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import type { VersionView } from '../../../native-free-shm/snapshots/block-versions.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { FrameDecoder } from '../types/compression/string-frames.ts';
import { RdbReader } from '../types/encodings/rdb-reader.ts';
import { RdbWriter } from '../types/encodings/rdb-writer.ts';
import type { CopyBuilder, CopyMethod, Structure } from './data-type.ts';
import { dataTypeOf } from './data-type-table.ts';
import { TYPE_STRING } from './entry.ts';
import type { Keyspace } from './keyspace.ts';
import { EXACT_DIALECT } from './rdb/dialects.ts';
import { RdbValueReader, READ } from './rdb/rdb-value-reader.ts';
import { RdbValueWriter } from './rdb/rdb-value-writer.ts';
import { ViewedEntry } from './viewed-entry.ts';

/** The space that is reserved in addition to the bytes of a chunk, for headers and the growth of tables. */
const SLACK_BYTES = 1 << 20;

/** A value without a key: a string, or a structure of the private keyspace. */
export interface DetachedValue {
  readonly type: number;
  readonly expiry: number;
  readonly clock: number;
  readonly isRaw: boolean;
  text: Buffer | null;
  root: Handle;
  encoding: number;
}

/** Thrown when the private keyspace is full. */
export class CopyTooLargeError extends Error {}

/** Reserves `bytes` and some slack in the private keyspace, or throws CopyTooLargeError. */
export function requireCapacity(ks: Keyspace, bytes: number): void {
  if (!ks.reserve(bytes + SLACK_BYTES)) throw new CopyTooLargeError();
}

/**
 * The incremental copy of one value. Call `read` and `build` alternately until `isRead` is true; the result is `value`.
 */
export class ValueCopy {
  readonly value: DetachedValue;
  /** True once `read` has read the last chunk. */
  isRead = false;
  private readonly to: Keyspace;
  private readonly view: VersionView;
  private readonly source: ViewedEntry;
  private readonly h: Handle;
  private writer: RdbValueWriter | null = null;
  private rdbType = 0;
  private copiedBytes = 0;
  /** Adds each chunk to the copy. Null if the writer's output is instead deserialized as a whole at the end. */
  private builder: CopyBuilder | null = null;

  /** The latch must be held. `h` is the entry in the view, and `decoder` reads its shard's compressed strings. */
  constructor(view: VersionView, h: Handle, to: Keyspace, decoder: FrameDecoder | undefined) {
    this.to = to;
    this.view = view;
    this.h = h;
    this.source = new ViewedEntry(view, decoder);
    this.source.entry(h);
    const { type, expiry, clock, isRaw, encoding } = this.source;
    this.value = { type, expiry, clock, isRaw, encoding, text: null, root: 0 };
  }

  read(): void {
    if (this.value.type === TYPE_STRING) this.readString();
    else if (this.writer === null && this.method === 'block') this.copyBlock();
    else this.isRead = !(this.writer ??= this.openWriter()).step(THRESHOLDS.copiedElementsPerStep);
  }

  private get method(): CopyMethod {
    return dataTypeOf(this.value.type).copy(this.value.encoding);
  }

  private readString(): void {
    this.source.entry(this.h);
    const at = this.copiedBytes;
    const bytes = this.source.stringBytes(at, at + THRESHOLDS.copiedBytesPerStep);
    this.value.text ??= newPooledBuffer(bytes.length);
    this.copiedBytes += bytes.copy(this.value.text, at, at, Math.min(at + THRESHOLDS.copiedBytesPerStep, bytes.length));
    this.isRead = this.copiedBytes === bytes.length;
  }

  private copyBlock(): void {
    const { view, to } = this;
    view.open(this.source.word as Handle);
    requireCapacity(to, view.bytes);
    const root = (this.value.root = to.arena.allocate(view.bytes));
    view.buf.copy(to.arena.buf[segmentOf(root)], byteIndex(root), view.byte, view.byte + view.bytes);
    this.isRead = true;
  }

  private openWriter(): RdbValueWriter {
    const writer = new RdbValueWriter(this.view.another(), new RdbWriter(), undefined);
    writer.out.packs = false;
    writer.dialect = EXACT_DIALECT;
    writer.entry(this.h);
    this.rdbType = writer.rdbType();
    const { method } = this;
    if (typeof method === 'function') this.builder = method(this.to, this.rdbType, this.value.encoding);
    writer.begin();
    return writer;
  }

  /**
   * Adds the most recently read chunk to the copy; call it after each `read`. Like `read`, it can throw
   * CopyTooLargeError.
   */
  build(): void {
    if (this.writer === null) return;
    const { out } = this.writer;
    if (this.builder === null && !this.isRead) return;
    const from = new RdbReader(out.buf, 0, out.pos);
    if (this.builder === null) return this.buildWhole(from);
    requireCapacity(this.to, 2 * out.pos);
    this.keep(this.builder(from, this.value));
    out.clear();
  }

  private keep({ root, encoding }: Structure): void {
    this.value.root = root;
    this.value.encoding = encoding;
  }

  private buildWhole(from: RdbReader): void {
    const reader = new RdbValueReader(this.to);
    reader.keepsForm = true;
    if (reader.read(this.rdbType, from) !== READ.ok) throw reader.damage ?? new CopyTooLargeError();
    this.keep(reader);
  }

  /** Frees a copy that will not be stored under a key. */
  drop(): void {
    const { type, root, encoding } = this.value;
    if (root !== 0) this.to.values.drop(type, root, encoding);
  }
}
