/**
 * Finds the commands that must wait for MIGRATE (rule "a moving key does not change"). It is asked under the latches,
 * and only if one of their shards has INTEREST.locks. The end of a lock wakes all workers.
 */

import { Args } from '../../../resp/args.ts';
import type { InterestTable } from '../../../storage/shard/interest-table.ts';
import type { CommandContext } from '../../api/command-context.ts';
import type { Transaction } from '../../api/session/transaction.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import type { ShardRouter } from '../shard-router.ts';

export const KEY_IS_MOVING = 'TRYAGAIN An earlier MIGRATE of this transaction has not moved the key yet';

/** Only answers questions: it neither takes locks nor parks commands. */
export class KeyLocks {
  private readonly ctx: CommandContext;
  private readonly router: ShardRouter;
  private readonly tables: readonly InterestTable[];

  /** `tables` has the table of each shard. */
  constructor(ctx: CommandContext, router: ShardRouter, tables: readonly InterestTable[]) {
    this.ctx = ctx;
    this.router = router;
    this.tables = tables;
  }

  /** Returns true if the command must wait. A write without keys, such as FLUSHALL, may change any key. */
  stopCommand(command: CommandInfo, args: Args): boolean {
    if (!command.isWrite || this.ctx.isRecord) return false;
    return command.spec.keys.length === 0 || this.isAnyKeyLocked(command, args);
  }

  /** Returns true if the transaction must wait. A script in EXEC may write any key, and cannot be undone. */
  stopTransaction(transaction: Transaction): boolean {
    const args = new Args();
    let at = 0;
    return transaction.commands.some((command) => {
      at = transaction.load(at, args);
      return command.isScript ? (command.flagBits & FLAG.readonly) === 0 : this.stopCommand(command, args);
    });
  }

  /** Looks only at keys of the held shards. */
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
    return this.ctx.holds(shard) && this.tables[shard].isLocked(buf, start, end);
  }
}
