/**
 * Tracks the replication offset that is on stable storage. A master sends only up to this offset
 * (master/durable-head.ts), and a replica acknowledges it for WAITAOF. Only one target offset is awaited at a time, so
 * the result also advances under continuous writes.
 */
import { endPositions } from '../../engine/api/records/journal-positions.ts';
import type { Journal } from '../../storage/journal/journal.ts';

/** Turns the durable positions of the journals into an offset of the replication stream. */
export class SyncedOffset {
  private synced: number;
  /** The offset being awaited, and the journal positions that must be synced to reach it. */
  private next: { offset: number; positions: number[] } | null = null;
  private readonly areSynced: (positions: number[]) => boolean;

  /** `first` is the value that `update` returns until something has been synced. */
  constructor(first: number, areSynced: (positions: number[]) => boolean) {
    this.synced = first;
    this.areSynced = areSynced;
  }

  /**
   * Advances towards `offset`, and returns the synced offset. `journals` must already contain all changes before
   * `offset`.
   */
  update(offset: number, journals: readonly Journal[]): number {
    while (this.synced < offset) {
      this.next ??= { offset, positions: endPositions(journals) };
      if (!this.areSynced(this.next.positions)) break;
      this.skipTo(this.next.offset);
    }
    return this.synced;
  }

  /** Marks everything before `offset` as synced, and returns `offset`. */
  skipTo(offset: number): number {
    this.next = null;
    return (this.synced = offset);
  }
}
