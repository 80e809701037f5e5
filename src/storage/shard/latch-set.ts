/**
 * The latches that one thread holds for its running operation. Two lists of shards have to be told apart:
 *
 *   ctx.commandShards   the shards that the running command uses
 *   LatchSet.shards     the shards that are latched. In EXEC, a script or a pipeline batch, they include the shards of
 *                       the other commands
 *
 * Code that latches a shard for work that neither uses a context nor serves clients, such as a snapshot, may use the
 * Latch directly.
 *
 * The methods named `assert…` check invariant 1 of ARCHITECTURE.md. They read every latch, so callers run them only if
 * ASSERTS_LATCHES is set, as it is in the tests.
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import { type ReadonlyShardList, ShardList } from './shard-list.ts';

/** Records the latches of the running operation, and releases them. All executors of a thread share one instance. */
export class LatchSet {
  /** The latch of each shard. */
  readonly latches: readonly Latch[];
  /** The latched shards, in the order of their acquisition. */
  readonly shards: ReadonlyShardList;
  /** Handles a failed assertion. A server terminates, so that no test can mistake the failure for an error reply. */
  fail = (error: Error): never => {
    throw error;
  };
  private readonly list: ShardList;
  /** A flag for each shard: 1 if it is in the list. */
  private readonly flags: Uint8Array;
  private isBorrowing = false;

  constructor(latches: readonly Latch[]) {
    this.latches = latches;
    this.shards = this.list = new ShardList(latches.length);
    this.flags = new Uint8Array(latches.length);
  }

  has(shard: number): boolean {
    return this.flags[shard] !== 0;
  }

  /** Takes over a latch that this thread has just acquired. */
  add(shard: number): void {
    this.list.add(shard);
    this.flags[shard] = 1;
  }

  /** Acquires one more latch exclusively. Returns false if the latch is busy, even after spinning if `spins` is set. */
  tryAcquire(shard: number, spins = false): boolean {
    const latch = this.latches[shard];
    if (ASSERTS_LATCHES && this.latches.some((one) => one.hasTicket))
      this.violate(`shard ${shard} is latched by a thread that has tickets`);
    if (!(spins ? latch.acquireSpin() : latch.tryAcquire())) return false;
    this.add(shard);
    return true;
  }

  /** Releases all latches but the first `keep`. */
  release(keep = 0): void {
    const { list, flags, latches } = this;
    const { ids, count } = list;
    list.count = keep;
    for (let i = keep; i < count; i++) {
      flags[ids[i]] = 0;
      latches[ids[i]].release();
    }
  }

  /** Runs `operation` with all shards in this set. The caller holds all latches, and releases them itself. */
  borrowAll(operation: () => void): void {
    for (let shard = 0; shard < this.latches.length; shard++) this.add(shard);
    try {
      operation();
    } finally {
      this.list.count = 0;
      this.flags.fill(0);
    }
  }

  /** Puts a shard into the empty set, whose latch another thread holds and does not use until `endBorrowing`. */
  beginBorrowing(shard: number): void {
    this.add(shard);
    this.isBorrowing = true;
  }

  endBorrowing(): void {
    this.flags[this.list.ids[0]] = 0;
    this.list.count = 0;
    this.isBorrowing = false;
  }

  /** Asserts that this thread holds no latch. `moment` is appended to the error message, as in "after a command". */
  assertNone(moment: string): void {
    const shard = this.list.count > 0 ? this.list.ids[0] : heldByMe(this.latches);
    if (shard >= 0) this.violate(`the latch of shard ${shard} is held ${moment}`);
  }

  /** Asserts that this thread can wait for the `wanted` latches without a deadlock. */
  assertMayAcquire({ ids, count }: ReadonlyShardList): void {
    this.assertNone('while a command acquires its latches');
    for (let i = 1; i < count; i++)
      if (ids[i] <= ids[i - 1]) this.violate(`shard ${ids[i]} is latched after shard ${ids[i - 1]}`);
  }

  /** Asserts that a handler may use these shards. A handler that `mayWrite` needs exclusive latches. */
  assertMayRun({ ids, count }: ReadonlyShardList, mayWrite: boolean): void {
    for (let i = 0; i < count; i++) {
      const latch = this.latches[ids[i]];
      if (!this.has(ids[i]) || !(latch.held() || this.isBorrowing))
        this.violate(`a handler runs without the latch of shard ${ids[i]}`);
      if (mayWrite && latch.isShared) this.violate(`a handler may write under the shared latch of shard ${ids[i]}`);
    }
  }

  /** Asserts that these shards are in the set. `action` completes the error message, as in "sets the time of". */
  assertHas(shards: ReadonlyShardList, action: string): void {
    for (const shard of shards)
      if (!this.has(shard)) this.violate(`an operation ${action} shard ${shard} without its latch`);
  }

  /** Asserts that the running operation, if there is one, may modify the memory of `shard`. */
  assertMayWrite(shard: number): void {
    if (this.list.count > 0 && !this.has(shard) && !this.latches[shard].held())
      this.violate(`an operation writes to shard ${shard} without its latch`);
  }

  /** Reports a failed assertion about an operation. */
  violate(text: string): never {
    return this.fail(new Error(`Invariant violated: ${text}`));
  }
}
