/** Builds the DataType of a kind of sketch from the reader and the writer of Redis's module format for it. */
import type { DataType, ValueSink } from '../../storage/keyspace/data-type.ts';
import {
  expectPart,
  moduleReaders,
  readStringPart,
  throwUnsupportedModuleValue,
  writeStringPart,
} from '../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { mixInto } from '../../storage/keyspace/value-digest.ts';
import { DamagedRdbError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { frameBytes, PAGE_BYTES, Sketch, Sketches, SketchView } from './sketch.ts';

/** Serializing one page counts as this many elements against the step budget. */
export const ELEMENTS_PER_PAGE = 16;

interface SketchFormat {
  /** The type id in a key's entry. */
  readonly id: number;
  /** The name and the encoding version of Redis's module type. */
  readonly name: string;
  readonly version: number;
  /**
   * Writes the parts between the module id and the end mark, and yields how many elements it has written. The digest
   * is computed from these bytes, so with `isDigest` they must omit whatever Redis would not preserve.
   */
  write(sketch: SketchView, out: RdbWriter, isDigest: boolean): Generator<number, void>;
  /** Reads the same parts. Calls `refuse` between two parts if the sketch may be valid but exceeds Skein's limits. */
  read(from: RdbReader, sink: ValueSink, refuse: (what: string) => never): Generator<void, unknown>;
}

/** Returns the DataType for sketches that are saved in this format. */
export function sketchType({ id, name, version, write, read }: SketchFormat): DataType {
  const module = moduleId(name, version);
  return {
    id,
    name,
    open: (arena) => new Sketches(arena),
    writer(blocks, out) {
      const view = blocks.another();
      let steps: Generator<number, void>;
      return {
        rdbType: () => RDB_TYPE.moduleValue,
        begin(root) {
          out.bigLength(module);
          steps = write(new SketchView(view, root), out, false);
          return true;
        },
        step(budget) {
          for (let step = steps.next(); !step.done; step = steps.next()) {
            budget -= step.value;
            if (budget <= 0) return true;
          }
          out.length(MODULE_PART.end);
          return false;
        },
      };
    },
    ...moduleReaders(module, function* (from, sink) {
      yield* read(from, sink, (what) => throwUnsupportedModuleValue(module, what));
      expectPart(from, 'end');
    }),
    copy: () => 'whole',
    digest(digest, ks, h) {
      const out = new RdbWriter();
      out.packs = false;
      const steps = write(new Sketch(ks.arena, ks.structure(h)), out, true);
      for (let isDone = false; !isDone; out.pos = 0) {
        isDone = steps.next().done === true;
        mixInto(digest, out.buf.subarray(0, out.pos));
      }
    },
    defragment: (ks, root, _encoding, mover) => (ks.values.kind(id) as Sketches).defragment(root, mover),
  };
}

/** Throws DamagedRdbError unless `isValid`. */
export function check(isValid: boolean, what: string): void {
  if (!isValid) throw new DamagedRdbError(`a sketch has ${what}`);
}

/**
 * Writes the bytes [start, end) of a sketch as one string part. More than a page is written in steps, and therefore
 * without compression.
 */
export function* writeRange(sketch: SketchView, out: RdbWriter, start: number, end: number): Generator<number, void> {
  if (end - start <= PAGE_BYTES) {
    writeStringPart(out, sketch.copy(start, end));
    return yield ELEMENTS_PER_PAGE;
  }
  out.length(MODULE_PART.string);
  out.length(end - start);
  for (let at = start; at < end; yield ELEMENTS_PER_PAGE) {
    const part = sketch.part(at, end);
    out.raw(part, 0, part.length);
    at += part.length;
  }
}

/** Reads a string part of exactly `bytes` bytes. Throws DamagedRdbError. */
export function* readRange(from: RdbReader, bytes: number): Generator<void, Buffer> {
  const range = yield* readStringPart(from, bytes);
  check(range.length === bytes, 'an array of the wrong length');
  return range;
}

/** The initial state of a sketch, whose byte array is filled with zeros. */
export interface SketchShape {
  readonly fields: readonly number[];
  readonly bytes: number;
  readonly strings?: number;
}

/** Builds a sketch in `sink` whose byte array begins with the concatenation of `ranges`. Yields after each page. */
export function* buildSketch(sink: ValueSink, shape: SketchShape, ranges: readonly Buffer[]): Generator<void, Sketch> {
  sink.reserve(frameBytes(shape.bytes, shape.strings));
  const sketch = Sketch.frame(sink.ks.arena, shape.fields, shape.bytes, shape.strings);
  sink.keep({ root: sketch.root, encoding: 0 });
  for (let page = 0; page < sketch.pages; page++, yield) {
    sink.reserve(PAGE_BYTES);
    sketch.addPage(page);
  }
  let offset = 0;
  for (const range of ranges) {
    for (let at = 0; at < range.length; at += PAGE_BYTES, yield)
      sketch.write(offset + at, range.subarray(at, at + PAGE_BYTES));
    offset += range.length;
  }
  return sketch;
}
