/**
 * The open bucket of a compaction rule in Redis's files: its start, whether it has samples, and the state that the
 * rule's aggregator needs. The other fields of an Aggregate are not saved.
 *
 * That format has no room for the rest of a RuleState. So a rule that needs it is followed by a *state rule*, whose
 * destination is STATE_PREFIX and the numbers in base64. No such key exists, so other readers take the rule as
 * inactive.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import {
  readBigPart,
  readDoublePart,
  readNumberPart,
  writeBigPart,
  writeDoublePart,
  writeNumberPart,
} from '../../storage/keyspace/rdb/module-values.ts';
import { DamagedRdbError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { Aggregate, type Aggregator, bucketEnd, bucketStart, isVariance, NO_BUCKET } from './aggregate.ts';
import { CHUNK } from './gorilla.ts';
import { NOTHING_FREED, RuleState, STATE_NUMBERS } from './rule-state.ts';
import type { RuleDefinition } from './series-links.ts';
import type { SeriesStore } from './series-store.ts';

/** Redis's start of a rule that has seen no sample. */
const NO_START = 2n ** 64n - 1n;
const STATE_PREFIX = 'skein:rule-state:';
const STATE_BYTES = 8 * STATE_NUMBERS;
const STATE_NAME_BYTES = STATE_PREFIX.length + 4 * Math.ceil(STATE_BYTES / 3);
/** The aggregators for which the freed samples of the open bucket follow from its aggregate and the stored samples. */
const SUBTRACTABLE: readonly Aggregator[] = ['sum', 'avg', 'count', 'countnan', 'countall', 'last'];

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
  } else if (isVariance(aggregator)) {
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
  } else if (isVariance(aggregator)) {
    [open.sum, open.squares, open.count] = [double(), double(), number()];
    if (open.count > 0) Object.assign(open, { first: 0, shiftedSum: open.sum, shiftedSquares: open.squares });
  } else if (aggregator === 'sum' || aggregator === 'last') open[aggregator] = double();
  else if (aggregator === 'countnan') open.nans = double();
  else open.count = double();
  return open;
}

// ---- state rules

/** Returns the destination of the state rule that follows a rule, or null if the rule needs none. */
export function stateRuleName(rule: RuleDefinition, state: RuleState, retention: number): string | null {
  if (retention === 0 && state.freedUntil === NOTHING_FREED && !state.isReopened) return null;
  // Copies of a series differ in the fields that their aggregator does not use, but must have the same payload.
  const saved = new RuleState();
  const { open, previous, freed, freedUntil, isReopened } = state;
  Object.assign(saved, { freed, freedUntil, isReopened }, state.isIncomplete(open.start) && { previous });
  if (isVariance(rule.aggregator)) copyShift(saved.open, open);
  const numbers = new Float64Array(STATE_NUMBERS);
  saved.save(numbers, 0);
  return (
    STATE_PREFIX + Buffer.from(numbers.map((one) => (Number.isNaN(one) ? Number.NaN : one)).buffer).toString('base64')
  );
}

function copyShift(to: Aggregate, { first, shiftedSum, shiftedSquares }: Aggregate): void {
  Object.assign(to, { first, shiftedSum, shiftedSquares });
}

/** Returns true if a saved rule with this destination is a state rule. */
export function isStateRuleName(name: string): boolean {
  return name.length === STATE_NAME_BYTES && name.startsWith(STATE_PREFIX);
}

/** Returns the state of a rule with this open bucket and this state rule. Throws DamagedRdbError. */
export function stateOfName(name: string, rule: RuleDefinition, open: Aggregate): RuleState {
  const bytes = Buffer.alloc(STATE_BYTES);
  bytes.write(name.slice(STATE_PREFIX.length), 'base64');
  const state = new RuleState().load(new DataView(bytes.buffer, bytes.byteOffset), 0);
  const { previous, freed, freedUntil } = state;
  const isStart =
    freed.start === NO_BUCKET || (Number.isSafeInteger(freed.start) && freed.start === bucketStart(rule, freed.start));
  if (!isStart || !(freedUntil >= freed.start) || (previous.start !== NO_BUCKET && previous.start !== open.start))
    throw new DamagedRdbError('a time series has an invalid rule');
  if (isVariance(rule.aggregator)) copyShift(open, state.open);
  state.open.copy(open);
  return state;
}

