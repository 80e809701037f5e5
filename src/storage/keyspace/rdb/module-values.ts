/**
 * What the types share that have the form of a Redis module's value in files and payloads:
 *
 *   | module id | parts, each with its kind (MODULE_PART) before it | end mark |
 */
import type { RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { DataType, ValueSink } from '../data-type.ts';
import { MODULE_PART, skipModuleParts } from './rdb-foreign-values.ts';

/**
 * Returns the members of a DataType that read. `readParts` begins behind the id, reads up to and with the end mark, and
 * yields between elements.
 */
export function moduleReaders(
  moduleId: bigint,
  readParts: (from: RdbReader, sink: ValueSink) => Iterable<void>,
): Pick<DataType, 'rdbTypes' | 'moduleId' | 'read' | 'readInSteps' | 'skip'> {
  function* readInSteps(_rdbType: number, from: RdbReader, sink: ValueSink): Generator<void, void> {
    from.bigLength();
    yield* readParts(from, sink);
  }
  return {
    rdbTypes: [],
    moduleId,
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
