/** The functions of REDUCE. */

import type { Budget } from '../../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../../../engine/api/command-steps.ts';
import { TopK } from '../../vectors/top-k.ts';
import { SearchError } from '../search-error.ts';
import {
  asNumber,
  compareValues,
  ENTRY_BYTES,
  identityOf,
  isList,
  type Row,
  type Value,
  valueBytes,
} from './row-values.ts';

/** The state of one reducer in one group. */
export interface Accumulator {
  add(row: Row): void;
  /** Performs any long-running work in steps. Must be run to completion before `result` is called. */
  prepare?(): Steps<void>;
  result(): Value;
}

export type Reducer = () => Accumulator;

export interface ReducerScope {
  readonly budget: Budget;
  /**
   * Returns the property name that a reducer argument refers to. Throws SearchError if the property is not available in
   * the rows.
   */
  property(word: string): string;
  random32(): number;
}

const MAX_SAMPLE_SIZE = 1000;

/** Calls `visit` for a scalar value, or recursively for each element of a list. Skips null and missing values. */
function eachElement(value: Value | undefined, budget: Budget, visit: (element: Value) => void): void {
  if (value === undefined || value === null) return;
  budget.spend(valueBytes(value));
  if (isList(value)) for (const element of value) eachElement(element, budget, visit);
  else visit(value);
}

/**
 * Returns an `Accumulator.add` that passes the numeric values of property `name` to `add`, and ignores other values.
 */
function addingNumbers(name: string, budget: Budget, add: (n: number) => void): Accumulator['add'] {
  const visit = (element: Value): void => {
    const n = asNumber(element);
    if (n !== null) add(n);
  };
  return ({ values }) => eachElement(values.get(name), budget, visit);
}

class Moments {
  count = 0;
  sum = 0;
  min = Number.POSITIVE_INFINITY;
  max = Number.NEGATIVE_INFINITY;
  /** The sum of squared deviations from the mean, computed with Welford's algorithm. */
  squares = 0;
  private mean = 0;

  add(n: number): void {
    const distance = n - this.mean;
    this.mean += distance / ++this.count;
    this.squares += distance * (n - this.mean);
    this.sum += n;
    if (n < this.min) this.min = n;
    if (n > this.max) this.max = n;
  }
}

type Maker = (args: readonly string[], scope: ReducerScope) => Reducer;

const ofMoments =
  (result: (moments: Moments) => number): Maker =>
  ([word], { budget, property }) => {
    const name = property(word);
    return () => {
      const moments = new Moments();
      return { add: addingNumbers(name, budget, (n) => moments.add(n)), result: () => result(moments) };
    };
  };

const count: Maker = () => () => {
  let rows = 0;
  return { add: () => void rows++, result: () => rows };
};

const ofDistinct =
  (result: (values: Value[]) => Value): Maker =>
  ([word], { budget, property }) => {
    const name = property(word);
    return () => {
      const [seen, distinct] = [new Set<string>(), [] as Value[]];
      const visit = (element: Value): void => {
        const identity = identityOf(element);
        if (seen.has(identity)) return;
        budget.hold(2 * valueBytes(element));
        seen.add(identity);
        distinct.push(element);
      };
      return { add: ({ values }) => eachElement(values.get(name), budget, visit), result: () => result(distinct) };
    };
  };

/** `FIRST_VALUE property [BY property [ASC | DESC]]`. Rows that lack the second property come last. */
const firstValue: Maker = ([word, by, byWord, direction = 'ASC'], { budget, property }) => {
  if (by !== undefined && (by.toUpperCase() !== 'BY' || byWord === undefined || !/^(ASC|DESC)$/i.test(direction)))
    throw new SearchError(
      'Bad arguments for FIRST_VALUE: expected a property, and then BY, a property and ASC or DESC',
    );
  const [name, byName] = [property(word), by === undefined ? null : property(byWord)];
  const sign = direction.toUpperCase() === 'ASC' ? 1 : -1;
  return () => {
    let best: { id: string; value: Value; rank: Value; bytes: number } | null = null;
    const add = ({ id, values }: Row): void => {
      const rank = byName === null ? null : (values.get(byName) ?? null);
      if (best !== null && rank === null) return;
      if (
        best !== null &&
        best.rank !== null &&
        (sign * compareValues(rank, best.rank) || compareValues(id, best.id)) >= 0
      )
        return;
      const value = values.get(name) ?? null;
      const bytes = id.length + valueBytes(value) + valueBytes(rank);
      budget.hold(bytes);
      budget.release(best?.bytes ?? 0);
      best = { id, value, rank, bytes };
    };
    return { add, result: () => best?.value ?? null };
  };
};

