/**
 * Says when a held output may leave. An output waits for *stamps*: pairs of a shard and a position in its journal. An implementation may
 * add pairs of its own, with a negative number in place of the shard.
 */

import type { Journal } from '../../storage/journal/journal.ts';
import type { HeldOutput } from './outbox.ts';

export interface CommitWait {
  /** Is called at the end of a batch. Returns `positions`, or a copy with what else the batch's replies wait for. */
  withTickets(positions: number[]): number[];
  /** Is called once for all batches of an event loop iteration, before the journals are written. */
  announceTickets(): void;
  /** Returns true if an output with these stamps may leave. */
  areMet(positions: readonly number[]): boolean;
  /** If this is false, so is `areLost` for all stamps. */
  readonly mayLose: boolean;
  /** Returns true if one of the stamps will never be met. */
  areLost(positions: readonly number[]): boolean;
  /** Replaces the uncommitted replies of an output whose stamps are lost with errors. */
  withoutLost(output: HeldOutput): Buffer;
}

/** The default: a change is committed when the local journal has it, and that never fails. */
export class JournalWait implements CommitWait {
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
