/**
 * One command's change to the samples of one series, with its effects on the rules. The command first plans the whole
 * change, which can fail, and then applies it. Each chunk and each bucket is computed once, in whatever order the
 * samples arrive.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { Compaction, lostSamplesError } from './compaction.ts';
import { countBefore, EditedSeries } from './edited-series.ts';
import type { Reservation } from './linked-changes.ts';
import type { LinkedKeyCheck } from './linked-rights.ts';
import { type Series, seriesError } from './series-access.ts';
import { type DuplicatePolicy, ROOT, type SeriesOptions } from './series-root.ts';
import { NO_SAMPLE } from './series-store.ts';

const BLOCKED =
  'Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM';

/** Returns the value that a sample has after another value is added with its timestamp. */
function resolveDuplicate(policy: DuplicatePolicy, old: number, value: number): number {
  if (policy === 'first') return Number.isNaN(old) ? value : old;
  if (policy === 'last') return Number.isNaN(value) ? old : value;
  if (policy === 'block' || Number.isNaN(old) !== Number.isNaN(value)) throw seriesError(BLOCKED);
  return policy === 'sum' ? old + value : policy === 'min' ? Math.min(old, value) : Math.max(old, value);
}

/** Decides what the samples that are added to a series become, one after the other. It changes nothing. */
export class SampleFilter {
  /** The newest sample, including those that were accepted. */
  last: number;
  private lastValue: number;
  private readonly options: SeriesOptions;
  private readonly isDestination: boolean;

  constructor({ store, root }: Series) {
    this.last = store.lastTimestamp(root);
    this.lastValue = this.last === NO_SAMPLE ? 0 : store.lastValue(root);
    this.options = store.optionsOf(root);
    this.isDestination = store.arena.word(root, ROOT.source) !== 0;
  }

  /** Throws a CommandError if the timestamp is before the retention period. */
  checkAge(timestamp: number): void {
    const { retention } = this.options;
    if (retention !== 0 && timestamp < this.last - retention) throw seriesError('Timestamp is older than retention');
  }

  /**
   * Returns the value to store, or undefined if the option IGNORE drops the sample. `old` is the value that an earlier
   * timestamp than the newest has. Throws a CommandError if the duplicate policy rejects the sample.
   */
  accept(timestamp: number, value: number, old: number | undefined, policy = this.options.policy): number | undefined {
    const { options, last, lastValue } = this;
    const isNear = last !== NO_SAMPLE && timestamp >= last && timestamp - last <= options.ignoredTime;
    if (policy === 'last' && isNear && !this.isDestination && Math.abs(value - lastValue) <= options.ignoredValue)
      return undefined;
    if (timestamp === last) old = lastValue;
    if (old !== undefined) value = resolveDuplicate(policy, old, value);
    if (timestamp >= last) [this.last, this.lastValue] = [timestamp, value];
    return value;
  }
}

/**
 * Call `add` for each sample and then `planSamples`, or else `planDeletion`. Then take the reservation, and `apply`.
 */
export class SeriesChange {
  private readonly series: Series;
  readonly filter: SampleFilter;
  private readonly compactions: readonly Compaction[];
  private readonly ctx: CommandContext;
  private readonly edited: EditedSeries;
  /** The newest timestamp before the change. */
  private readonly last: number;
  /** The values of the accepted samples, by timestamp. */
  private readonly values = new Map<number, number>();
  private readonly samples: number[] = [];
  /** The results of `lookUp`, by timestamp. */
  private stored: Map<number, { value: number | undefined; isRefused: boolean }> | null = null;

  /**
   * `arg` is the series' key argument. `isLinked` is false if the change concerns no destination, so that the command
   * needs only its own latch. Throws a CommandError.
   */
  constructor(ctx: CommandContext, series: Series, arg: number, isLinked: boolean, mayWrite: LinkedKeyCheck | null) {
    this.ctx = ctx;
    this.series = series;
    this.filter = new SampleFilter(series);
    this.last = this.filter.last;
    this.edited = new EditedSeries(series, ctx.budget);
    const rules = series.store.links.rulesOf(series.root);
    this.compactions = rules.map((rule) => new Compaction(ctx, series, this.edited, rule));
    if (isLinked) for (const compaction of this.compactions) compaction.connect(ctx.args.text(arg), mayWrite);
  }

  /** Reads what `add` needs for these timestamps. It must precede `add`, and reads the chunks in order. */
  lookUp(timestamps: readonly number[]): void {
    for (const timestamp of timestamps.filter((one) => one <= this.last).sort((a, b) => a - b)) {
      const isRefused = this.compactions.some((compaction) => compaction.refuses(timestamp));
      (this.stored ??= new Map()).set(timestamp, { value: this.edited.storedValue(timestamp), isRefused });
    }
  }

  /** Accepts a sample, or returns false if it is ignored. Throws a CommandError that rejects only this sample. */
  add(timestamp: number, value: number, onDuplicate?: DuplicatePolicy): boolean {
    const stored = this.stored?.get(timestamp);
    this.filter.checkAge(timestamp);
    if (stored?.isRefused) throw lostSamplesError();
    const accepted = this.filter.accept(timestamp, value, this.values.get(timestamp) ?? stored?.value, onDuplicate);
    if (accepted !== undefined) this.values.set(timestamp, accepted);
    return accepted !== undefined;
  }

  /** Plans to store the accepted samples. Throws a CommandError. */
  planSamples(reservation: Reservation): void {
    const { samples, values } = this;
    for (const timestamp of [...values.keys()].sort((a, b) => a - b)) samples.push(timestamp, values.get(timestamp)!);
    reservation.addSamples(this.series, 'PUT', samples);
    if (this.compactions.length === 0) return;
    const appendsAt = 2 * countBefore(samples, this.last + 1);
    const appends = samples.slice(appendsAt);
    this.edited.edits = samples.slice(0, appendsAt);
    for (const compaction of this.compactions) {
      if (appendsAt > 0) compaction.planEdits();
      compaction.planAppends(appends);
      compaction.reserve(reservation);
    }
  }

  /** Plans to delete the samples from `from` to `to`, which are timestamps of samples. Throws a CommandError. */
  planDeletion(from: number, to: number, reservation: Reservation): void {
    this.edited.deleted = [from, to];
    reservation.addSamples(this.series, 'DEL', [from, to]);
    for (const compaction of this.compactions) {
      compaction.planDeletion(from, to);
      compaction.reserve(reservation);
    }
  }

  apply(): void {
    const { ks, store, entry, root } = this.series;
    for (const compaction of this.compactions) compaction.apply();
    ks.charge(this.ctx.db, entry);
    if (this.edited.deleted === null) store.putAll(root, this.samples);
    else store.deleteRanges(root, this.edited.deleted);
  }
}
