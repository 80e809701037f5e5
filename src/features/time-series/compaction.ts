/**
 * Runs the compaction rules of a series whose samples change. Each rule keeps a running aggregate of its *open bucket*,
 * the bucket of the newest sample. A sample in a later bucket closes the open bucket, whose result then goes to the
 * destination. Any other change computes its buckets again, from the stored samples and the aggregate of those that
 * retention has freed (rule-state.ts).
 *
 * Invariant 1: the changes to a source depend only on the source, and not on whether its rules are active. So the
 *              replay of a journal, which sees no destination, reproduces them.
 * Invariant 2: a destination changes only at the start of a bucket whose result the change of the source affects.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { CommandError } from '../../engine/api/command-error.ts';
import { EVENT_CLASS, keyEvents } from '../../storage/keyspace/key-events.ts';
import { Aggregate, type Aggregator, bucketEnd, bucketStart, NO_BUCKET } from './aggregate.ts';
import { ALLOWED_BYTES_PER_SAMPLE, type EditedSeries, WORK_PER_SAMPLE } from './edited-series.ts';
import type { Sample } from './gorilla.ts';
import { changeSeries, type Reservation } from './linked-changes.ts';
import { checkMemoryRule, type LinkedKeyCheck, requireWriteAccess } from './linked-rights.ts';
import { NOTHING_FREED, type RuleState } from './rule-state.ts';
import { findDestination, type Series, seriesError } from './series-access.ts';
import type { Rule } from './series-links.ts';
import { ROOT } from './series-root.ts';
import { NO_SAMPLE, type SamplePairs } from './series-store.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['ts.add:dest'] as const);
/** The heap of one result or range for a destination, and of one rule's plan. */
const HEAP_BYTES_PER_RESULT = 160;
const HEAP_BYTES_PER_RULE = 2048;
/** The aggregators whose result depends on the order of the samples. */
const ORDERED: readonly Aggregator[] = ['first', 'last', 'twa'];
const END_OF_TIME = Number.POSITIVE_INFINITY;

/** Returns the error for a change that a rule cannot follow. */
export function lostSamplesError(): CommandError {
  return seriesError('a compaction rule cannot compute this bucket again, because some of its samples have expired');
}

/** Returns true if a sample with this timestamp can concern the rule's destination. `last` is the newest timestamp. */
export function reachesDestination(rule: Rule, timestamp: number, last: number): boolean {
  if (bucketStart(rule, timestamp) !== rule.openStart || rule.isReopened) return true;
  return timestamp <= last && (rule.aggregator === 'twa' || timestamp <= rule.freedUntil);
}

/** The plan of one rule for one change of its source. Only `apply` changes anything, and only it cannot throw. */
export class Compaction {
  private readonly ctx: CommandContext;
  private readonly source: Series;
  private readonly edited: EditedSeries;
  private readonly rule: Rule;
  private readonly state: RuleState;
  /** The newest timestamp of the source before the change. */
  private readonly last: number;
  private destinationKey = '';
  /** Null if the change does not concern the destination, if the rule is not active, and in the replay of a journal. */
  private destination: Series | null = null;
  /** The new results of the destination, by the start of their buckets. */
  private readonly results = new Map<number, number>();
  private sortedResults: number[] = [];
  /** The ranges that leave the destination before it gets the results: in turn the first and last timestamp. */
  private readonly removed: number[] = [];
  private closedBuckets = 0;

  constructor(ctx: CommandContext, source: Series, edited: EditedSeries, rule: Rule) {
    ctx.budget.hold(HEAP_BYTES_PER_RULE);
    this.ctx = ctx;
    this.source = source;
    this.edited = edited;
    this.rule = rule;
    this.state = source.store.links.stateOf(rule);
    this.last = source.store.lastTimestamp(source.root);
  }

