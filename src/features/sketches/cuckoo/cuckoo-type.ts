/**
 * The DataType of cuckoo filters, which are saved in Redis's format:
 *
 *   | the fields in CUCKOO | for each sub-filter: its number of buckets, its bytes |
 */
import { readNumberPart, writeNumberPart } from '../../../storage/keyspace/rdb/module-values.ts';
import { MAX_SKETCH_BYTES } from '../sketch.ts';
import { buildSketch, check, readRange, sketchType, writeRange } from '../sketch-type.ts';
import { CUCKOO, type CuckooHeader, cuckooShape, filterSizes, headerOf, isValidHeader } from './cuckoo-filter.ts';

export const CUCKOO_TYPE = sketchType({
  id: 12,
  name: 'MBbloomCF',
  version: 4,
  *write(sketch, out) {
    const header = headerOf(sketch);
    for (const value of Object.values(header)) writeNumberPart(out, value);
    let start = 0;
    for (const size of filterSizes(header)) {
      writeNumberPart(out, size / header.bucketSize);
      yield* writeRange(sketch, out, start, start + size);
      start += size;
    }
  },
  *read(from, sink, refuse) {
    const header = Object.fromEntries(Object.keys(CUCKOO).map((name) => [name, readNumberPart(from)])) as CuckooHeader;
    check(isValidHeader(header), 'invalid parameters');
    const shape = cuckooShape(header);
    if (shape.bytes > MAX_SKETCH_BYTES) refuse('a cuckoo filter is larger than 512 MiB');
    const filters: Buffer[] = [];
    for (const size of filterSizes(header)) {
      check(readNumberPart(from) * header.bucketSize === size, 'a sub-filter of the wrong size');
      filters.push(yield* readRange(from, size));
      yield;
    }
    yield* buildSketch(sink, shape, filters);
  },
});
