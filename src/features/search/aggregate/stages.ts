/**
 * A stage of an aggregation pipeline. Stages operate only on rows, and do not depend on the index, the shards or the
 * reply.
 */

import type { Budget } from '../../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../../../engine/api/command-steps.ts';
import { TopK } from '../../vectors/top-k.ts';
import type { LoadQuota, ReplyRange } from '../query/load-quota.ts';
import type { Expression } from './expression.ts';
import type { Accumulator, Reducer } from './reducers.ts';
import {
  compareValues,
  ENTRY_BYTES,
  identityOf,
  isList,
  isTrue,
  type Row,
  rowBytes,
  type Value,
  valueBytes,
} from './row-values.ts';

export interface Stage {
  /** Processes one row. Returns the row to pass to the next stage, or null if the stage drops or buffers it. */
  take(row: Row): Row | null;
  /** Yields the buffered rows after the last `take`. May yield NO_LATCH between rows to pause. */
  rest?(): Iterable<Row | typeof NO_LATCH>;
}

/** The approximate heap usage of an empty group, and of each of its accumulators. */
const STATE_BYTES = 6 * ENTRY_BYTES;

/** Returns the stage of APPLY, which sets the property `name` in the row itself. */
export function applyStage(name: string, expression: Expression): Stage {
  return {
    take(row) {
      row.values.set(name, expression(row));
      return row;
    },
  };
}

/** Returns the stage of FILTER, which drops the rows whose expression is not true (`isTrue`). */
export function filterStage(expression: Expression): Stage {
  return { take: (row) => (isTrue(expression(row)) ? row : null) };
}

/** The stage of LIMIT: skips `offset` rows, passes `count`, and drops the rest. */
export class LimitStage implements Stage {
  seen = 0;
  readonly end: number;
  readonly offset: number;

  constructor(offset: number, count: number) {
    this.offset = offset;
    this.end = offset + count;
  }

  take(row: Row): Row | null {
    return ++this.seen > this.offset && this.seen <= this.end ? row : null;
  }
}

/** Returns the range of input rows that reach the output if all stages are LIMIT stages. Otherwise returns null. */
export function replyRangeOf(stages: readonly Stage[]): ReplyRange | null {
  let [first, end] = [0, Number.POSITIVE_INFINITY];
  for (const stage of stages) {
    if (!(stage instanceof LimitStage)) return null;
    end = Math.min(end, first + stage.end);
    first += stage.offset;
  }
  return { first, end, isVerbatim: true };
}

export interface SortKey {
  readonly name: string;
  readonly isDescending: boolean;
}

/**
 * The stage of SORTBY: keeps the first `max` rows in sort order. Rows that lack a sort property come last in both
 * directions.
 */
export class SortStage implements Stage {
  seen = 0;
  /** Rows that do not fit this quota are stripped to their sort keys. */
  quota: LoadQuota | null = null;
  private readonly keys: readonly SortKey[];
  private readonly best: TopK<Row>;
  private readonly budget: Budget;

  constructor(keys: readonly SortKey[], max: number, budget: Budget) {
    this.budget = budget;
    this.keys = keys;
    this.best = new TopK(max, (first, second) => {
      for (const { name, isDescending } of keys) {
        const [a, b] = [first.values.get(name) ?? null, second.values.get(name) ?? null];
        budget.spend(typeof a === 'string' ? 16 + (a.length >> 4) : 16);
        const order = compareValues(a, b);
        if (order !== 0) return isDescending || a === null || b === null ? -order : order;
      }
      return compareValues(first.id, second.id);
    });
  }

  take(row: Row): null {
    this.seen++;
    const dropped = this.best.offer(row);
    if (dropped === row) return null;
    if (dropped !== undefined) this.budget.release(rowBytes(dropped));
    if (this.quota !== null) this.applyQuota(this.quota, row, dropped);
    this.budget.hold(rowBytes(row));
    return null;
  }

  private applyQuota(quota: LoadQuota, row: Row, dropped: Row | undefined): void {
    if (dropped !== undefined && dropped.isStripped !== true) quota.remove(dropped.id, textBytes(dropped));
    const bytes = textBytes(row);
    if (quota.admits(row.id, bytes)) return quota.add(row.id, bytes);
    const sortKeys = this.keys.map(({ name }) => [name, row.values.get(name) ?? null] as const);
    row.values.clear();
    for (const [name, value] of sortKeys) row.values.set(name, value);
    row.isStripped = true;
  }

  *rest(): Iterable<Row | typeof NO_LATCH> {
    const reversed: Row[] = [];
    while (this.best.size > 0) {
      reversed.push(this.best.takeLast());
      if (this.budget.needsPause(ENTRY_BYTES)) yield NO_LATCH;
    }
    for (let row = reversed.pop(); row !== undefined; row = reversed.pop()) {
      this.budget.release(rowBytes(row));
      yield row;
    }
  }
}

/** Returns a lower bound of the bytes that a row takes in a reply. */
function textBytes({ values }: Row): number {
  let bytes = 0;
  for (const [name, value] of values) bytes += name.length + (typeof value === 'string' ? value.length : 0);
  return bytes;
}

