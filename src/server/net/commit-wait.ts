/**
 * Decides when a held output may be sent. An output waits for *positions*: a flat array of pairs, each a shard number
 * and a position in that shard's journal. An implementation may add its own pairs (*tickets*), which have a negative
 * number instead of the shard.
 */

import type { Journal } from '../../storage/journal/journal.ts';
import type { HeldOutput, OutputSink } from './outbox.ts';

export interface CommitWait {
  /**
   * A commit is delayed to include further outputs as long as they arrive within this many ms of each other. The worker
   * busy-polls meanwhile.
   */
  readonly quietMs: number;
  /**
   * Called at the end of a quantum. Returns `positions`, or a copy with tickets for any other conditions that the
   * quantum's replies must wait for.
   */
  withTickets(positions: number[]): number[];
  /** Called once for all quanta of an event loop iteration, before the journals are written. */
  announceTickets(): void;
  /** Returns true if an output with these positions may be sent. */
  areMet(positions: readonly number[]): boolean;
  /** True if commits can fail. If false, `areLost` always returns false. */
  readonly mayLose: boolean;
  /** Returns true if one of the positions will never be committed. */
  areLost(positions: readonly number[]): boolean;
  /** Called for an output whose positions are lost. Must lead to `replaceHeld`, now or later. */
  onLost(sink: OutputSink, output: HeldOutput): void;
}

/**
 * The default CommitWait: a change is committed once it is written to the local journal, and synced if the policy
 * requires it. Positions are never lost.
 */
export class JournalWait implements CommitWait {
  /** Never delay a commit: a local fsync is cheap, and waiting for more outputs reduced throughput by 10 %. */
  readonly quietMs = 0;
  readonly mayLose = false;
  private readonly journals: readonly Journal[];
  private readonly needsSync: (shard: number) => boolean;

  /**
   * `needsSync` is evaluated on every check, because a shard's policy may change from `always` while an output waits.
   */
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

  onLost(): void {}
}
