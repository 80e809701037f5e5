/**
 * Runs commands that the server issues itself. Record sinks, WATCH and keyspace events observe them like client
 * commands.
 */

import { DONE } from '../../engine/api/session/verdict.ts';
import { FIRST_ATTEMPT } from '../../engine/dispatch/acquire/attempt.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import { decodeReplies, type Reply } from '../../resp/reply-decoder.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { WorkerThread } from './worker-thread.ts';

const reply = reused(new ReplyWriter(256));

/**
 * Makes one attempt to run a data command without a client and without admission checks. The command is looked up by
 * its original name, ignoring `rename-command`. `stateBits` is the server state in which the caller decided that the
 * command may run.
 *
 * Returns the reply, which may be an error. Returns null, without any effect, if a latch is busy or the state has
 * changed. After its last command the caller must call `dispatcher.notifyThreads`.
 */
export function tryInternalCommand(worker: WorkerThread, args: Args, db: number, stateBits: number): Reply | null {
  const { executor } = worker;
  const command = executor.commands.lookupOwn(args)!;
  args.located = 0;
  executor.router.route(command, args, db);
  reply.rewind(0);
  const outcome = executor.execute(command, args, reply, db, true, stateBits, FIRST_ATTEMPT);
  executor.dependencies.clear();
  return outcome === DONE ? decodeReplies(reply.buf.subarray(0, reply.pos))[0] : null;
}
