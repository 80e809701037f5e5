/** What a compaction rule remembers of its source, so that it can follow each change of the samples. */
import { AGGREGATE_NUMBERS, Aggregate, NO_BUCKET } from './aggregate.ts';

/** The indexes of the parts of a stored state, in doubles. */
export const STATE_AT = {
  open: 0,
  previous: AGGREGATE_NUMBERS,
  freed: 2 * AGGREGATE_NUMBERS,
  freedUntil: 3 * AGGREGATE_NUMBERS,
  isReopened: 3 * AGGREGATE_NUMBERS + 1,
} as const;
export const STATE_NUMBERS = STATE_AT.isReopened + 1;
/** The `freedUntil` of a rule whose source has all its samples. */
export const NOTHING_FREED = -1;

/** A copy of the state in a rule's block (series-links.ts). A new object is that of a rule that has seen nothing. */
export class RuleState {
  /** The open bucket, which is that of the newest sample. */
  readonly open = new Aggregate();
  /**
   * The open bucket without the newest sample, so that replacing that sample takes constant time. Its start is
   * NO_BUCKET if it is not known.
   */
  readonly previous = new Aggregate();
  /**
   * The samples that retention has freed, in the last bucket that has any. No earlier bucket reaches into the retention
   * period, so this aggregate and the stored samples give the result of each bucket that can still change.
   */
  readonly freed = new Aggregate();
  /** The latest timestamp at which the source may have had a sample that is freed. */
  freedUntil = NOTHING_FREED;
  /** True if the open bucket was closed before the later samples were deleted. The destination keeps its result. */
  isReopened = false;

  /** Returns true if the bucket that begins at `start` may have had samples that neither `freed` nor the source has. */
  isIncomplete(start: number): boolean {
    return start !== NO_BUCKET && start <= this.freedUntil && start !== this.freed.start;
  }

  /** Writes the state to the STATE_NUMBERS doubles from index `at` on. */
  save(to: Float64Array, at: number): void {
    this.open.save(to, at + STATE_AT.open);
    this.previous.save(to, at + STATE_AT.previous);
    this.freed.save(to, at + STATE_AT.freed);
    to[at + STATE_AT.freedUntil] = this.freedUntil;
    to[at + STATE_AT.isReopened] = Number(this.isReopened);
  }

  /** Reads what `save` has written, from byte `at` of `from`. Returns this object. */
  load(from: DataView, at: number): this {
    this.open.load(from, at + 8 * STATE_AT.open);
    this.previous.load(from, at + 8 * STATE_AT.previous);
    this.freed.load(from, at + 8 * STATE_AT.freed);
    this.freedUntil = from.getFloat64(at + 8 * STATE_AT.freedUntil, true);
    this.isReopened = from.getFloat64(at + 8 * STATE_AT.isReopened, true) !== 0;
    return this;
  }
}
