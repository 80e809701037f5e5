/**
 * Stores the routes of the multi-key commands of a pipeline batch, so that no key is hashed under the latches. A
 * single-key command keeps its route in its Args.
 *
 *   words, for each command:   number of shards │ shards │ hash and shard of argument 1, 2, …
 */

import type { Args } from '../../resp/args.ts';
import type { ShardSet } from '../../storage/shard/shard-set.ts';
import type { Command } from '../api/command.ts';
import type { OperationContext } from '../api/operation-context.ts';
import { MAX_PIPELINE_COMMANDS } from './pipeline-reader.ts';
import { SEVERAL_SHARDS, type ShardRouter } from './shard-router.ts';

/** Limits the arguments of all multi-key commands of a batch, and thus the time for which it holds its latches. */
const MAX_ARGUMENTS = 384;
const WORDS_PER_ARGUMENT = 3;

/** Routes commands ahead of their execution. A command is identified by its index in the pipeline. */
export class BatchKeys {
  private readonly ctx: OperationContext;
  private readonly router: ShardRouter;
  private readonly words = new Int32Array(MAX_ARGUMENTS * WORDS_PER_ARGUMENT);
  /** The first word of each command's route. */
  private readonly starts = new Int32Array(MAX_PIPELINE_COMMANDS);
  private usedArguments = 0;

  constructor(ctx: OperationContext, router: ShardRouter) {
    this.ctx = ctx;
    this.router = router;
  }

  clear(): void {
    this.usedArguments = 0;
  }

  /**
   * Routes a multi-key command, and sets `args.keyShard` to its only shard or to SEVERAL_SHARDS. Returns false if the
   * batch has too many arguments, or if the command cannot be routed. Call `ShardRouter.prefetch` after the last one.
   */
  add(index: number, command: Command, args: Args, db: number): boolean {
    if (this.usedArguments + args.count > MAX_ARGUMENTS) return false;
    args.keyShard = this.router.routeAhead(command, args, db);
    if (args.keyShard < SEVERAL_SHARDS) return false;
    const { words } = this;
    const { commandShards, hashes, shardOfArg } = this.ctx;
    let at = (this.starts[index] = this.usedArguments * WORDS_PER_ARGUMENT);
    this.usedArguments += args.count;
    words[at++] = commandShards.count;
    for (let i = 0; i < commandShards.count; i++) words[at++] = commandShards.ids[i];
    for (let arg = 1; arg < args.count; arg++) {
      words[at++] = hashes[arg];
      words[at++] = shardOfArg[arg];
    }
    return true;
  }

  /** Adds MULTI or EXEC, which use no shard of their own. Returns false if the batch has too many arguments. */
  addKeyless(index: number, args: Args): boolean {
    if (this.usedArguments === MAX_ARGUMENTS) return false;
    args.keyShard = SEVERAL_SHARDS;
    this.words[(this.starts[index] = this.usedArguments++ * WORDS_PER_ARGUMENT)] = 0;
    return true;
  }

  /** Adds the shards of a multi-key command to `set`. */
  collect(index: number, set: ShardSet): void {
    const { words } = this;
    const at = this.starts[index];
    for (let i = 1; i <= words[at]; i++) set.add(words[at + i]);
  }

  /** Puts the route of a multi-key command into the context, as `ShardRouter.route` would. */
  restore(index: number, args: Args): void {
    const { words } = this;
    const { commandShards, hashes, shardOfArg } = this.ctx;
    let at = this.starts[index];
    commandShards.count = 0;
    for (let left = words[at++]; left > 0; left--) commandShards.add(words[at++]);
    for (let arg = 1; arg < args.count; arg++) {
      hashes[arg] = words[at++];
      shardOfArg[arg] = words[at++];
    }
  }
}
