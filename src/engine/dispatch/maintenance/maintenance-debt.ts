/**
 * Keeps writes from outrunning the maintenance that they cause (rule "deferred work has a bound"). Each expiry time of
 * a key or hash field, and each old version that a client snapshot keeps, takes one step of maintenance later.
 *
 * Each added step uses up some of the shard's *credit*, and each step that maintenance runs restores as much. All of it
 * is restored when maintenance has nothing to do. Without credit, an added step is a *debt* of the thread that added
 * it, which runs that many steps after its quantum. So the backlog cannot grow, and a mass expiry delays no write as
 * long as maintenance is faster than the writes.
 */

import { LOADING_BITS, PROCESS, SHARD, type ShardHeader } from '../../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../../api/operation-context.ts';

/** The number of steps by which writes may be ahead of a shard's maintenance. */
export const MAX_CREDIT = 1024;
const USED_CREDIT = SHARD.usedCredit;

/** The steps of maintenance that one thread owes, by shard. */
export class MaintenanceDebt {
  /** False if this thread owes nothing. */
  isDue = false;
  private readonly headers: readonly ShardHeader[];
  private readonly process: Int32Array;
  private readonly owed: Float64Array;

  /** Starts to count the steps that this thread adds in the shards of `ctx`. */
  constructor(ctx: OperationContext, headers: readonly ShardHeader[]) {
    this.headers = headers;
    this.process = ctx.process;
    this.owed = new Float64Array(ctx.shards);
    for (const { shard, expiries, values } of ctx.spaces) {
      const addStep = (): void => this.addStep(shard);
      expiries.onAdd = values.hashes.fields.onExpiry = ctx.versions!.shards[shard].blocks.onVersion = addStep;
    }
  }

  private addStep(shard: number): void {
    const { i32 } = this.headers[shard];
    if (i32[USED_CREDIT] < MAX_CREDIT) i32[USED_CREDIT]++;
    // Nothing may expire during a load, and its debt would all be due at once afterwards.
    else if ((this.process[PROCESS.state] & LOADING_BITS) === 0) {
      this.owed[shard]++;
      this.isDue = true;
    }
  }

  /** Counts steps that this thread has run in a latched shard. `hasMore` is false if the shard has none left. */
  countSteps(shard: number, steps: number, hasMore: boolean): void {
    const { i32 } = this.headers[shard];
    const repaid = Math.min(this.owed[shard], steps);
    this.owed[shard] = hasMore ? this.owed[shard] - repaid : 0;
    i32[USED_CREDIT] = hasMore ? Math.max(i32[USED_CREDIT] - (steps - repaid), 0) : 0;
  }

  /**
   * Calls `runSteps` for each shard until its debt is repaid. If a call counts no steps, for example because the latch
   * is busy, that shard's debt remains due.
   */
  repay(runSteps: (shard: number) => void): void {
    const { owed } = this;
    for (let shard = 0; shard < owed.length; shard++) {
      for (let before = 0; owed[shard] > 0 && owed[shard] !== before; runSteps(shard)) before = owed[shard];
    }
    this.isDue = owed.some((steps) => steps > 0);
  }
}
