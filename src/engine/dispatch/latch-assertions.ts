/**
 * Assertions of the latch invariants (ARCHITECTURE.md, invariant 1). They read every latch for every command, so
 * callers run them only if ASSERTS_LATCHES is set, as it is in the tests.
 */
import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import type { CommandContext } from '../api/command-context.ts';

type HeldShards = Pick<CommandContext, 'held' | 'heldCount'>;

/** Checks one thread's latches. A violation is fatal, so that no test can mistake it for an error reply. */
export class LatchAssertions {
  private readonly latches: readonly Latch[];
  private readonly fail: (error: Error) => never;

  constructor(latches: readonly Latch[], fail: (error: Error) => never) {
    this.latches = latches;
    this.fail = fail;
  }

  /** Asserts that this thread holds no latch. `moment` is appended to the error message, as in "after a command". */
  holdsNone(moment: string): void {
    const shard = heldByMe(this.latches);
    if (shard >= 0) this.violate(`the latch of shard ${shard} is held ${moment}`);
  }

  /** Asserts that this thread can wait for the latches of `held` without a deadlock. */
  mayAcquire({ held, heldCount }: HeldShards): void {
    this.holdsNone('while a command acquires its latches');
    for (let i = 1; i < heldCount; i++)
      if (held[i] <= held[i - 1]) this.violate(`shard ${held[i]} is latched after shard ${held[i - 1]}`);
  }

  /** Asserts that a handler may use the shards of `held`. A handler that `mayWrite` needs exclusive latches. */
  mayRun({ held, heldCount }: HeldShards, mayWrite: boolean): void {
    for (let i = 0; i < heldCount; i++) {
      const latch = this.latches[held[i]];
      if (!latch.held()) this.violate(`a handler runs without the latch of shard ${held[i]}`);
      if (mayWrite && latch.isShared) this.violate(`a handler may write under the shared latch of shard ${held[i]}`);
    }
  }

  private violate(text: string): never {
    this.fail(new Error(`Latch invariant violated: ${text}`));
  }
}
