/**
 * Decides when a held output may be sent. An output waits for *positions*: pairs of a shard and a position in its
 * journal. An implementation may add pairs of its own (*tickets*), with a negative number instead of the shard.
 */

import type { Journal } from '../../storage/journal/journal.ts';
import type { HeldOutput } from './outbox.ts';

export interface CommitWait {
  /** While outputs come within this time of each other, a commit waits for the next one. The worker spins meanwhile. */
  readonly quietMs: number;
  /**
   * Called at the end of a batch. Returns `positions`, or a copy extended by whatever else the batch's replies wait
   * for.
   */
  withTickets(positions: number[]): number[];
  /** Called once for all batches of an event loop iteration, before the journals are written. */
  announceTickets(): void;
  /** Returns true if an output with these positions may be sent. */
  areMet(positions: readonly number[]): boolean;
  /** False if `areLost` is false for all positions. */
  readonly mayLose: boolean;
  /** Returns true if one of the positions will never be committed. */
  areLost(positions: readonly number[]): boolean;
  /** Returns the bytes of an output whose positions are lost, with its uncommitted replies replaced by errors. */
  withoutLost(output: HeldOutput): Buffer;
}

/** The default: a change is committed when the local journal has it, and that never fails. */
export class JournalWait implements CommitWait {
  /** A local sync is too cheap to wait for more: that took a tenth of the throughput. */
  readonly quietMs = 0;
  readonly mayLose = false;
  private readonly journals: readonly Journal[];
  private readonly needsSync: (shard: number) => boolean;

  /** `needsSync` is asked each time, because a shard whose policy is not `always` any more needs no sync. */
  constructor(journals: readonly Journal[], needsSync: (shard: number) => boolean) {
    this.journals = journals;
    this.needsSync = needsSync;
  }

  withTickets(positions: number[]): number[] {
    return positions;
  }

  announceTickets(): void {}

  areMet(positions: readonly number[]): boolean {
    for (let i = 0; i < positions.length; i += 2) {
      const journal = this.journals[positions[i]];
      if ((this.needsSync(positions[i]) ? journal.durable() : journal.written()) < positions[i + 1]) return false;
    }
    return true;
  }

  areLost(): boolean {
    return false;
  }

  withoutLost({ bytes }: HeldOutput): Buffer {
    return bytes;
  }
}
