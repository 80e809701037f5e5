/** Reserves what a write can need before its handler runs (rule "nothing fails under a latch"). */

import type { Args } from '../../../resp/args.ts';
import { bulkBytes } from '../../../resp/reply-writer.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import type { ReadonlyShardList } from '../../../storage/shard/shard-list.ts';
import { MIN_REFUSED_VALUE_BYTES, NEVER_FITS } from '../../api/budget.ts';
import { type Command, withHandlers } from '../../api/command.ts';
import { ERR } from '../../api/errors.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Transaction } from '../../api/session/transaction.ts';
import { REACH } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { SEVERAL_SHARDS, type ShardRouter } from '../admit/shard-router.ts';
import type { MemoryBudget } from './memory-budget.ts';

// V8 compiles a module-local constant to an immediate operand, but not a field of an imported object.
const DENY_OOM = FLAG.denyoom;

/** Memory reserved for a write in addition to its arguments: for table growth, a heap page, and small results. */
const SLACK_BYTES = 1 << 20;
/** The largest single block allocated from SLACK_BYTES: a table page with its header. */
const LARGEST_OWN_BLOCK_BYTES = 128 * 1024;
/** Memory that `denyoom` commands must leave free for other writes (EXPIRE, RENAME, LTRIM …). */
const EMERGENCY_BYTES = 1 << 20;

/**
 * Bits that say what a pipeline batch has done for all its commands: `reserveJournals`, and the check of the limits.
 */
export const HAS_JOURNAL_SPACE = 1;
export const IS_ADMITTED = 2;
/** The command is a part of a split command, which reserves nothing: `admitsParts` has admitted it. */
export const IS_PART = 4;
/** Commands are split only while this much of the pool is free, which is more than the parts of a batch can take. */
const AMPLE_BYTES = 16 << 20;

/** Checks the memory limits and reserves memory for the writes of one executor. The latches must be held. */
export class WriteReservation {
  private readonly ctx: OperationContext;
  private readonly memory: MemoryBudget;
  private readonly journals: readonly Journal[];
  private readonly router: ShardRouter;

  constructor(ctx: OperationContext, memory: MemoryBudget, journals: readonly Journal[], router: ShardRouter) {
    this.ctx = ctx;
    this.memory = memory;
    this.journals = journals;
    this.router = router;
  }

  /**
   * Reserves memory for all arguments in each of its shards, and space in the journal. `denyoom` commands must also
   * leave EMERGENCY_BYTES free. A command that only frees memory runs even if the shard has none. Returns null, or the
   * error reply. `isBuilt` is true if the command's value was built in steps. `batchBits` has the bits
   * HAS_JOURNAL_SPACE and IS_ADMITTED. Only a full container rejects an admitted command (rule "admitted as a whole").
   */
  reserve(command: Command, args: Args, isBuilt: boolean, batchBits: number): string | null {
    const ctx = this.ctx;
    const isAdmitted = (batchBits & IS_ADMITTED) !== 0;
    const frame = args.ends[args.count - 1] - args.starts[0];
    const deniable = (command.flagBits & DENY_OOM) !== 0;
    const refusal = deniable ? this.refuseByLimits(command, args, frame, isBuilt, isAdmitted) : null;
    if (refusal !== null) return refusal;
    // The RDB reader reserves memory element by element, because a DUMP payload can be larger than the largest block.
    const isDecoded = isBuilt || (command.payloadArg !== 0 && command.spec.payloadSource === undefined);
    const own = frame - (isDecoded ? args.length(command.payloadArg) : ctx.large.privateBytes);
    const bytes = own + SLACK_BYTES + (deniable ? EMERGENCY_BYTES : 0);
    const largest = own + LARGEST_OWN_BLOCK_BYTES;
    for (let i = 0; i < ctx.commandShards.count; i++) {
      const shard = ctx.commandShards.ids[i];
      if (!ctx.spaces[shard].reserve(bytes, largest) && command.spec.freesOnly !== true) return ERR.OOM;
      if ((batchBits & HAS_JOURNAL_SPACE) !== 0) continue;
      const recordBytes = frame > SLACK_BYTES ? this.recordBytesIn(shard, command, args, frame) : frame;
      if (!ctx.records.hasCapacity(shard, recordBytes + SLACK_BYTES, ctx.isCompound))
        return this.journals[shard]?.isChainFull === false ? ERR.OOM : ERR.JOURNAL_FULL;
    }
    return null;
  }

  /**
   * Reserves journal space in `shards` for the short commands of a pipeline batch, whose input has `bytes` bytes.
   * Returns false if each command must reserve its own.
   */
  reserveJournals({ ids, count }: ReadonlyShardList, bytes: number): boolean {
    const { records, spaces } = this.ctx;
    for (let i = 0; i < count; i++)
      if (spaces[ids[i]].arena.pool.isTight || !records.hasCapacity(ids[i], bytes + SLACK_BYTES, true)) return false;
    return true;
  }

