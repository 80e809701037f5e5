/**
 * The open bucket of a compaction rule in Redis's files: its start, whether it has samples, and the state that the
 * rule's aggregator needs. The other fields of an Aggregate are not saved.
 */
import {
  readBigPart,
  readDoublePart,
  readNumberPart,
  writeBigPart,
  writeDoublePart,
  writeNumberPart,
} from '../../storage/keyspace/rdb/module-values.ts';
import type { RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { Aggregate, bucketEnd, bucketStart, NO_BUCKET } from './aggregate.ts';
import type { RuleDefinition } from './series-links.ts';

/** Redis's start of a rule that has seen no sample. */
const NO_START = 2n ** 64n - 1n;

/** Writes the open bucket of a rule. */
export function writeOpenBucket(out: RdbWriter, rule: RuleDefinition, open: Aggregate): void {
  const { aggregator } = rule;
  const doubles = (...values: number[]): void => {
    for (const value of values) writeDoublePart(out, Number.isNaN(value) ? Number.NaN : value);
  };
  const numbers = (...values: number[]): void => {
    for (const value of values) writeNumberPart(out, Math.min(Math.max(value || 0, 0), Number.MAX_SAFE_INTEGER));
  };
  const { count, start, lastAt } = open;
  writeBigPart(out, start === NO_BUCKET ? NO_START : BigInt(start));
  numbers(Number(open.hasSamples(aggregator)));
  if (aggregator === 'min' || aggregator === 'max' || aggregator === 'range') {
    const hasMax = count > 0 && aggregator !== 'min';
    const hasMin = count > 0 && aggregator !== 'max';
    doubles(hasMax ? open.max : -Number.MAX_VALUE, hasMin ? open.min : Number.MAX_VALUE);
  } else if (aggregator === 'avg') {
    doubles(open.sum, count);
    numbers(0);
  } else if (aggregator === 'first') {
    doubles(count === 0 ? 0 : open.first);
    numbers(Number(count === 0));
  } else if (aggregator === 'twa') {
    const hasPredecessor = !Number.isNaN(lastAt) && open.areaFrom === start;
    doubles(open.area);
    numbers(lastAt);
    doubles(open.last);
    numbers(start, start === NO_BUCKET ? 0 : bucketEnd(rule, start), open.areaFrom, lastAt);
    numbers(Number(!hasPredecessor), count, 0);
  } else if (aggregator.includes('.')) {
    doubles(open.sum, open.squares);
    numbers(count);
  } else doubles(open.result(aggregator));
}

/** Reads what `writeOpenBucket` writes. Throws DamagedRdbError. */
export function readOpenBucket(from: RdbReader, rule: RuleDefinition): Aggregate {
  const { aggregator } = rule;
  const double = (): number => readDoublePart(from);
  const number = (): number => Math.min(Number(readBigPart(from)), Number.MAX_SAFE_INTEGER);
  const open = new Aggregate();
  const start = readBigPart(from);
  if (start <= Number.MAX_SAFE_INTEGER) open.open(bucketStart(rule, Number(start)));
  open.count = Math.min(readNumberPart(from), 1);
  if (aggregator === 'min' || aggregator === 'max' || aggregator === 'range') {
    const [max, min] = [double(), double()];
    if (open.count > 0) Object.assign(open, { max, min });
  } else if (aggregator === 'avg') {
    [open.sum, open.count] = [double(), double()];
    // After an overflow of the sum, Redis stores the mean.
    if (number() !== 0) open.sum *= open.count;
  } else if (aggregator === 'first') [open.first] = [double(), number()];
  else if (aggregator === 'twa') {
    const [area, lastAt, last] = [double(), number(), double()];
    const [, , areaFrom, , isFirstBucket, count] = Array.from({ length: 7 }, number);
    if (count > 0) Object.assign(open, { area, areaFrom });
    open.count = count;
    open.follow(count > 0 || isFirstBucket === 0 ? { timestamp: lastAt, value: last } : null);
  } else if (aggregator.includes('.')) [open.sum, open.squares, open.count] = [double(), double(), number()];
  else if (aggregator === 'sum' || aggregator === 'last') open[aggregator] = double();
  else if (aggregator === 'countnan') open.nans = double();
  else open.count = double();
  return open;
}
