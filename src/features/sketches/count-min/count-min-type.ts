/**
 * The DataType of count-min sketches (Cormode and Muthukrishnan, 2005). The byte array of the sketch holds `depth` rows
 * of `width` 32-bit counters. They are saved in Redis's format:
 *
 *   | width | depth | sum of all increments | counters |
 */
import {
  readBigPart,
  readNumberPart,
  writeBigPart,
  writeNumberPart,
} from '../../../storage/keyspace/rdb/module-values.ts';
import { MAX_SKETCH_BYTES, type Sketch, type SketchView } from '../sketch.ts';
import { buildSketch, check, readRange, type SketchShape, sketchType, writeRange } from '../sketch-type.ts';

/** The fields of the sketch. The sum of all increments has 64 bits, and is stored in two halves. */
export const COUNT_MIN = { width: 0, depth: 1, totalHigh: 2, totalLow: 3 } as const;

/** Returns the shape of an empty sketch. */
export function countMinShape(width: number, depth: number): SketchShape {
  return { fields: [width, depth], bytes: 4 * width * depth };
}

/** Returns the sum of all increments, modulo 2^64. */
export function totalOf(sketch: SketchView): bigint {
  return (BigInt(sketch.get(COUNT_MIN.totalHigh)) << 32n) | BigInt(sketch.get(COUNT_MIN.totalLow));
}

/** Stores the sum of all increments, modulo 2^64. */
export function setTotal(sketch: Sketch, total: bigint): void {
  sketch.set(COUNT_MIN.totalHigh, Number(BigInt.asUintN(32, total >> 32n)));
  sketch.set(COUNT_MIN.totalLow, Number(BigInt.asUintN(32, total)));
}

export const COUNT_MIN_TYPE = sketchType({
  id: 13,
  name: 'CMSk-TYPE',
  version: 0,
  *write(sketch, out) {
    writeNumberPart(out, sketch.get(COUNT_MIN.width));
    writeNumberPart(out, sketch.get(COUNT_MIN.depth));
    writeBigPart(out, totalOf(sketch));
    yield* writeRange(sketch, out, 0, sketch.bytes);
  },
  *read(from, sink, refuse) {
    const shape = countMinShape(readNumberPart(from), readNumberPart(from));
    const total = readBigPart(from);
    check(shape.bytes > 0, 'no counters');
    if (shape.bytes > MAX_SKETCH_BYTES) refuse('a count-min sketch is larger than 512 MiB');
    const counters = yield* readRange(from, shape.bytes);
    setTotal(yield* buildSketch(sink, shape, [counters]), total);
  },
});
