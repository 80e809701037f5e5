/**
 * The operations that the core requires of a value type. They let the core delete, expire, evict, rename, copy, dump,
 * save, replicate and move a key of the type, and read it from a snapshot. Strings have no DataType, because they
 * are stored in their entries.
 */

import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import type { CompressionCounts } from '../types/compression/compression-counts.ts';
import type { RdbReader } from '../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../types/encodings/rdb-writer.ts';
import type { SizeLimits } from '../types/size-limits.ts';
import type { ValueKind } from '../types/value-kind.ts';
import type { Keyspace } from './keyspace.ts';
import type { Dialect } from './rdb/dialects.ts';

export interface DataType {
  /** The type id that is stored in the entry of a key, from 1 to 15. */
  readonly id: number;
  /** The reply of the command TYPE. */
  readonly name: string;
  /**
   * The RDB types in files and DUMP payloads that `read` and `skip` accept: RDB_TYPE numbers, or additional numbers
   * below the RDB opcodes.
   */
  readonly rdbTypes: readonly number[];
  /**
   * The module id (see the function `moduleId`), if values are serialized in the format of a Redis module. A serialized
   * value begins with this id, and `read` and `skip` must consume it.
   */
  readonly moduleId?: bigint;
  /** The module ids of additional formats that `read` and `skip` accept, such as the formats of other servers. */
  readonly otherModuleIds?: readonly bigint[];
  /**
   * Creates the object that works on this type's values in one shard. `shared` is one root word of the shard, initially
   * 0, for a block that the type's values share. An undo restores the word, and `compressed`, the totals of
   * the shard's compressed list nodes.
   */
  open(
    arena: Arena,
    hasher: HalfSipHash,
    limits: SizeLimits,
    shared: Int32Array,
    compressed: CompressionCounts,
  ): ValueKind;
  /**
   * Creates a writer that serializes values to RDB. The writer must read blocks only through views from
   * `blocks.another()`, which may show a snapshot of an earlier point in time.
   */
  writer(blocks: BlockView, out: RdbWriter): StructureWriter;
  /** Reads a whole value into `sink`. Throws DamagedRdbError. */
  read(rdbType: number, from: RdbReader, sink: ValueSink): void;
  /** Like `read`, but yields between elements. Returns null for an RDB type that is used only for small values. */
  readInSteps(rdbType: number, from: RdbReader, sink: ValueSink): Iterable<void> | null;
  /** Advances `from` past a value without loading it. */
  skip(rdbType: number, from: RdbReader): void;
  /**
   * Returns the method by which a value with this encoding is copied for CLIENT SNAPSHOT. COPY and RENAME also use the
   * method `block`.
   */
  copy(encoding: number): CopyMethod;
  /**
   * Builds a copy of a live value of `from` in `sink` without serializing it, and yields after a few KiB. If the method
   * is absent or returns null, COPY and RENAME serialize the value and read it again.
   */
  clone?(from: Keyspace, value: Structure, sink: ValueSink): Iterable<void> | null;
  /** Returns an upper bound on the size of a value's DUMP payload, for a type whose payload can exceed its memory. */
  payloadBytes?(ks: Keyspace, root: Handle): number;
  /** Returns the other keys that a write to a value may change, as latin1 strings (rule "linked keys"). */
  linkedKeys?(ks: Keyspace, root: Handle): string[];
  /** Adds the value of entry `h` to `digest`, with the functions of value-digest.ts. */
  digest(digest: Buffer, ks: Keyspace, h: Handle): void;
  /**
   * Moves the blocks of a value out of sparse slabs, using the methods of `mover`. Returns true if a loop of `mover`
   * was interrupted; the next step then calls `defragment` again. The keyspace moves the root block itself, so no block
   * of the value may refer to the root.
   */
  defragment(ks: Keyspace, root: Handle, encoding: number, mover: BlockMover): boolean;
}

/** Serializes non-string values to RDB, one value at a time. */
export interface StructureWriter {
  /** Returns the RDB type that `begin` will write for this value and dialect. */
  rdbType(root: Handle, encoding: number, dialect: Dialect): number;
  /**
   * Returns true if serializing the value in this dialect loses data. A type that every dialect represents fully can
   * omit this method.
   */
  isLossy?(root: Handle, encoding: number, dialect: Dialect): boolean;
  /** Begins to write a value. `entry` is null if the value has no key. Returns true if `step` must write the rest. */
  begin(root: Handle, encoding: number, dialect: Dialect, entry: KeyRange | null): boolean;
  /** Writes up to `budget` more elements. Returns true while there are more. */
  step(budget: number): boolean;
}

/** The key of a value: keyBuf[keyStart, keyEnd). */
export interface KeyRange {
  readonly keyBuf: Buffer;
  readonly keyStart: number;
  readonly keyEnd: number;
}

/** The root block and the encoding of a value. */
export interface Structure {
  readonly root: Handle;
  readonly encoding: number;
}

/** Receives a value while it is deserialized from RDB. */
export interface ValueSink extends Structure {
  readonly ks: Keyspace;
  /**
   * True if a value that was serialized in a large encoding must keep that encoding, even if it would fit a compact
   * one.
   */
  readonly keepsForm: boolean;
  /** Reserves memory for an element of `bytes` bytes, or throws. */
  readonly reserve: (bytes: number) => void;
  /**
   * Charges work that far exceeds the cost of reading the bytes to the command's budget, and throws if a client's
   * command exceeds that budget (rule "one budget"). Call it only before the first allocation.
   */
  readonly spend: (work: number) => void;
  /**
   * Records the current root and encoding of the partial value. It must be called before anything that can throw or
   * yield, so that the partial value can be freed.
   */
  keep(structure: Structure): void;
}

/**
 * How a value is copied. `block`: the root block is the whole value and contains no handles, so it is copied byte for
 * byte. `whole`: the RDB writer's output is collected, then deserialized in one call. A function: creates a
 * CopyBuilder, which receives the output of each step of the writer.
 */
export type CopyMethod = 'block' | 'whole' | ((to: Keyspace, rdbType: number, encoding: number) => CopyBuilder);

/**
 * Adds the next serialized chunk to a copy, whose root is 0 in the first call, and returns the copy's current root and
 * encoding. The caller has reserved the memory.
 */
export type CopyBuilder = (from: RdbReader, copy: Structure) => Structure;
