/** Rolls back an atomic batch while it still holds its latches: restores the shards and discards the staged records. */

import { UndoLog } from '../../../../native-free-shm/snapshots/undo-log.ts';
import type { LatchSet } from '../../../storage/shard/latch-set.ts';
import type { ReadonlyShardList } from '../../../storage/shard/shard-list.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { COUNTER } from '../../stats/server-counters.ts';

/**
 * Keeps an undo log for each latched shard of an AtomicBatch. After `begin`, the caller must call `keep` or `undo`
 * before it releases the latches.
 */
export class BatchUndo {
  private readonly ctx: OperationContext;
  private readonly latched: ReadonlyShardList;
  private readonly logs: readonly UndoLog[];
  /**
   * The counters at `begin`, to which `undo` resets them. An undo also restores expired keys and fields, which are
   * counted when they are deleted again.
   */
  private changes = 0;
  private expiredKeys = 0;
  private expiredFields = 0;

  constructor(ctx: OperationContext, { shards }: Pick<LatchSet, 'shards'>) {
    this.ctx = ctx;
    this.latched = shards;
    this.logs = ctx.spaces.map((ks) => new UndoLog(ks.arena));
  }

  /** The private memory that the undo logs of the latched shards use. */
  get bytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.latched.count; i++) bytes += this.logs[this.latched.ids[i]].bytes;
    return bytes;
  }

  /** Starts undo logging for all latched shards. `keep` or `undo` must follow before the latches are released. */
  begin(): void {
    this.changes = this.ctx.counters[COUNTER.changes];
    this.expiredKeys = this.ctx.counters[COUNTER.expiredKeys];
    this.expiredFields = this.ctx.counters[COUNTER.expiredFields];
    this.ctx.scripting?.store.beginUndoable();
    for (let i = 0; i < this.latched.count; i++) this.capture(this.latched.ids[i]);
  }

  /** Starts undo logging for one shard. Call it for each shard that the batch latches after `begin`. */
  capture(shard: number): void {
    this.logs[shard].begin();
    this.ctx.spaces[shard].beginUndoable();
  }

  /** Makes the changes permanent. */
  keep(): void {
    this.ctx.scripting?.store.keepDefinitions();
    for (let i = 0; i < this.latched.count; i++) {
      const shard = this.latched.ids[i];
      this.logs[shard].keep();
      this.ctx.spaces[shard].keep();
    }
  }

  /** Restores the latched shards to their state at the start of undo logging, and discards the staged records. */
  undo(): void {
    const { latched, ctx } = this;
    for (let i = 0; i < latched.count; i++) {
      const shard = latched.ids[i];
      this.logs[shard].undo();
      ctx.spaces[shard].undo();
    }
    ctx.scripting?.store.undoDefinitions();
    ctx.counters[COUNTER.changes] = this.changes;
    ctx.counters[COUNTER.expiredKeys] = this.expiredKeys;
    ctx.counters[COUNTER.expiredFields] = this.expiredFields;
    ctx.discardEffects();
  }
}
