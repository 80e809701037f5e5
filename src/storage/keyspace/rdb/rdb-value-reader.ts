/**
 * Reads values of all RDB types: those of Redis 2.6 to 7.2, hashes with field expiry times of Redis 7.4 and Valkey 9,
 * and streams of Redis 8. The result is a structure of the shard that has no key yet; after an error everything is
 * freed.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { DataType, Structure, ValueSink } from '../data-type.ts';
import { dataTypeForRdbType } from '../data-type-table.ts';
import { TYPE_STRING } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import { RDB_TYPE } from './rdb-types.ts';

/** The space that an element may need besides its bytes: headers, index, growth of tables. */
const ELEMENT_SLACK_BYTES = 512 * 1024;

/** Outcomes of `read`. */
export const READ = { ok: 0, damaged: 1, outOfMemory: 2, empty: 3 } as const;

class OutOfMemoryError extends Error {}

/** Decodes RDB values into the arena of one shard, and leaves each result in its registers. */
export class RdbValueReader implements ValueSink {
  /**
   * Registers of `read`: the type; root and encoding of a structure. A string is sBuf[sStart, sEnd) of the RdbReader.
   */
  type = TYPE_STRING;
  root: Handle = 0;
  encoding = 0;
  /** Register of `readInSteps`: the private block that has a long string (Arena.allocatePrivate), or 0. */
  block: Handle = 0;
  /** The error that explains why the last value could not be read. */
  damage: DamagedRdbError | null = null;
  /**
   * If true, a value that was serialized in a large encoding keeps it, even if the value is small. Exact copies of
   * Skein's own values require this.
   */
  keepsForm = false;
  /**
   * Charges work to a budget; does nothing by default. A command that reads a value in a single step sets this to
   * charge its own budget. `read` propagates any error that it throws.
   */
  spend: (work: number) => void = () => {};
  readonly ks: Keyspace;

  constructor(ks: Keyspace) {
    this.ks = ks;
  }

  /** Reads a value; returns one of READ. The caller owns the structure. */
  read(rdbType: number, from: RdbReader): number {
    this.root = 0;
    try {
      this.readValue(rdbType, from);
      return READ.ok;
    } catch (error) {
      return this.failure(error);
    }
  }

  /**
   * Like `read`, but yields after about every `stepBytes` bytes of input, and after each step that consumes no input
   * because it processes bytes that were read earlier. While it is suspended, other commands may run, and the caller
   * may free the partial value with `drop`.
   */
  *readInSteps(rdbType: number, from: RdbReader, stepBytes: number): Generator<void, number> {
    this.root = 0;
    try {
      let stepStart = from.offset;
      let partStart = from.offset;
      for (const _ of this.readParts(rdbType, from)) {
        const hasRead = from.offset > partStart;
        partStart = from.offset;
        if (hasRead && from.offset - stepStart < stepBytes) continue;
        stepStart = from.offset;
        yield;
      }
      return READ.ok;
    } catch (error) {
      return this.failure(error);
    }
  }

  /**
   * Like `readInSteps`, for a value of `type` that the iterable `steps` builds in this sink. Yields whenever `steps`
   * yields.
   */
  *buildInSteps(type: number, steps: Iterable<void>): Generator<void, number> {
    this.type = type;
    this.root = 0;
    try {
      yield* steps;
      return READ.ok;
    } catch (error) {
      return this.failure(error);
    }
  }

  /**
   * Returns an iterable that reads the value incrementally if its RDB type is used for large values; other types are
   * read immediately. `read` avoids generators because they would slow down loading.
   */
  private readParts(rdbType: number, from: RdbReader): Iterable<void> {
    if (rdbType === RDB_TYPE.string) {
      this.type = TYPE_STRING;
      return from.stringInParts((bytes) => this.openBlock(bytes));
    }
    const parts = this.selectDataType(rdbType, from).readInSteps(rdbType, from, this);
    if (parts !== null) return parts;
    this.readValue(rdbType, from);
    return [];
  }

  private openBlock(bytes: number): Buffer {
    const { arena } = this.ks;
    this.block = arena.allocatePrivate(bytes);
    if (this.block === 0) throw new OutOfMemoryError();
    return arena.bytesOf(this.block, bytes);
  }

  /** Frees the value that was read. */
  drop(): void {
    if (this.root !== 0) this.ks.values.drop(this.type, this.root, this.encoding);
    if (this.block !== 0) this.ks.arena.unpin(this.block);
    this.root = this.block = 0;
  }

  private failure(error: unknown): number {
    this.drop();
    if (error instanceof OutOfMemoryError || isAllocationFailure(error)) return READ.outOfMemory;
    if (!(error instanceof DamagedRdbError)) throw error;
    this.damage = error;
    return error instanceof EmptyValueError ? READ.empty : READ.damaged;
  }

  private readValue(rdbType: number, from: RdbReader): void {
    if (rdbType !== RDB_TYPE.string) return this.selectDataType(rdbType, from).read(rdbType, from, this);
    this.type = TYPE_STRING;
    from.string();
    this.reserve(from.sEnd - from.sStart);
  }

  private selectDataType(rdbType: number, from: RdbReader): DataType {
    const type = dataTypeForRdbType(rdbType, from);
    this.type = type.id;
    return type;
  }

  readonly reserve = (bytes: number): void => {
    if (!this.ks.reserve(bytes + ELEMENT_SLACK_BYTES)) throw new OutOfMemoryError();
  };

  keep({ root, encoding }: Structure): void {
    this.root = root;
    this.encoding = encoding;
  }
}
