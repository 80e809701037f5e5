/**
 * Helpers for types that are serialized as Redis module values in RDB files and DUMP payloads. A module value is a
 * sequence of typed fields, called parts:
 *
 *   | module id | parts, each preceded by its kind (MODULE_PART) | end mark |
 */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { DataType, ValueSink } from '../data-type.ts';
import { MODULE_PART, skipModuleParts } from './rdb-foreign-values.ts';
import { ForeignValueError, moduleName } from './rdb-unknown.ts';

/** Reads a module value from just after its module id, up to and including the end mark. Yields between elements. */
type PartsReader = (from: RdbReader, sink: ValueSink) => Iterable<void>;

/**
 * Returns the deserialization members of a DataType. Values with `moduleId` are read by `readParts`; `otherForms` lists
 * additional module ids with their readers.
 */
export function moduleReaders(
  moduleId: bigint,
  readParts: PartsReader,
  otherForms: readonly (readonly [id: bigint, read: PartsReader])[] = [],
): Pick<DataType, 'rdbTypes' | 'moduleId' | 'otherModuleIds' | 'read' | 'readInSteps' | 'skip'> {
  const others = new Map(otherForms);
  function* readInSteps(_rdbType: number, from: RdbReader, sink: ValueSink): Generator<void, void> {
    yield* (others.get(from.bigLength()) ?? readParts)(from, sink);
  }
  return {
    rdbTypes: [],
    moduleId,
    otherModuleIds: [...others.keys()],
    readInSteps,
    read(rdbType, from, sink) {
      for (const _ of readInSteps(rdbType, from, sink));
    },
    skip(_rdbType, from) {
      from.bigLength();
      skipModuleParts(from);
    },
  };
}

/** Writes a non-negative integer as an `unsigned` part of a module value. */
export function writeNumberPart(out: RdbWriter, n: number): void {
  out.length(MODULE_PART.unsigned);
  out.length(n);
}

/** Writes a `double` part of a module value. */
export function writeDoublePart(out: RdbWriter, x: number): void {
  out.length(MODULE_PART.double);
  out.double(x);
}

/** Writes bytes[start, end) as a `string` part of a module value. */
export function writeStringPart(out: RdbWriter, bytes: Buffer, start = 0, end = bytes.length): void {
  out.length(MODULE_PART.string);
  out.string(bytes, start, end);
}

/** Reads the kind of the next part, and throws DamagedRdbError if it is not `kind`. */
export function expectPart(from: RdbReader, kind: keyof typeof MODULE_PART): void {
  if (from.length() !== MODULE_PART[kind]) throw new DamagedRdbError(`a module value lacks an expected ${kind} field`);
}

/** Reads what `writeNumberPart` writes. Throws DamagedRdbError. */
export function readNumberPart(from: RdbReader): number {
  expectPart(from, 'unsigned');
  return from.length();
}

/** Reads what `writeDoublePart` writes. Throws DamagedRdbError. */
export function readDoublePart(from: RdbReader): number {
  expectPart(from, 'double');
  return from.double();
}

/** Reads an `unsigned` part of up to 64 bits. Throws DamagedRdbError. */
export function readBigPart(from: RdbReader): bigint {
  expectPart(from, 'unsigned');
  return from.bigLength();
}

/** Writes what `readBigPart` reads. */
export function writeBigPart(out: RdbWriter, n: bigint): void {
  out.length(MODULE_PART.unsigned);
  out.bigLength(n);
}

/**
 * Reads a string part into a new buffer, and yields while it reads a long string. Throws DamagedRdbError, also if the
 * string is longer than `maxBytes`.
 */
export function* readStringPart(from: RdbReader, maxBytes: number): Generator<void, Buffer> {
  const checked = (bytes: number): number => {
    if (bytes > maxBytes) throw new DamagedRdbError('a module value contains a string that is too long');
    return bytes;
  };
  expectPart(from, 'string');
  let long: Buffer | null = null;
  yield* from.stringInParts((bytes) => (long = newBuffer(checked(bytes))));
  return long ?? copyOf(from.sBuf, from.sStart, from.sStart + checked(from.sEnd - from.sStart));
}

/**
 * Throws ForeignValueError for a value with module id `id` that may be valid, but contains something that Skein does
 * not support. The reader must be positioned at the start of a part, so that a load can skip the remaining parts and
 * omit the key.
 */
export function throwUnsupportedModuleValue(id: bigint, what: string): never {
  throw new ForeignValueError(moduleName(id), what);
}
