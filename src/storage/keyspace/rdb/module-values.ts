/**
 * What the types share that have the form of a Redis module's value in files and payloads:
 *
 *   | module id | parts, each with its kind (MODULE_PART) before it | end mark |
 */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { newBuffer } from '../../../../native-free-shm/system-room.ts';
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { DataType, ValueSink } from '../data-type.ts';
import { MODULE_PART, skipModuleParts } from './rdb-foreign-values.ts';
import { ForeignValueError, moduleName } from './rdb-unknown.ts';

/** Begins behind the id, reads up to and with the end mark, and yields between elements. */
type PartsReader = (from: RdbReader, sink: ValueSink) => Iterable<void>;

/** Returns the members of a DataType that read: the form with `moduleId`, and `otherForms` by their ids. */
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

/** Writes a whole number that is not negative as a part. */
export function writeNumberPart(out: RdbWriter, n: number): void {
  out.length(MODULE_PART.unsigned);
  out.length(n);
}

/** Reads the kind of the next part. Throws DamagedRdbError if it is another one. */
export function expectPart(from: RdbReader, kind: keyof typeof MODULE_PART): void {
  if (from.length() !== MODULE_PART[kind])
    throw new DamagedRdbError(`the value of a module lacks a part of the kind ${kind}`);
}

/** Reads what `writeNumberPart` writes. Throws DamagedRdbError. */
export function readNumberPart(from: RdbReader): number {
  expectPart(from, 'unsigned');
  return from.length();
}

/** Returns a string part in a buffer of its own, and yields within a long one. Throws DamagedRdbError. */
export function* readStringPart(from: RdbReader, maxBytes: number): Generator<void, Buffer> {
  const checked = (bytes: number): number => {
    if (bytes > maxBytes) throw new DamagedRdbError('the value of a module has a part that is too long');
    return bytes;
  };
  expectPart(from, 'string');
  let long: Buffer | null = null;
  yield* from.stringInParts((bytes) => (long = newBuffer(checked(bytes))));
  return long ?? copyOf(from.sBuf, from.sStart, from.sStart + checked(from.sEnd - from.sStart));
}

/**
 * Gives up a value of the form `id` that may be sound, but has something that Skein cannot use. The reader must be
 * before a part, so that a load can skip the rest and leave the key out.
 */
export function refuseModuleValue(id: bigint, what: string): never {
  throw new ForeignValueError(moduleName(id), what);
}
