/** Copies the values of a write that are too long to copy under a latch (rule "nothing fails under a latch"). */

import type { Args } from '../../../resp/args.ts';
import { MAX_LATCHED_COPY_BYTES } from '../../../storage/keyspace/entry.ts';
import { MIN_REFUSED_VALUE_BYTES } from '../../api/budget.ts';
import type { Command } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import type { Attempt } from '../attempt.ts';
import type { CommandLatches } from '../command-latches.ts';
import { type HugeWriteDeps, HugeWrites, MIN_HUGE_VALUE_BYTES } from './huge-writes.ts';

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
    if (frame <= MAX_LATCHED_COPY_BYTES || this.ctx.large.active) return false;
    // Do not copy a value that WriteReservation will reject: other threads would evict keys while the copy exists.
    return frame < MIN_REFUSED_VALUE_BYTES || this.ctx.isRecord || frame <= this.ctx.shardLimits.maxBytesOf(-1);
  }

  /**
   * Like `CommandLatches.acquire`, for a command with large values: allocates private blocks under the latches, copies
   * the values without latches, and reacquires the latches. If memory runs out, the command replies with an error
   * later.
   */
  acquire(command: Command, args: Args, db: number, gateBits: number, attempt: Attempt): ExecutionResult {
    const result = this.latching.acquire(this.ctx.commandShards, true, gateBits, attempt);
    if (result !== DONE) return result;
    const { ctx, huge } = this;
    const valueArgs = longValueArgs(command, args);
    const keyArgOf = (arg: number): number => (command.oneKey ? 1 : arg - 1);
    const shardOf = (arg: number): number => (command.oneKey ? ctx.commandShards.ids[0] : ctx.shardOfArg[arg - 1]);
    const hugeArgs = valueArgs.filter((arg) => args.length(arg) >= MIN_HUGE_VALUE_BYTES);
    if (command.spec.storedValues!.replaces?.(args) === true)
      for (const arg of hugeArgs) huge.announce(args, keyArgOf(arg), shardOf(arg), db);
    // `huge.announce` can exhaust the snapshot memory, which changes the server state.
    if (this.latching.checkState(gateBits, attempt) !== DONE) return GATE;
    for (const arg of hugeArgs) huge.prepare(shardOf(arg), args.length(arg));
    for (const arg of valueArgs) if (!this.ctx.large.prepare(ctx.spaces[shardOf(arg)].arena, args, arg)) break;
    this.latching.latched.release();
    huge.finish();
    this.ctx.large.fill(args);
    return this.latching.acquire(this.ctx.commandShards, false, gateBits, attempt);
  }
}

/** Returns the indices of the arguments that the command stores, and that are too long to copy under a latch. */
function longValueArgs(command: Command, args: Args): number[] {
  const { first, step } = command.spec.storedValues!;
  const found: number[] = [];
  for (let arg = first; arg < args.count; arg += step || args.count)
    if (args.length(arg) > MAX_LATCHED_COPY_BYTES) found.push(arg);
  return found;
}
