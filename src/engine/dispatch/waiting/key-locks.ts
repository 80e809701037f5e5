/**
 * Determines which commands must wait for MIGRATE or a stepped copy (rule "a moving key does not change"). Called under
 * the latches, and only if a latched shard has INTEREST.locks. Unlocking a key wakes all workers.
 */

import { Args } from '../../../resp/args.ts';
import type { InterestTable } from '../../../storage/shard/interest-table.ts';
import { SHARD } from '../../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import type { ShardRouter } from '../shard-router.ts';

export const KEY_IS_MOVING = 'TRYAGAIN An earlier MIGRATE of this transaction has not moved the key yet';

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

  /** Returns true if the command must wait. A write without keys, such as FLUSHALL, may change any key. */
  blocksCommand(command: CommandInfo, args: Args): boolean {
    if (!command.isWrite || this.ctx.isRecord) return false;
    return command.spec.keys.length === 0 || this.isAnyKeyLocked(command, args);
  }

  /**
   * Returns true if the client's transaction must wait. A script in EXEC may write any key, and cannot be undone. An
   * interactive transaction may also write any key, but waits only for a stepped copy: MIGRATE needs the event loop,
   * which the caller may be blocking.
   */
  blocksTransaction({ multi, transactionBody }: Session): boolean {
    if (transactionBody !== null && this.tables.some(({ header }) => header[SHARD.isCopySource] !== 0)) return true;
    const transaction = multi!;
    const args = new Args();
    let at = 0;
    return transaction.commands.some((command) => {
      at = transaction.load(at, args);
      return command.isScript ? (command.flagBits & FLAG.readonly) === 0 : this.blocksCommand(command, args);
    });
  }

  /** Returns true if any of the command's keys in a held shard is locked. Always false for a record. */
  isAnyKeyLocked(command: CommandInfo, args: Args): boolean {
    const { ctx, router } = this;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      if (this.isLocked(args.buf, args.starts[arg], args.ends[arg])) return !ctx.isRecord;
    }
    return false;
  }

  isLocked(buf: Buffer, start: number, end: number): boolean {
    const shard = this.ctx.shardOfKey(buf, start, end);
    return this.ctx.commandShards.has(shard) && this.tables[shard].isLocked(buf, start, end);
  }
}
