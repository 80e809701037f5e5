/**
 * Runs the commands of `server.flush()` and `server.restore()`. They are journaled, invalidate WATCH, emit keyspace
 * events and wait for CLIENT PAUSE like any other command. Unlike `server.db` calls they have no client, so any number
 * of them can run without yielding, even with `appendfsync always` or `rename-command`.
 */

import { nextIteration, pause } from '../env/pauses.ts';
import type { Args } from '../resp/args.ts';
import { tryInternalCommand } from '../server/worker/internal-commands.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { STATE, WAIT_BITS } from '../storage/shard/shared-memory.ts';
import { replyError } from './errors.ts';

/** The polling interval while waiting for a pause to end. */
const PAUSED_MS = 5;

/**
 * Runs the commands in order. Other clients see all or none of them, unless a latch is busy, which can happen while a
 * snapshot is written. `running` returns the worker, or throws if the server has stopped.
 */
export async function runDirectly(running: () => WorkerThread, commands: Iterable<DirectCommand>): Promise<void> {
  const thread = running();
  thread.readClock();
  for (const command of commands) {
    while (!run(thread, command)) {
      await ((thread.access.stateBits() & WAIT_BITS) === 0 ? nextIteration() : pause(PAUSED_MS));
      running().readClock();
    }
  }
  thread.dispatcher.notifyThreads();
}

export interface DirectCommand {
  readonly db: number;
  readonly args: Args;
}

/**
 * Runs one command. Returns false, without running it, if a latch is busy or writes are paused. Throws if the command
 * replies with an error.
 */
function run(thread: WorkerThread, { db, args }: DirectCommand): boolean {
  const bits = thread.access.stateBits();
  // The change would not reach the master, so the replica's data would diverge.
  if ((bits & STATE.readOnly) !== 0)
    throw Object.assign(new Error('The server is a read-only replica'), { code: 'READONLY' });
  const reply = (bits & WAIT_BITS) === 0 ? tryInternalCommand(thread, args, db, bits) : null;
  if (reply?.kind === 'error') throw replyError(reply.text);
  return reply !== null;
}