/** Returns the first buffering stage if it is a SORTBY that only LIMIT stages follow. Otherwise returns null. */
export function finalSortOf(stages: readonly Stage[]): SortStage | null {
  const at = stages.findIndex((stage) => stage.rest !== undefined);
  const stage = stages[at];
  return stage instanceof SortStage && replyRangeOf(stages.slice(at + 1)) !== null ? stage : null;
}

interface Group {
  readonly values: readonly Value[];
  readonly accumulators: readonly Accumulator[];
}

/** The stage of GROUPBY. A row whose group property is a list is added to the group of each element. */
export class GroupStage implements Stage {
  private readonly groups = new Map<string, Group>();
  private readonly names: readonly string[];
  private readonly reducers: readonly (readonly [name: string, reducer: Reducer])[];
  private readonly budget: Budget;

  constructor(names: readonly string[], reducers: GroupStage['reducers'], budget: Budget) {
    this.names = names;
    this.reducers = reducers;
    this.budget = budget;
  }

  take(row: Row): null {
    this.spread(row, [], '');
    return null;
  }

  /**
   * Adds the row to every group whose key starts with the values in `chosen`, recursing over the remaining group
   * properties. `id` is the `identityOf` encoding of `chosen`.
   */
  private spread(row: Row, chosen: Value[], id: string): void {
    if (chosen.length === this.names.length) return this.addTo(row, chosen, id);
    const value = row.values.get(this.names[chosen.length]) ?? null;
    for (const element of !isList(value) ? [value] : value.length === 0 ? [null] : value) {
      this.budget.spend(valueBytes(element));
      chosen.push(element);
      this.spread(row, chosen, id + identityOf(element));
      chosen.pop();
    }
  }

  private addTo(row: Row, values: readonly Value[], id: string): void {
    let group = this.groups.get(id);
    const stateBytes = (1 + this.reducers.length) * STATE_BYTES;
    this.budget.spend(id.length + (group === undefined ? stateBytes : stateBytes / 8));
    if (group === undefined) {
      this.budget.hold(2 * id.length + values.length * ENTRY_BYTES + stateBytes);
      group = { values: [...values], accumulators: this.reducers.map(([, reducer]) => reducer()) };
      this.groups.set(id, group);
    }
    for (const accumulator of group.accumulators) accumulator.add(row);
  }

  *rest(): Iterable<Row | typeof NO_LATCH> {
    for (const [id, group] of this.groups) {
      const values = new Map(this.names.map((name, i) => [name, group.values[i]]));
      for (const [i, accumulator] of group.accumulators.entries()) {
        for (const _ of accumulator.prepare?.() ?? []) yield NO_LATCH;
        values.set(this.reducers[i][0], accumulator.result());
      }
      yield { id, values };
    }
  }
}

/** Runs rows through the stages, and passes the output rows to `emit`. */
export class Pipeline {
  private readonly stages: readonly Stage[];
  private readonly budget: Budget;
  private readonly emit: (row: Row) => Steps<void>;
  private emitted = 0;

  constructor(stages: readonly Stage[], budget: Budget, emit: (row: Row) => Steps<void>) {
    this.stages = stages;
    this.budget = budget;
    this.emit = emit;
  }

  /**
   * True if a LIMIT that precedes all sorting and grouping has received all its rows, so further input cannot change
   * the output. Never true for `LIMIT 0 0`, which counts all rows.
   */
  get isSatisfied(): boolean {
    const first = this.stages.find((stage) => stage.rest !== undefined || stage instanceof LimitStage);
    return first instanceof LimitStage && first.end > 0 && first.seen >= first.end;
  }

  /**
   * The row count to report: the input rows of the first LIMIT or SORTBY after the last GROUPBY, or the output rows if
   * there is no such stage.
   */
  get total(): number {
    const last = this.stages.slice(this.stages.findLastIndex((stage) => stage instanceof GroupStage) + 1);
    return last.find((stage) => stage instanceof LimitStage || stage instanceof SortStage)?.seen ?? this.emitted;
  }

  /** Passes rows through the stages from `first` on. */
  *feed(rows: Iterable<Row | typeof NO_LATCH>, first = 0): Steps<void> {
    const { stages, budget } = this;
    for (const given of rows) {
      let row = given === NO_LATCH ? null : given;
      for (let i = first; i < stages.length && row !== null; i++) {
        row = stages[i].take(row);
        if (budget.needsPause(0)) yield NO_LATCH;
      }
      if (row !== null) {
        this.emitted++;
        yield* this.emit(row);
      }
      if (given === NO_LATCH || budget.needsPause(4 * ENTRY_BYTES)) yield NO_LATCH;
    }
  }

  /** Flushes the buffering stages in order. Call once, after the last input row. */
  *finish(): Steps<void> {
    for (const [i, stage] of this.stages.entries()) yield* this.feed(stage.rest?.() ?? [], i + 1);
  }
}