// ---- rules that have not seen what retention has freed

/** Returns the start of the bucket that retention may have freed in part, or NO_BUCKET. */
function partlyFreedBucket(store: SeriesStore, root: Handle, rule: RuleDefinition): number {
  const first = store.firstTimestamp(root);
  const start = bucketStart(rule, first);
  return start < Math.min(first, store.oldestRetained(root)) ? start : NO_BUCKET;
}

/** Returns the state of a rule for an existing series. As in Redis, its first bucket may lack the earlier samples. */
export function stateOfNewRule(store: SeriesStore, root: Handle, rule: RuleDefinition): RuleState {
  const state = new RuleState();
  const start = partlyFreedBucket(store, root, rule);
  if (start !== NO_BUCKET && bucketEnd(rule, start) <= store.lastTimestamp(root))
    state.freedUntil = bucketEnd(rule, start) - 1;
  return state;
}

/**
 * Returns the state of a rule that was saved without a state rule, as far as its open bucket and the samples of the
 * loaded series show it. Yields after each chunk that it reads.
 */
export function* inferState(
  store: SeriesStore,
  root: Handle,
  rule: RuleDefinition,
  open: Aggregate,
): Generator<void, RuleState> {
  const state = stateOfNewRule(store, root, rule);
  const { aggregator } = rule;
  const isPartlyFreed = open.start !== NO_BUCKET && open.start === partlyFreedBucket(store, root, rule);
  state.open.copy(open);
  if (isVariance(aggregator) && open.count > 0) {
    // The unshifted sums may have lost the variance. A rule that is younger than its bucket has seen the last samples.
    const all = yield* aggregateStored(store, root, open.start, 0);
    const seen = all.count > open.count ? yield* aggregateStored(store, root, open.start, all.count - open.count) : all;
    if (seen.count === open.count) copyShift(state.open, seen);
  }
  if (!isPartlyFreed) return state;
  const stored = yield* aggregateStored(store, root, open.start, 0);
  if ((aggregator === 'twa' || isVariance(aggregator)) && open.count <= stored.count) return state;
  state.freedUntil = bucketEnd(rule, open.start) - 1;
  if (!SUBTRACTABLE.includes(aggregator)) return state;
  const { freed } = state;
  freed.open(open.start);
  state.freedUntil = store.firstTimestamp(root) - 1;
  if (aggregator === 'countnan') freed.nans = Math.max(open.nans - stored.nans, 0);
  else if (aggregator === 'sum') freed.count = Number(open.sum !== stored.sum);
  else freed.count = Math.max(open.count - stored.count - (aggregator === 'countall' ? stored.nans : 0), 0);
  if (freed.count > 0) freed.sum = open.sum - stored.sum;
  return state;
}

/** Aggregates the stored samples from `start` on, without the first `skipped` numbers. Yields after each chunk. */
function* aggregateStored(
  store: SeriesStore,
  root: Handle,
  start: number,
  skipped: number,
): Generator<void, Aggregate> {
  const bucket = new Aggregate();
  for (let from = start, to = start; from <= store.lastTimestamp(root); from = to + 1) {
    store.forEachChunk(
      root,
      from,
      Number.POSITIVE_INFINITY,
      false,
      (chunk) => (to = store.number(chunk, CHUNK.lastTimestamp)) < 0,
    );
    store.forEachSample(root, from, to, (timestamp, value) => {
      if (Number.isNaN(value) || skipped-- <= 0) bucket.add(timestamp, value);
    });
    yield;
  }
  return bucket;
}
