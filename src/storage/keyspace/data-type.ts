/**
 * Everything that the core needs to know of a type of values, in one object. With it, a key of the type can be deleted,
 * expired, evicted, renamed, copied, dumped, saved, replicated, migrated and read from a snapshot. Strings have no such
 * object: they lie in their entries.
 */

import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import type { RdbReader } from '../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../types/encodings/rdb-writer.ts';
import type { SizeLimits } from '../types/size-limits.ts';
import type { ValueKind } from '../types/value-kind.ts';
import type { Keyspace } from './keyspace.ts';
import type { Dialect } from './rdb/dialects.ts';

export interface DataType {
  /** The number in the entry of a key, from 1 to 15. */
  readonly id: number;
  /** The reply of the command TYPE. */
  readonly name: string;
  /**
   * The forms in files and payloads that `read` and `skip` take: RDB_TYPE numbers, or further ones below the opcodes.
   */
  readonly rdbTypes: readonly number[];
  /**
   * The id of its values if they have the form of a Redis module (`moduleId`). They begin with it, also for `read` and
   * `skip`.
   */
  readonly moduleId?: bigint;
  /** The ids of further forms that `read` and `skip` take, such as those of other servers. */
  readonly otherModuleIds?: readonly bigint[];
  /** Creates the object that works on this type's values in one shard. */
  open(arena: Arena, hasher: HalfSipHash, limits: SizeLimits): ValueKind;
  /**
   * Creates a writer. It must read blocks only through views from `blocks.another()`, which may show an earlier moment.
   */
  writer(blocks: BlockView, out: RdbWriter): StructureWriter;
  /** Reads a whole value into `sink`. Throws DamagedRdbError. */
  read(rdbType: number, from: RdbReader, sink: ValueSink): void;
  /** Does the same, and yields between the elements. Returns null for a form that only small values have. */
  readInSteps(rdbType: number, from: RdbReader, sink: ValueSink): Iterable<void> | null;
  /** Moves `from` behind a value. */
  skip(rdbType: number, from: RdbReader): void;
  /** Says how a value with this encoding is copied for CLIENT SNAPSHOT. COPY and RENAME use `block`, too. */
  copy(encoding: number): CopyMethod;
  /** Adds the value of entry `h` to `digest`, with the functions of value-digest.ts. */
  digest(digest: Buffer, ks: Keyspace, h: number): void;
  /**
   * Moves the blocks of a value out of sparse slabs, with the methods of `mover`. Returns true if a loop of `mover` was
   * interrupted; the next step then calls it again. The keyspace moves the root block itself, so no block of the value
   * may refer to the root.
   */
  defragment(ks: Keyspace, root: number, encoding: number, mover: BlockMover): boolean;
}

/** Writes one value at a time. */
export interface StructureWriter {
  /** Returns the form that `begin` will write. */
  rdbType(root: number, encoding: number, dialect: Dialect): number;
  /** Returns true if that form lacks data of the value. A type that all dialects can hold need not have it. */
  isLossy?(root: number, encoding: number, dialect: Dialect): boolean;
  /** Begins to write a value. Returns true if `step` must write the rest. */
  begin(root: number, encoding: number, dialect: Dialect): boolean;
  /** Writes up to `budget` more elements. Returns true while there are more. */
  step(budget: number): boolean;
}

/** The root block and the encoding of a value. */
export interface Structure {
  readonly root: number;
  readonly encoding: number;
}

/** Takes a value while it is read. */
export interface ValueSink extends Structure {
  readonly ks: Keyspace;
  /** True if a large encoding must stay although the value is small. */
  readonly keepsForm: boolean;
  /** Makes sure that an element of `bytes` fits, or throws. */
  readonly reserve: (bytes: number) => void;
  /**
   * Counts work that is far more than reading the bytes, and throws if a client's command may not do it (rule "one
   * budget"). Call it only before the first allocation.
   */
  readonly spend: (work: number) => void;
  /**
   * Notes where the value is now. It must be called before anything that can throw or yield, so that the value can be
   * freed.
   */
  keep(structure: Structure): void;
}

/**
 * `block`: the root block is the whole value, and has no handles in it. `whole`: the writer's output is collected, then
 * read at once. A function creates a builder, which gets the output of each step of the writer.
 */
export type CopyMethod = 'block' | 'whole' | ((to: Keyspace, rdbType: number, encoding: number) => CopyBuilder);

/** Adds a piece to a copy whose root is 0 at first, and returns where the copy is now. Space for it is reserved. */
export type CopyBuilder = (from: RdbReader, copy: Structure) => Structure;
