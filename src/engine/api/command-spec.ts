/**
 * CommandSpec describes a command: its facts (spec.ts) and its handlers. To add a command, add its spec to the table of
 * its family, such as src/commands/strings/string-commands.ts.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from './command-context.ts';
import { CommandError } from './command-error.ts';
import type { Steps } from './command-steps.ts';
import type { Session } from './session/session.ts';
import type { CommandFacts } from './spec/spec.ts';

/**
 * Runs under the latches of the shards of all its keys. Checks everything before its first change
 * (rule "half a change ends the process").
 */
export type DataHandler = (ctx: CommandContext, args: Args, reply: ReplyWriter) => void;
/** Runs without latches on the thread of the client: connection state, settings, introspection. */
export type SessionHandler = (session: Session, args: Args, reply: ReplyWriter) => void;

export interface CommandSpec extends CommandFacts {
  /**
   * Returns true if the command of a blocked client would find something now (rule "serve before release"). It reads
   * keys of held shards only, and changes nothing. Without it, a key of the expected type is enough.
   */
  isReady?: (ctx: CommandContext, args: Args) => boolean;
  /**
   * Long work that is done before `run`, which gets its result with `resultOfSteps`. `args` stay valid. The command
   * must have `runsOnClientThread`, and either the reach 'all' or one key. Its key is routed in each step
   * (`ctx.hashes`, `ctx.shardOfArg`).
   */
  steps?: (ctx: CommandContext, args: Args) => Steps<unknown>;
  /** The steps and `run` only read the one key, so they may share its latch with other reads. */
  sharesSteps?: boolean;
  run?: DataHandler;
  /** Replaces `run` after CLIENT SNAPSHOT, for a read that does more than look up keys (CommandContext.readView). */
  runInView?: DataHandler;
  session?: SessionHandler;
  subcommands?: CommandSpec[];
}

/**
 * Returns a handler that replies with a CommandError. Unlike the executor it trusts the thrower, who may have allocated
 * and freed blocks.
 */
export function replyingErrors(run: DataHandler): DataHandler {
  return (ctx, args, reply) => {
    const start = reply.pos;
    try {
      run(ctx, args, reply);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      reply.rewind(start);
      error.writeTo(reply);
    }
  };
}
