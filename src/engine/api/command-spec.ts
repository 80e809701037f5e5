/**
 * CommandSpec describes a command: its metadata (spec.ts) and its handlers. To add a command, add its spec to the table
 * of its family, such as src/commands/strings/string-commands.ts.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from './command-context.ts';
import { CommandError } from './command-error.ts';
import type { Prepared, Steps } from './command-steps.ts';
import type { Session } from './session/session.ts';
import type { CommandFacts } from './spec/spec.ts';

/**
 * A handler that runs under the latches of the shards of all its keys. It must finish all validation before its first
 * change (rule "half a change ends the process").
 */
export type DataHandler = (ctx: CommandContext, args: Args, reply: ReplyWriter, prepared: Prepared) => void;
/**
 * A handler that runs without latches on the client's thread. Used for connection state, settings and introspection.
 */
export type SessionHandler = (session: Session, args: Args, reply: ReplyWriter) => void;

export interface CommandSpec extends CommandFacts {
  /**
   * Returns true if the blocked client's command could be served now (rule "serve before release"). It may read only
   * keys in latched shards, and must not modify anything. If omitted, the command is ready when a key of the expected
   * type exists.
   */
  isReady?: (ctx: CommandContext, args: Args) => boolean;
  /**
   * Set, together with `argumentsPerKey`, if `run` never replies with an error to few keys. A sorted batch then
   * calls `run` once for each shard, and this function writes the reply. `changes` is the total that `run` signalled.
   */
  replyToParts?: (reply: ReplyWriter, changes: number) => void;
  /**
   * Long-running work that is done in steps before `run`, which obtains the result with `resultOfSteps`. `args` remain
   * valid across the steps. The command must set `runsOnClientThread`, and must have either reach 'all' or a single
   * key. That key is routed again in each step (`ctx.hashes`, `ctx.shardOfArg`). `isLatchContended` returns true if a
   * step shares its latch (`sharesSteps`) and another thread waits to acquire that latch exclusively.
   */
  steps?: (ctx: CommandContext, args: Args, isLatchContended: () => boolean) => Steps<unknown>;
  /** True if the steps and `run` only read the command's single key, so they may run under a shared latch. */
  sharesSteps?: boolean;
  /**
   * For a command with `sharesSteps`: returns false if `run` is quick without the steps. The command then runs at once,
   * instead of parking its client for an event loop turn. The function is called under the shared latch, and must not
   * throw.
   */
  needsSteps?: (ctx: CommandContext) => boolean;
  /**
   * The command stores the value of key argument 1 under key argument 2. If the value is large and changes its shard,
   * it is copied in steps before `run` (SteppedCopy). `replaces` returns true if a destination is overwritten.
   */
  copiesValue?: { replaces(args: Args): boolean };
  /**
   * For a command that pads a string up to an offset: returns about the length to which it may do so. The arguments are
   * not validated yet, and the result for invalid ones does not matter.
   */
  paddedBytes?(args: Args): number;
  /**
   * Returns true if this call also uses keys that are named by the values of its keys (rule "linked keys"). The command
   * then runs under all latches, as `Command.wide`. The function is called under the latches of the key arguments, and
   * must neither throw nor change anything. Such a command never joins a pipeline batch.
   */
  usesLinkedKeys?: (ctx: CommandContext, args: Args) => boolean;
  run?: DataHandler;
  /**
   * Used instead of `run` after CLIENT SNAPSHOT, for a read command that does more than look up keys
   * (CommandContext.readView).
   */
  runInView?: DataHandler;
  session?: SessionHandler;
  subcommands?: CommandSpec[];
}

/**
 * Wraps a handler so that a thrown CommandError replaces its reply. Unlike the executor, the wrapper does not check
 * that the shard is unmodified, so the handler may have allocated and freed blocks before throwing.
 */
export function replyingErrors(run: DataHandler): DataHandler {
  return (ctx, args, reply, prepared) => {
    const start = reply.pos;
    try {
      run(ctx, args, reply, prepared);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      reply.rewind(start);
      error.writeTo(reply);
    }
  };
}
