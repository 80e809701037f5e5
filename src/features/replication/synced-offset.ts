/**
 * How much of the replication stream is on stable storage. A master sends that much (master/durable-head.ts), and a
 * replica acknowledges it for WAITAOF. It waits for one offset at a time, so it also advances while writes go on.
 */
import { endPositions } from '../../engine/api/records/journal-positions.ts';
import type { Journal } from '../../storage/journal/journal.ts';

/** Turns the durable positions of the journals into an offset of the replication stream. */
export class SyncedOffset {
  private synced: number;
  /** The next offset, and the journal positions that it waits for. */
  private next: { offset: number; positions: number[] } | null = null;
  private readonly areSynced: (positions: number[]) => boolean;

  /** `first` is the result of `update` until something is synced. */
  constructor(first: number, areSynced: (positions: number[]) => boolean) {
    this.synced = first;
    this.areSynced = areSynced;
  }

  /** Returns the synced offset. `journals` must have all changes before `offset`. */
  update(offset: number, journals: readonly Journal[]): number {
    while (this.synced < offset) {
      this.next ??= { offset, positions: endPositions(journals) };
      if (!this.areSynced(this.next.positions)) break;
      this.skipTo(this.next.offset);
    }
    return this.synced;
  }

  /** Notes that nothing before `offset` needs a sync, and returns `offset`. */
  skipTo(offset: number): number {
    this.next = null;
    return (this.synced = offset);
  }
}
