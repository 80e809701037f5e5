/**
 * Runs the compaction rules of a series whose samples change. Each rule keeps a running aggregate of its *open bucket*,
 * the bucket of the newest sample. A sample in a later bucket closes the open bucket, whose result then goes to the
 * destination. Any other change computes its buckets again from the stored samples.
 *
 * Invariant: the changes to a source depend only on the source, and not on whether its rules are active. So the replay
 *            of a journal, which sees no destination, reproduces them.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { EVENT_CLASS, type KeyEvent, keyEvents } from '../../storage/keyspace/key-events.ts';
import { Aggregate, bucketEnd, bucketStart, NO_BUCKET } from './aggregate.ts';
import { MAX_CHUNK_SAMPLES, type Sample } from './gorilla.ts';
import { type Change, changeSeries, reserveChanges } from './linked-changes.ts';
import { findDestination, type Series } from './series-access.ts';
import type { Rule } from './series-links.ts';
import { NO_SAMPLE } from './series-store.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['ts.add:dest'] as const);
/** The work of decoding a sample, and the bytes as which a sample counts for the work allowance (budget.ts). */
export const WORK_PER_SAMPLE = 4;
export const ALLOWED_BYTES_PER_SAMPLE = 8;

const open = new Aggregate();
const isNumber = (_timestamp: number, value: number): boolean => !Number.isNaN(value);

/** Returns true if a sample with this timestamp can change the rule's destination. */
export function reachesDestination(rule: Rule, timestamp: number): boolean {
  return bucketStart(rule, timestamp) !== rule.openStart;
}

/** Charges the work of encoding a chunk again, if the timestamp is before the newest. Throws BudgetError. */
export function chargeUpsert({ budget }: CommandContext, { store, root }: Series, timestamp: number): void {
  if (timestamp < store.lastTimestamp(root))
    budget.spend(WORK_PER_SAMPLE * (store.samplesNear(root, timestamp, timestamp) || MAX_CHUNK_SAMPLES / 4));
}

/** One rule of a series, for one change of that series. Create it before the change. */
export class Compaction {
  private readonly ctx: CommandContext;
  private readonly source: Series;
  private readonly rule: Rule;
  private destinationKey = '';
  /** Null if the change does not concern the destination, if the rule is not active, and in the replay of a journal. */
  private destination: Series | null = null;

  constructor(ctx: CommandContext, source: Series, rule: Rule) {
    this.ctx = ctx;
    this.source = source;
    this.rule = rule;
  }

  /** Looks up the destination, and reserves memory for as many as `rules` destinations. Throws a CommandError. */
  connect(sourceKey: string, rules: number): void {
    const { ctx } = this;
    if (ctx.origin.hasClosedRecords) return;
    this.destinationKey = this.source.store.links.destinationOf(this.rule);
    const found = this.destinationKey === sourceKey ? null : findDestination(ctx, sourceKey, this.destinationKey);
    if (found === null) return;
    reserveChanges(ctx, found.ks, rules);
    // A client may have added later samples to the destination, so that closing the open bucket is no append.
    chargeUpsert(ctx, found, this.rule.openStart);
    this.destination = found;
  }

  /** Charges the work of computing the bucket with this timestamp again. Throws BudgetError. */
  chargeBucket(timestamp: number): void {
    const { ctx, rule, destination } = this;
    const { store, root } = this.source;
    let [from, to] = [bucketStart(rule, timestamp) - 1, bucketEnd(rule, timestamp)];
    if (destination !== null) chargeUpsert(ctx, destination, from + 1);
    if (rule.aggregator === 'twa') {
      from = store.findSample(root, 0, from, true, isNumber)?.timestamp ?? 0;
      to = store.findSample(root, to, Number.POSITIVE_INFINITY, false, isNumber)?.timestamp ?? Number.POSITIVE_INFINITY;
    }
    ctx.budget.spend(WORK_PER_SAMPLE * store.samplesNear(root, from, to));
  }

  private write(change: Change, event: KeyEvent | null = null): void {
    if (this.destination !== null) changeSeries(this.ctx, this.destination, this.destinationKey, change, event);
  }

  /** Call it after a sample was added as the newest of the series. */
  afterAppend(sample: Sample): void {
    const { rule } = this;
    const { links } = this.source.store;
    const start = bucketStart(rule, sample.timestamp);
    links.openBucketOf(rule, open);
    if (start !== open.start) {
      if (open.start !== NO_BUCKET && open.hasSamples(rule.aggregator)) {
        const result = open.result(
          rule.aggregator,
          bucketEnd(rule, open.start),
          Number.isNaN(sample.value) ? null : sample,
        );
        this.write(['PUT', open.start, result], EVENT['ts.add:dest']);
      }
      open.open(start);
    }
    open.add(sample.timestamp, sample.value);
    links.saveOpenBucket(rule.block, open);
  }

  /** Call it after any other sample was added or replaced. */
  afterUpsert(timestamp: number): void {
    const { store, root } = this.source;
    const isOpen = bucketEnd(this.rule, timestamp) > store.lastTimestamp(root);
    if (isOpen) this.recomputeOpenBucket();
    else this.recomputeClosedBucket(timestamp);
  }

  /**
   * Call it after the samples from `from` to `to` were deleted. The series had samples at both timestamps. `ends` are
   * the bounds of the command's range, whose buckets may have other samples.
   */
  afterDelete(from: number, to: number, ends: readonly number[]): void {
    const { rule } = this;
    const last = this.source.store.lastTimestamp(this.source.root);
    const openStart = last === NO_SAMPLE ? 0 : bucketStart(rule, last);
    // If the newest samples are gone, an earlier bucket is open again, and leaves the destination.
    const isReopened = last < to;
    this.write(['DEL', Math.min(bucketStart(rule, from), isReopened ? openStart : to), bucketStart(rule, to)]);
    for (const start of new Set(ends.map((timestamp) => bucketStart(rule, timestamp))))
      if (start < openStart) this.recomputeClosedBucket(start);
    if (to >= openStart || rule.aggregator === 'twa') this.recomputeOpenBucket();
  }

  /** Aggregates the stored samples of the bucket with this timestamp into `open`. */
  private aggregate(timestamp: number): void {
    const { rule } = this;
    const { store, root } = this.source;
    const start = bucketStart(rule, timestamp);
    open.open(start);
    open.follow(rule.aggregator === 'twa' ? store.findSample(root, 0, start - 1, true, isNumber) : null);
    store.forEachSample(root, start, bucketEnd(rule, timestamp) - 1, (at, value) => open.add(at, value));
  }

  private recomputeOpenBucket(): void {
    const { store, root } = this.source;
    const last = store.lastTimestamp(root);
    if (last !== NO_SAMPLE) this.aggregate(last);
    store.links.saveOpenBucket(this.rule.block, last === NO_SAMPLE ? new Aggregate() : open);
  }

  private recomputeClosedBucket(timestamp: number): void {
    if (this.destination === null) return;
    const { aggregator } = this.rule;
    const { store, root } = this.source;
    const end = bucketEnd(this.rule, timestamp);
    this.aggregate(timestamp);
    const next = aggregator === 'twa' ? store.findSample(root, end, Number.POSITIVE_INFINITY, false, isNumber) : null;
    if (open.hasSamples(aggregator)) this.write(['PUT', open.start, open.result(aggregator, end, next)]);
    else this.write(['DEL', open.start, open.start]);
  }
}
