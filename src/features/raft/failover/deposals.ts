/**
 * Tells a worker what became of the writes that this node executed as leader. The durable positions alone cannot,
 * because they skip the uncommitted records after a deposal.
 */
import type { Journal } from '../../../storage/journal/journal.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';

/** `pending` changes to one of the others. */
export type WriteOutcome = 'pending' | 'committed' | 'lost' | 'unknown';

/** The records of one shard that were uncommitted at its last deposal: the journal positions (start, end]. */
interface UncommittedRange {
  readonly firstShard: number;
  /** The end of the previous range. The outcomes up to this position are forgotten. */
  readonly forgotten: number;
  readonly start: number;
  readonly end: number;
  committedTo: number | 'pending' | 'unknown';
}

/** One worker's record of the last deposal of each shard. */
export class Deposals {
  private readonly journals: readonly Pick<Journal, 'durable' | 'head'>[];
  private readonly ranges = new Map<number, UncommittedRange>();

  constructor(journals: readonly Pick<Journal, 'durable' | 'head'>[]) {
    this.journals = journals;
  }

  /** Records the uncommitted records of a deposed region, before its durable positions skip them. */
  record({ first, end }: ShardRange): void {
    for (let shard = first; shard < end; shard++) {
      const range = { start: this.journals[shard].durable(), end: this.journals[shard].head() };
      const forgotten = this.ranges.get(shard)?.end ?? 0;
      if (range.end > range.start)
        this.ranges.set(shard, { ...range, firstShard: first, forgotten, committedTo: 'pending' });
    }
  }

  /** Applies the LogReport `deposal-outcome`. */
  resolve(firstShard: number, ends: readonly number[] | null): void {
    for (const [shard, range] of this.ranges)
      if (range.firstShard === firstShard && range.committedTo === 'pending')
        range.committedTo = ends === null ? 'unknown' : (ends[shard - firstShard] ?? 0);
  }

  outcomeOf(shard: number, position: number): WriteOutcome {
    const range = this.ranges.get(shard);
    if (range !== undefined && position <= range.forgotten) return 'unknown';
    if (range === undefined || position <= range.start || position > range.end)
      return position <= this.journals[shard].durable() ? 'committed' : 'pending';
    if (typeof range.committedTo === 'string') return range.committedTo;
    return position <= range.committedTo ? 'committed' : 'lost';
  }
}