/**
 * `QUANTILE property q`, using the nearest-rank method: returns the smallest value such that at least the fraction q of
 * all values are less than or equal to it.
 */
const quantile: Maker = ([word, shareWord], { budget, property }) => {
  const [name, share] = [property(word), asNumber(shareWord) ?? -1];
  if (share < 0 || share > 1) throw new SearchError('Bad arguments for QUANTILE: the quantile must be between 0 and 1');
  return () => {
    const numbers = new TopK<number>(Number.POSITIVE_INFINITY, compareValues);
    return {
      add: addingNumbers(name, budget, (n) => {
        budget.hold(ENTRY_BYTES / 2);
        numbers.offer(n);
      }),
      *prepare() {
        for (const rank = Math.max(Math.ceil(share * numbers.size), 1); numbers.size > rank; numbers.takeLast())
          if (budget.needsPause(2 * ENTRY_BYTES)) yield NO_LATCH;
      },
      result: () => (numbers.size === 0 ? Number.NaN : numbers.takeLast()),
    };
  };
};

const randomSample: Maker = ([word, sizeWord], { budget, property, random32 }) => {
  const [name, size] = [property(word), asNumber(sizeWord) ?? -1];
  if (!Number.isInteger(size) || size < 0 || size > MAX_SAMPLE_SIZE)
    throw new SearchError(`Bad arguments for RANDOM_SAMPLE: the size must be between 0 and ${MAX_SAMPLE_SIZE}`);
  return () => {
    const sample: Value[] = [];
    let seen = 0;
    const visit = (element: Value): void => {
      const at = seen++ < size ? sample.length : random32() % seen;
      if (at >= size) return;
      budget.hold(valueBytes(element));
      if (at < sample.length) budget.release(valueBytes(sample[at]));
      sample[at] = element;
    };
    return { add: ({ values }) => eachElement(values.get(name), budget, visit), result: () => sample };
  };
};

const REDUCERS = new Map<string, readonly [minArguments: number, maxArguments: number, make: Maker]>([
  ['COUNT', [0, 0, count]],
  ['COUNT_DISTINCT', [1, 1, ofDistinct((values) => values.length)]],
  ['COUNT_DISTINCTISH', [1, 1, ofDistinct((values) => values.length)]],
  ['TOLIST', [1, 1, ofDistinct((values) => values)]],
  ['SUM', [1, 1, ofMoments(({ sum }) => sum)]],
  ['MIN', [1, 1, ofMoments(({ min }) => min)]],
  ['MAX', [1, 1, ofMoments(({ max }) => max)]],
  ['AVG', [1, 1, ofMoments(({ sum, count }) => sum / count)]],
  ['STDDEV', [1, 1, ofMoments(({ squares, count }) => (count < 2 ? 0 : Math.sqrt(squares / (count - 1))))]],
  ['QUANTILE', [2, 2, quantile]],
  ['FIRST_VALUE', [1, 4, firstValue]],
  ['RANDOM_SAMPLE', [2, 2, randomSample]],
]);

/** Throws SearchError if there is no such reducer, or its arguments are not valid. */
export function reducerFor(name: string, args: readonly string[], scope: ReducerScope): Reducer {
  const known = REDUCERS.get(name.toUpperCase());
  if (known === undefined) throw new SearchError(`No such reducer: ${name.slice(0, 40)}`);
  const [min, max, make] = known;
  if (args.length < min || args.length > max)
    throw new SearchError(`Bad arguments for ${name.toUpperCase()}: wrong number of arguments`);
  return make(args, scope);
}