  /**
   * Returns true if the queued writes of a client's transaction cannot fit into the journal of one of its latched
   * shards, so that `reserve` would reject some of them. Only their arguments are known before they run.
   */
  exceedsJournal(transaction: Transaction): boolean {
    const { ctx, journals, router } = this;
    if (transaction.bytes <= SLACK_BYTES || ctx.isRecord) return false;
    if (!journals.some((one) => one.enabled && one.exceedsChain(transaction.bytes + SLACK_BYTES))) return false;
    const bytes = journals.map(() => SLACK_BYTES);
    for (const [queued, args] of transaction.calls()) {
      const command = withHandlers(queued);
      if (!command.isWrite || command.reach !== REACH.keys || router.route(command, args, 0) < SEVERAL_SHARDS) continue;
      const frame = args.ends[args.count - 1] - args.starts[0];
      for (const shard of ctx.commandShards) {
        bytes[shard] += this.recordBytesIn(shard, command, args, frame);
        if (journals[shard]?.enabled && journals[shard].exceedsChain(bytes[shard])) return true;
      }
    }
    return false;
  }

  /**
   * Returns true if commands may be split into parts in `shards`, whose latches need not be held yet. A part cannot be
   * rejected, so the pool must be far from full. In case another thread takes the rest or the OS refuses a segment,
   * each shard must still have the pages that it has set aside for its last write.
   */
  admitsParts({ ids, count }: ReadonlyShardList): boolean {
    const { records, spaces } = this.ctx;
    const { pool } = spaces[ids[0]].arena;
    if (pool.isTight || pool.freeDataBytes < AMPLE_BYTES || this.memory.isContainerFull(0)) return false;
    for (let i = 0; i < count; i++)
      if (!spaces[ids[i]].arena.hasReserved(SLACK_BYTES) || records.isFull(ids[i])) return false;
    return true;
  }

  /** Renews the reservation that `admitsParts` has seen, for all parts in a latched shard, if the pool allows it. */
  reserveForParts(shard: number): void {
    this.ctx.spaces[shard].reserve(SLACK_BYTES + EMERGENCY_BYTES, LARGEST_OWN_BLOCK_BYTES);
  }

  /** Returns the error if maxmemory, the container's limit or a memory rule rejects a `denyoom` command, or null. */
  private refuseByLimits(
    command: Command,
    args: Args,
    frameBytes: number,
    isBuilt: boolean,
    isAdmitted: boolean,
  ): string | null {
    const { ctx, memory } = this;
    if ((memory.maxBytes !== 0 || ctx.memoryRules !== null) && !ctx.inScript && !ctx.origin.obeysUpstream) {
      const wasChecked = isAdmitted || this.isInQueuedExec;
      // This command's large values that are already copied or built count as used memory, so exclude them here.
      const bytes = -ctx.large.privateBytes;
      if (memory.maxBytes !== 0 && !isBuilt && (wasChecked ? memory.isContainerFull(bytes) : memory.isRefusing(bytes)))
        return ERR.OVER_MAXMEMORY;
      const refusal = ctx.memoryRules === null || wasChecked ? null : memory.rules.refusal(command, args, ctx.db);
      if (refusal !== null) return refusal;
    }
    return frameBytes >= MIN_REFUSED_VALUE_BYTES && this.isLargerThanMemoryLimit(command, args, frameBytes)
      ? NEVER_FITS
      : null;
  }

  /** True while EXEC runs queued commands, whose memory limits were checked before (rule "admitted as a whole"). */
  private get isInQueuedExec(): boolean {
    const { session } = this.ctx;
    return session?.isExecuting === true && session.transactionBody === null;
  }

  /** Returns the bytes of a large command that go to one shard's journal, so that not every shard reserves all. */
  private recordBytesIn(shard: number, command: Command, args: Args, frameBytes: number): number {
    const { isCrossShard, shardOfArg } = this.ctx;
    const step = command.spec.argumentsPerKey;
    if (!isCrossShard || step === undefined) return frameBytes;
    let bytes = 0;
    for (let key = 1; key + step <= args.count; key += step) {
      if (shardOfArg[key] !== shard) continue;
      for (let arg = key; arg < key + step; arg++) bytes += bulkBytes(args.length(arg));
    }
    return bytes;
  }

  /**
   * Returns true if a client's arguments exceed maxmemory, or an argument exceeds the memory rule of the preceding key.
   * Storing such a value would evict all other keys, and then the new key itself.
   */
  private isLargerThanMemoryLimit(command: Command, args: Args, frameBytes: number): boolean {
    const { ctx, router } = this;
    const { memoryRules, shardLimits } = ctx;
    if (ctx.isRecord || command.spec.keys.length === 0) return false;
    if (frameBytes > shardLimits.maxBytesOf(-1)) return true;
    const keys = memoryRules === null ? 0 : router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const key = router.keyArgs[i];
      const maxBytes = shardLimits.maxBytesOf(memoryRules!.ruleOf(ctx.db, args.buf, args.starts[key], args.ends[key]));
      for (let arg = key; arg < (i + 1 < keys ? router.keyArgs[i + 1] : args.count); arg++)
        if (args.length(arg) > Math.max(maxBytes, MIN_REFUSED_VALUE_BYTES)) return true;
    }
    return false;
  }
}
