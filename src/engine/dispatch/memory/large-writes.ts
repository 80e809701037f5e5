/** Copies or compresses the values of a write that are too long for a latch (rule "nothing fails under a latch"). */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { PAGE_BYTES } from '../../../../native-free-shm/memory/arena-layout.ts';
import type { DiscardPages } from '../../../../native-free-shm/memory/page-pool.ts';
import { PURGE_STEP_BYTES } from '../../../../native-free-shm/memory/pool-maintainer.ts';
import type { CopyOnWriteStore } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import type { Args } from '../../../resp/args.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import { isLong, mayCompress } from '../../../storage/types/compression/string-compressor.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { MIN_REFUSED_VALUE_BYTES } from '../../api/budget.ts';
import type { Command } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import type { Attempt } from '../acquire/attempt.ts';
import type { CommandLatches } from '../acquire/command-latches.ts';

/** Acquires the latches for the writes of one executor that have large values. */
export class LargeWrites {
  private readonly ctx: OperationContext;
  private readonly latching: CommandLatches;
  private readonly huge: HugeWrites;

  constructor(deps: HugeWriteDeps, latching: CommandLatches) {
    this.ctx = deps.ctx;
    this.latching = latching;
    this.huge = new HugeWrites(deps);
  }

  hasLargeValues(command: Command, args: Args): boolean {
    if (command.firstValue === 0) return false;
    const frame = args.ends[args.count - 1] - args.starts[0];
    if (frame <= THRESHOLDS.latchedCopyBytes && !(isLong(frame) && this.compresses(command))) return false;
    if (this.ctx.large.active) return false;
    // Do not copy a value that WriteReservation will reject: other threads would evict keys while the copy exists.
    return frame < MIN_REFUSED_VALUE_BYTES || this.ctx.isRecord || frame <= this.ctx.shardLimits.maxBytesOf(-1);
  }

  private compresses(command: Command): boolean {
    return command.spec.group === 'string' && this.ctx.spaces[0].compressor?.isOn === true;
  }

  /**
   * Like `CommandLatches.acquire`, for a command with large values: allocates private blocks under the latches, copies
   * the values without latches, and reacquires the latches. If memory runs out, the command replies with an error
   * later.
   */
  acquire(command: Command, args: Args, db: number, gateBits: number, attempt: Attempt): ExecutionResult {
    const { ctx, huge } = this;
    const isCompressed = (arg: number): boolean =>
      this.compresses(command) && isLong(args.length(arg)) && mayCompress(args.buf, args.starts[arg], args.ends[arg]);
    const compressedArgs = valueArgsOf(command, args, isCompressed);
    const valueArgs = valueArgsOf(
      command,
      args,
      (arg) => args.length(arg) > THRESHOLDS.latchedCopyBytes && !isCompressed(arg),
    );
    if (valueArgs.length === 0) {
      this.compress(args, compressedArgs);
      return this.latching.acquire(ctx.commandShards, true, gateBits, attempt);
    }
    const result = this.latching.acquire(this.ctx.commandShards, true, gateBits, attempt);
    if (result !== DONE) return result;
    const keyArgOf = (arg: number): number => (command.oneKey ? 1 : arg - 1);
    const shardOf = (arg: number): number => (command.oneKey ? ctx.commandShards.ids[0] : ctx.shardOfArg[arg - 1]);
    const hugeArgs = valueArgs.filter((arg) => args.length(arg) >= THRESHOLDS.hugeValueBytes);
    if (command.spec.storedValues!.replaces?.(args) === true)
      for (const arg of hugeArgs) huge.announce(args, keyArgOf(arg), shardOf(arg), db);
    // `huge.announce` can exhaust the snapshot memory, which changes the server state.
    if (this.latching.checkState(gateBits, attempt) !== DONE) return GATE;
    for (const arg of hugeArgs) huge.prepare(shardOf(arg), args.length(arg));
    for (const arg of valueArgs) if (!this.ctx.large.prepare(ctx.spaces[shardOf(arg)].arena, args, arg)) break;
    this.latching.latched.release();
    huge.finish();
    this.ctx.large.fill(args);
    this.compress(args, compressedArgs);
    return this.latching.acquire(this.ctx.commandShards, false, gateBits, attempt);
  }