  /** Looks up the destination. Throws a CommandError if the rule is active and the user may not write that key. */
  connect(sourceKey: string, mayWrite: LinkedKeyCheck | null): void {
    const { ctx } = this;
    if (ctx.origin.hasClosedRecords) return;
    const key = (this.destinationKey = this.source.store.links.destinationOf(this.rule));
    this.destination = key === sourceKey ? null : findDestination(ctx, sourceKey, key);
    if (this.destination === null) return;
    requireWriteAccess(ctx, mayWrite, key);
    const { ks, store, entry, root } = this.destination;
    // Only crafted payloads form a chain of rules, in which one plan of TS.MADD could outdate another.
    if (store.arena.word(root, ROOT.rules) !== 0 && !ctx.isRecord)
      throw seriesError('the destination key already has a dst rule');
    ctx.budget.allowFor(ks.hashOf(entry), ALLOWED_BYTES_PER_SAMPLE * store.count(root));
  }

  /** True if a change that the rule cannot follow is refused. A record gets the result of the stored samples. */
  private get isExact(): boolean {
    return this.destination !== null && !this.ctx.isRecord;
  }

  /** Returns true if a client may not add or replace the sample with this timestamp, which is at most `last`. */
  refuses(timestamp: number): boolean {
    return this.isExact && timestamp <= this.state.freedUntil && !this.updatesOpenBucket(timestamp);
  }

  /** Returns true if the open bucket can take the sample with this timestamp without reading its other samples. */
  private updatesOpenBucket(timestamp: number): boolean {
    const { rule, state } = this;
    if (bucketStart(rule, timestamp) !== state.open.start) return false;
    if (timestamp === this.last) return state.previous.start !== NO_BUCKET;
    // The order of additions affects the rounding, so a complete bucket is computed again, as a query would do it.
    if (!state.isIncomplete(state.open.start) || ORDERED.includes(rule.aggregator)) return false;
    return this.edited.storedValue(timestamp) === undefined;
  }

  // ---- samples up to the newest

  /** Plans the effects of `edited.edits`, whose timestamps are at most `last`. */
  planEdits(): void {
    const { rule, edited, last } = this;
    const { edits } = edited;
    const openStart = bucketStart(rule, last);
    const starts = new Set<number>();
    let updates = true;
    for (let at = 0, successor = NO_SAMPLE; at < edits.length; at += 2) {
      const timestamp = edits[at];
      const start = bucketStart(rule, timestamp);
      starts.add(start);
      if (start === openStart) updates &&= this.updatesOpenBucket(timestamp);
      if (rule.aggregator !== 'twa' || (updates && timestamp === last && this.state.previous.count > 0)) continue;
      this.addBucketBefore(timestamp, starts);
      if (timestamp >= successor) successor = this.addBucketAfter(timestamp, starts, openStart);
      if (timestamp < openStart && successor >= openStart) updates = false;
    }
    for (const start of [...starts].sort((a, b) => a - b)) {
      if (start !== openStart) this.recomputeClosedBucket(start);
      else {
        if (updates) this.updateOpenBucket();
        else this.recomputeOpenBucket(start, last);
        if (this.state.isReopened) this.replaceResult(this.state.open, null);
      }
    }
  }

  /** Adds the bucket whose `twa` interpolates up to the sample with this timestamp. */
  private addBucketBefore(timestamp: number, starts: Set<number>): void {
    const { rule, state } = this;
    const before = this.edited.find(0, timestamp - 1, true);
    const start = before === null ? state.freed.start : bucketStart(rule, before.timestamp);
    if (start !== NO_BUCKET && start < timestamp && !state.isIncomplete(start)) starts.add(start);
  }

  /**
   * Adds the bucket whose `twa` interpolates from this timestamp, and returns the timestamp of its first number. If no
   * number follows, the open bucket keeps the predecessor for the next one.
   */
  private addBucketAfter(timestamp: number, starts: Set<number>, openStart: number): number {
    const after = this.edited.find(timestamp + 1, END_OF_TIME, false, true);
    starts.add(after === null ? openStart : bucketStart(this.rule, after.timestamp));
    return after?.timestamp ?? END_OF_TIME;
  }

