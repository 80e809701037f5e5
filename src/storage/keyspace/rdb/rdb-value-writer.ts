/**
 * Serializes values as RDB, for DUMP, snapshots and effects. It reads blocks through a view, so that it can write
 * either the current value or the value in a snapshot. It works in steps, so that a huge value does not hold the latch
 * for long.
 */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import type { CopyOnWriteStore } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { boundedCopy, DetachedFrame, type FrameDecoder, isLongFrame } from '../../types/compression/string-frames.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { StructureWriter } from '../data-type.ts';
import { dataTypeOf } from '../data-type-table.ts';
import { LARGE, TYPE_STRING } from '../entry.ts';
import { ViewedEntry } from '../viewed-entry.ts';
import { type Dialect, OWN_DIALECT } from './dialects.ts';
import { RDB_TYPE, typeCodeOf } from './rdb-types.ts';

/** Writes one value at a time to `out`: call `entry`, `writeType` and `begin`, then `step` until it returns false. */
export class RdbValueWriter extends ViewedEntry {
  readonly out: RdbWriter;
  /** Determines the RDB types in which values are written. */
  dialect: Dialect = OWN_DIALECT;
  /** The writers, indexed by the id of their type. They are created on first use. */
  private readonly writers: (StructureWriter | undefined)[] = [];
  /** The writer of the current value, or null if `step` has nothing to write. */
  private running: StructureWriter | null = null;

  constructor(blocks: BlockView, out: RdbWriter, decoder: FrameDecoder | undefined) {
    super(blocks, decoder);
    this.out = out;
  }

  private get writer(): StructureWriter {
    return (this.writers[this.type] ??= dataTypeOf(this.type).writer(this.blocks, this.out));
  }

  /** Returns the RDB_TYPE that `begin` will write. */
  rdbType(): number {
    return this.type === TYPE_STRING
      ? RDB_TYPE.string
      : this.writer.rdbType(this.word as Handle, this.encoding, this.dialect);
  }

  /** Returns true if the value contains data that the dialect cannot represent, and that will therefore be omitted. */
  isLossy(): boolean {
    return (
      this.type !== TYPE_STRING && this.writer.isLossy?.(this.word as Handle, this.encoding, this.dialect) === true
    );
  }

  /** Writes the number of the RDB_TYPE, and returns that type. */
  writeType(): number {
    const rdbType = this.rdbType();
    this.out.byte(typeCodeOf(rdbType));
    return rdbType;
  }

  /** Begins to write the value; `step` writes the rest. */
  begin(): void {
    this.running = null;
    if (this.type === TYPE_STRING) return this.string();
    const { writer } = this;
    if (writer.begin(this.word as Handle, this.encoding, this.dialect, this)) this.running = writer;
  }

  /** Writes up to `budget` more elements. Returns true while there are more. */
  step(budget: number): boolean {
    if (this.running?.step(budget) === true) return true;
    this.running = null;
    return false;
  }

  // ---- long strings, which a snapshot writes without copying them

  /** The result of `pinString`: the bytes that the entry stores. */
  private pinnedBytes!: Buffer;
  private pinnedBlock: Handle = 0;

  /** Returns true if the value is a LARGE string of more than `bytes` bytes, or has a long frame. */
  isLongString(bytes: number): boolean {
    if (this.isCompressed) return this.hasLongFrame();
    return this.type === TYPE_STRING && (this.meta & LARGE) !== 0 && this.word > bytes;
  }

  private hasLongFrame(): boolean {
    const { blocks } = this;
    if ((this.meta & LARGE) === 0) return isLongFrame(blocks.view, this.keyEnd);
    const frame = blocks.another();
    frame.open(blocks.i32[(this.keyEnd + 3) >> 2] as Handle);
    return isLongFrame(frame.view, frame.byte);
  }

  /** Keeps a long string readable by `pinnedString` until `unpinString`. The latch must be held. */
  pinString(arena: Arena, snapshot: CopyOnWriteStore): void {
    const { blocks } = this;
    this.pinnedBlock = 0;
    if (this.isCompressed && this.word <= THRESHOLDS.latchedCopyBytes) {
      const start = this.openString();
      this.pinnedBytes = boundedCopy(blocks.buf, start, start + this.word);
      return;
    }
    const block = blocks.i32[(this.keyEnd + 3) >> 2] as Handle;
    if (snapshot.copyOf(block) === 0) {
      arena.pin(block);
      this.pinnedBlock = block;
    }
    blocks.open(block);
    this.pinnedBytes = blocks.buf.subarray(blocks.byte, blocks.byte + this.word);
  }

  /** Returns the bytes of the string of `pinString`. It needs no latch. */
  pinnedString(): Buffer {
    if (!this.isCompressed) return this.pinnedBytes;
    const bytes = new DetachedFrame(this.decoder!, this.pinnedBytes).bytes();
    // The output may keep the buffer.
    return boundedCopy(bytes, 0, bytes.length);
  }

  /** Releases the block that `pinString` has pinned. It needs no latch. */
  unpinString(arena: Arena): void {
    if (this.pinnedBlock !== 0) arena.unpin(this.pinnedBlock);
    this.pinnedBlock = 0;
  }

  private string(): void {
    const { blocks, out } = this;
    if (this.isCompressed) {
      const bytes = this.stringBytes();
      return out.string(bytes, 0, bytes.length);
    }
    const start = this.openString();
    out.string(blocks.buf, start, start + this.word);
  }
}