  private compress({ buf, starts, ends }: Args, valueArgs: readonly number[]): void {
    const { large, spaces } = this.ctx;
    for (const arg of valueArgs)
      large.addFrame(arg, spaces[0].compressor!.longFrame(buf.subarray(starts[arg], ends[arg])));
  }
}

/** Returns the indices of the arguments that the command stores, and that `isWanted` accepts. */
function valueArgsOf(command: Command, args: Args, isWanted: (arg: number) => boolean): number[] {
  const { first, step } = command.spec.storedValues!;
  const found: number[] = [];
  for (let arg = first; arg < args.count; arg += step || args.count) if (isWanted(arg)) found.push(arg);
  return found;
}

// ---- huge values
//
// Limits the write of a huge value to three copies in memory: the request, the new value, and either the old value or,
// later, the journal record. Without these steps a fourth copy would remain, in free pages that are too fragmented to
// reuse or in a snapshot.

export interface HugeWriteDeps {
  ctx: OperationContext;
  /** The journal of each shard. Empty in programs that only read files. */
  journals: readonly Journal[];
  /** The copy-on-write store of each shard. Programs that take no snapshots have none. */
  snapshots?: readonly CopyOnWriteStore[];
  /** Returns the function that releases pages to the OS, or null if this process cannot release pages. */
  pageDiscarder?: () => DiscardPages | null;
}

/**
 * The steps around the allocation of huge values. Call `prepare` for each value under the latches, and `finish` after
 * their release.
 */
export class HugeWrites {
  private readonly deps: HugeWriteDeps;
  private readonly prepared: { arena: Arena; bytes: number }[] = [];

  constructor(deps: HugeWriteDeps) {
    this.deps = deps;
  }

  /**
   * Pauses writes, which changes the server state, if key argument `keyArg` holds a huge string that a running snapshot
   * needs but has no capacity to retain. Writes would have to wait after the string is replaced anyway, but by then the
   * extra memory would be in use.
   */
  announce(args: Args, keyArg: number, shard: number, db: number): void {
    const { ctx, snapshots } = this.deps;
    // Never delay records from another server or a log, because they have already been acknowledged.
    if (snapshots?.[shard].isCapturing !== true || ctx.isRecord) return;
    const space = ctx.spaces[shard];
    const h = space.find(db, ctx.hashes[keyArg], args.buf, args.starts[keyArg], args.ends[keyArg]);
    const block = h === 0 || space.typeOf(h) !== TYPE_STRING ? 0 : space.largeBlock(h);
    // A block with a note in the copy-on-write store was allocated after the snapshot began, or has already been
    // copied.
    if (block === 0 || snapshots[shard].entryOf(block) !== 0) return;
    const bytes = space.arena.blockBytes(block);
    if (bytes >= THRESHOLDS.hugeValueBytes) snapshots[shard].requestCapacity(bytes);
  }

  /**
   * Frees the written blocks of the shard's journal, so that the pages of the previous huge record form a contiguous
   * run again. `bytes` is the size of the value about to be allocated.
   */
  prepare(shard: number, bytes: number): void {
    const { ctx, journals, pageDiscarder } = this.deps;
    const { arena } = ctx.spaces[shard];
    journals[shard]?.releaseFiled();
    // If scattered pages cannot be released to the OS, place the value and its record in one segment. Only then can the
    // next value reuse the record's pages.
    if (journals[shard]?.enabled && !pageDiscarder?.()) arena.pool.openCleanRun(2 * Math.ceil(bytes / PAGE_BYTES) + 2);
    this.prepared.push({ arena, bytes });
  }

  /**
   * Releases as many free pages to the OS as the prepared values are about to occupy. Any pages that are still free
   * were too fragmented to hold those values.
   */
  finish(): void {
    if (this.prepared.length === 0) return;
    const discard = this.deps.pageDiscarder?.() ?? null;
    for (const { arena, bytes } of this.prepared.splice(0)) {
      for (let left = bytes, freed = 1; discard !== null && left > 0 && freed > 0; left -= freed)
        freed = arena.pool.purge(Math.min(left, PURGE_STEP_BYTES), discard);
    }
  }
}
