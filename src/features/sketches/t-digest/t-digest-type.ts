/**
 * The DataType of t-digests, which are saved in Redis's format:
 *
 *   | compression | min | max | capacity | merged nodes | unmerged nodes | compressions | merged weight |
 *   | unmerged weight | the mean of each merged node | the weight of each merged node |
 *
 * The format has no place for unmerged nodes. Redis compresses a digest before it saves it; Skein saves all nodes as
 * merged nodes, in sorted order (see the invariant in centroids.ts).
 */
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import {
  readDoublePart,
  readNumberPart,
  writeDoublePart,
  writeNumberPart,
} from '../../../storage/keyspace/rdb/module-values.ts';
import { buildSketch, check, ELEMENTS_PER_PAGE, sketchType } from '../sketch-type.ts';
import { capacityOf, DIGEST, digestShape, includeRange, MAX_COMPRESSION, sortedNodes } from './centroids.ts';

const NUMBERS_PER_STEP = 1024;

export const T_DIGEST_TYPE = sketchType({
  id: 15,
  name: 'TDIS-TYPE',
  version: 0,
  *write(sketch, out) {
    const nodes = sortedNodes(sketch);
    const capacity = capacityOf(sketch.get(DIGEST.compression));
    for (const field of [DIGEST.compression, DIGEST.min, DIGEST.max]) writeDoublePart(out, sketch.get(field));
    for (const n of [capacity, nodes.length / 2, 0, sketch.get(DIGEST.compressions)]) writeNumberPart(out, n);
    for (const weight of [sketch.get(DIGEST.weight), 0]) writeDoublePart(out, weight);
    for (const first of [0, 1])
      for (let at = first; at < nodes.length; at += 2) {
        writeDoublePart(out, nodes[at]);
        if (at % (2 * NUMBERS_PER_STEP) === first) yield ELEMENTS_PER_PAGE;
      }
  },
  *read(from, sink, refuse) {
    const [compression, min, max] = Array.from({ length: 3 }, () => readDoublePart(from));
    const [capacity, merged, unmerged, compressions] = Array.from({ length: 4 }, () => readNumberPart(from));
    const total = readDoublePart(from) + readDoublePart(from);
    check(Number.isInteger(compression) && compression > 0 && capacity === capacityOf(compression), 'invalid sizes');
    if (compression > MAX_COMPRESSION) refuse(`a t-digest has a compression above ${MAX_COMPRESSION}`);
    if (total > Number.MAX_SAFE_INTEGER) refuse('a t-digest has 2^53 or more observations');
    // Redis does not compress a digest with one observation, and so omits its node. The value is the minimum.
    const isSingle = merged === 0 && unmerged === 1;
    check(merged <= capacity && (unmerged === 0 || isSingle), 'invalid node counts');
    const nodes = isSingle ? Float64Array.of(min, 1) : newArray(Float64Array, 2 * merged);
    for (const first of [0, 1])
      for (let at = first; at < 2 * merged; at += 2) {
        nodes[at] = readDoublePart(from);
        if (at % (2 * NUMBERS_PER_STEP) === first) yield;
      }
    let weight = 0;
    for (let at = 0; at < nodes.length; at += 2) {
      check(Number.isFinite(nodes[at]) && Number.isInteger(nodes[at + 1]) && nodes[at + 1] > 0, 'an invalid node');
      weight += nodes[at + 1];
    }
    check(weight === total && Number.isFinite(min) && Number.isFinite(max), 'inconsistent nodes');
    const fields = [compression, min, max, nodes.length / 2, weight, compressions];
    const sketch = yield* buildSketch(sink, { ...digestShape(compression), fields }, [Buffer.from(nodes.buffer)]);
    // Rounding may have moved a mean that Redis computed just outside the range.
    for (let at = 0; at < nodes.length; at += 2) includeRange(sketch, nodes[at], nodes[at]);
  },
});