  private updateOpenBucket(): void {
    const { open, previous } = this.state;
    const { edits } = this.edited;
    for (let at = 0; at < edits.length; at += 2) {
      if (edits[at] < open.start) continue;
      if (edits[at] === this.last) open.copy(previous);
      else previous.add(edits[at], edits[at + 1]);
      open.add(edits[at], edits[at + 1]);
    }
  }

  /** Aggregates the bucket that begins at `start` into `bucket`, up to the timestamp `to`. */
  private aggregate(bucket: Aggregate, start: number, to: number): Aggregate {
    const { edited } = this;
    const { freed } = this.state;
    bucket.copy(freed);
    if (start !== freed.start) {
      bucket.open(start);
      const before = this.rule.aggregator === 'twa' ? edited.find(0, start - 1, true, true) : null;
      if (before !== null || this.rule.aggregator !== 'twa' || !(freed.lastAt < start)) bucket.follow(before);
    }
    edited.forEach(start, to, (timestamp, value) => bucket.add(timestamp, value));
    return bucket;
  }

  /** `last` is the newest timestamp after the change, or NO_SAMPLE. */
  private recomputeOpenBucket(start: number, last: number): void {
    const { open, previous } = this.state;
    open.copy(this.aggregate(previous, start, last - 1));
    this.edited.forEach(Math.max(last, start), last, (timestamp, value) => open.add(timestamp, value));
  }

  private recomputeClosedBucket(start: number): void {
    if (this.destination === null) return;
    const { rule } = this;
    const end = bucketEnd(rule, start);
    const bucket = this.aggregate(new Aggregate(), start, end - 1);
    this.replaceResult(bucket, rule.aggregator === 'twa' ? this.edited.find(end, END_OF_TIME, false) : null);
  }

  /** Works like `putResult` for a bucket that may have lost the samples which the aggregator sees. */
  private replaceResult(bucket: Aggregate, next: Sample | null): void {
    const { rule, edited } = this;
    if (this.putResult(bucket, next) || this.destination === null || rule.aggregator !== 'countnan') return;
    // A number can replace NaN, but NaN replaces no number. `planDeletion` removes its buckets itself.
    if (edited.replacesNan(bucket.start, bucketEnd(rule, bucket.start) - 1))
      this.removed.push(bucket.start, bucket.start);
  }

  /** Plans to write the result of a bucket, and returns false if it has none. `next` is the sample after it. */
  private putResult(bucket: Aggregate, next: Sample | null): boolean {
    const { rule, results } = this;
    if (this.destination === null || !bucket.hasSamples(rule.aggregator)) return false;
    if (!results.has(bucket.start)) this.ctx.budget.hold(HEAP_BYTES_PER_RESULT);
    const end = bucketEnd(rule, bucket.start);
    results.set(bucket.start, bucket.result(rule.aggregator, end, Number.isNaN(next?.value) ? null : next));
    return true;
  }

  // ---- samples after the newest

  /** Plans the effects of samples whose timestamps are greater than `last`. Call it after `planEdits`. */
  planAppends(samples: SamplePairs): void {
    const { rule, state } = this;
    const { open, previous } = state;
    this.ctx.budget.spend(samples.length);
    // A rule that has not seen all samples of its open bucket computes the bucket when the newest is replaced.
    let hasSeenAll = previous.start !== NO_BUCKET || state.isIncomplete(open.start) || this.last === NO_SAMPLE;
    for (let at = 0; at < samples.length; at += 2) {
      const [timestamp, value] = [samples[at], samples[at + 1]];
      const start = bucketStart(rule, timestamp);
      if (start !== open.start) {
        hasSeenAll ||= open.start !== NO_BUCKET && open.count > 0;
        if (start < open.start) this.forgetBuckets();
        else if (open.start !== NO_BUCKET) this.closeOpenBucket({ timestamp, value });
        open.open(start);
      }
      if (hasSeenAll && at === samples.length - 2) previous.copy(open);
      open.add(timestamp, value);
      if (state.isReopened) this.putResult(open, null);
    }
  }

