/** Commands that the server gives itself. Sinks of records, WATCH and key events see them like all others. */

import { DONE } from '../../engine/api/session/verdict.ts';
import { FIRST_ATTEMPT } from '../../engine/dispatch/attempt.ts';
import type { Args } from '../../resp/args.ts';
import { decodeReplies, type Reply } from '../../resp/reply-decoder.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { WorkerThread } from './worker-thread.ts';

const reply = new ReplyWriter(256);

/**
 * Tries once to run a data command, by its original name, without a client and without the gate. `stateBits` is the
 * state in which the caller has decided that it may run.
 *
 * Returns the reply, which may be an error. Returns null, with nothing done, if a latch is busy or the state has
 * changed. After its last command the caller must call `dispatcher.publish`.
 */
export function tryInternalCommand(worker: WorkerThread, args: Args, db: number, stateBits: number): Reply | null {
  const { executor, pushes } = worker;
  const command = executor.commands.lookupOwn(args)!;
  // Neither the rights nor the NOLOOP of the client that was served last must apply.
  executor.ctx.session = null;
  pushes.reads.beginForwarded(-1, -1, false);
  args.located = 0;
  executor.router.route(command, args, db);
  reply.rewind(0);
  const outcome = executor.execute(command, args, reply, db, true, stateBits, FIRST_ATTEMPT);
  executor.batch.clear();
  return outcome === DONE ? decodeReplies(reply.buf.subarray(0, reply.pos))[0] : null;
}
