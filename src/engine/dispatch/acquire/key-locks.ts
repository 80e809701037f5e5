/**
 * Determines which commands must wait for MIGRATE or a stepped copy (rule "a moving key does not change"). Called under
 * the latches, and only if a latched shard has INTEREST.locks. Unlocking a key wakes all workers.
 *
 * A script in EXEC, a script that has published, and an interactive transaction may write any key, and cannot wait
 * halfway. They do not wait for a stepped copy, which takes no time in Redis: in the rare case that they write its
 * source, the copy starts over.
 */

import type { Args } from '../../../resp/args.ts';
import type { InterestTable } from '../../../storage/shard/interest-table.ts';
import { SHARD } from '../../../storage/shard/shared-memory.ts';
import { withHandlers } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Session } from '../../api/session/session.ts';
import { type CommandInfo, REACH } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import type { ShardRouter } from '../admit/shard-router.ts';

export const KEY_IS_MOVING = 'TRYAGAIN An earlier MIGRATE of this transaction has not moved the key yet';

const mayChangeAnyKey = ({ spec, reach }: CommandInfo): boolean => spec.keys.length === 0 || reach === REACH.all;

/** Checks commands against the locked keys. It does not lock keys or park commands itself. */
export class KeyLocks {
  private readonly ctx: OperationContext;
  private readonly router: ShardRouter;
  private readonly tables: readonly InterestTable[];

  /** `tables` contains the interest table of each shard. */
  constructor(ctx: OperationContext, router: ShardRouter, tables: readonly InterestTable[]) {
    this.ctx = ctx;
    this.router = router;
    this.tables = tables;
  }

  /** Returns true if the command must wait. A write to all shards, such as FLUSHALL, may change any key. */
  blocksCommand(command: CommandInfo, args: Args): boolean {
    if (!command.isWrite || this.ctx.isRecord) return false;
    return mayChangeAnyKey(command) || this.isAnyKeyLocked(command, args);
  }

  /**
   * For a command that `blocksCommand` and cannot wait. If only a stepped copy blocks the command, makes that copy
   * start over and returns true: the command may run.
   */
  overridesCopy(command: CommandInfo, args: Args): boolean {
    if (mayChangeAnyKey(command) ? this.hasTransferLocks : this.isAnyKeyLocked(command, args, true)) return false;
    for (const shard of this.ctx.commandShards) {
      const { header } = this.tables[shard];
      if (header[SHARD.copySourceLock] !== 0) header[SHARD.hasCopySourceChanged] = 1;
    }
    return true;
  }

  /** True if a key in any shard is locked for its transfer to another server. */
  get hasTransferLocks(): boolean {
    return this.tables.some(({ lockCount, header }) => lockCount > Number(header[SHARD.copySourceLock] !== 0));
  }

  /**
   * Returns true if the client's transaction must wait. An interactive transaction never does: MIGRATE needs the event
   * loop, which the caller may be blocking.
   */
  blocksTransaction({ multi }: Session): boolean {
    return multi!.calls().some(([command, args]) => {
      if (!command.isScript) return this.blocksCommand(withHandlers(command).wide ?? command, args);
      return (command.flagBits & FLAG.readonly) === 0 && (this.hasTransferLocks || this.isAnyKeyLocked(command, args));
    });
  }

  /** Returns true if any of the command's keys in a held shard is locked. Always false for a record. */
  isAnyKeyLocked(command: CommandInfo, args: Args, ignoresCopy = false): boolean {
    const { ctx, router } = this;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      if (this.isLocked(args.buf, args.starts[arg], args.ends[arg], ignoresCopy)) return !ctx.isRecord;
    }
    return false;
  }

  isLocked(buf: Buffer, start: number, end: number, ignoresCopy = false): boolean {
    const shard = this.ctx.shardOfKey(buf, start, end);
    if (!this.ctx.commandShards.has(shard)) return false;
    const table = this.tables[shard];
    return table.isLocked(buf, start, end, ignoresCopy ? table.header[SHARD.copySourceLock] : 0);
  }
}