  private closeOpenBucket(next: Sample): void {
    const { destination, rule, state } = this;
    const { open, isReopened } = state;
    state.isReopened = false;
    // The destination lacks a reopened bucket only after the records of an older version, which removed it.
    const isWritten = isReopened && destination?.store.findSample(destination.root, open.start, open.start, false);
    if ((!isWritten || rule.aggregator === 'twa') && this.putResult(open, next)) this.closedBuckets++;
  }

  /** Returns the rule to its initial state, after all samples of the source were deleted. */
  private forgetBuckets(): void {
    const { state } = this;
    for (const bucket of [state.open, state.previous, state.freed]) bucket.copy(new Aggregate());
    state.freedUntil = NOTHING_FREED;
    state.isReopened = false;
  }

  // ---- deleted samples

  /** Plans the deletion of the samples from `from` to `to`. The series has samples at both timestamps. */
  planDeletion(from: number, to: number): void {
    const { rule, state, edited } = this;
    const oldStart = bucketStart(rule, this.last);
    const last = to < this.last ? this.last : (edited.find(0, from - 1, true)?.timestamp ?? NO_SAMPLE);
    const openStart = last === NO_SAMPLE ? state.freed.start : bucketStart(rule, last);
    if (this.isExact && (from <= state.freedUntil || state.isIncomplete(openStart))) throw lostSamplesError();
    this.removeBuckets(from, to, state.isReopened ? oldStart : oldStart - 1);
    state.isReopened ||= openStart < oldStart;
    const starts = new Set([bucketStart(rule, from), bucketStart(rule, to)]);
    if (rule.aggregator === 'twa') {
      this.addBucketBefore(from, starts);
      this.addBucketAfter(to, starts, openStart);
    }
    for (const start of starts) if (start < openStart) this.recomputeClosedBucket(start);
    if (openStart === NO_BUCKET) return this.forgetBuckets();
    if (starts.has(openStart) || to === this.last) this.recomputeOpenBucket(openStart, last);
    if (starts.has(openStart) && state.isReopened) this.putResult(state.open, null);
  }

  /**
   * Plans to remove the results of the buckets that have a stored sample from `from` to `to`, and begin at `maxStart`
   * at the latest. The other samples of the destination did not come from these buckets, and stay.
   */
  private removeBuckets(from: number, to: number, maxStart: number): void {
    const { ctx, rule, destination, removed } = this;
    let continuesRange = false;
    destination?.store.forEachSample(destination.root, bucketStart(rule, from), Math.min(to, maxStart), (start) => {
      ctx.budget.spend(WORK_PER_SAMPLE);
      const isRemoved =
        start === bucketStart(rule, start) &&
        this.edited.hasStored(Math.max(start, from), Math.min(bucketEnd(rule, start) - 1, to));
      if (isRemoved && continuesRange) removed[removed.length - 1] = start;
      else if (isRemoved) {
        ctx.budget.hold(HEAP_BYTES_PER_RESULT);
        removed.push(start, start);
      }
      continuesRange = isRemoved;
    });
  }

  // ---- carrying out the plan

  /** Adds what the destination needs to `reservation`. Call it after planning. Throws a CommandError. */
  reserve(reservation: Reservation): void {
    const { destination, destinationKey, results, removed } = this;
    if (destination === null) return;
    this.sortedResults = [...results].sort(([a], [b]) => a - b).flat();
    if (results.size > 0 && this.edited.deleted === null) checkMemoryRule(this.ctx, destinationKey);
    reservation.addChange(destination, destinationKey, 'DEL', removed);
    reservation.addChange(destination, destinationKey, 'PUT', this.sortedResults);
  }

  /** Stores the rule's state, and changes the destination. Call it before the source's samples change. */
  apply(): void {
    const { ctx, destination, destinationKey, removed, sortedResults } = this;
    this.source.store.links.saveState(this.rule.block, this.state);
    if (destination === null) return;
    if (removed.length > 0) changeSeries(ctx, destination, destinationKey, ['DEL', ...removed]);
    if (sortedResults.length === 0) return;
    const event = this.closedBuckets === 0 ? null : EVENT['ts.add:dest'];
    changeSeries(ctx, destination, destinationKey, ['PUT', ...sortedResults], event, Math.max(this.closedBuckets, 1));
  }
}
