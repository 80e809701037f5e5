/**
 * Runs the commands of `flush` and `restore`. Journals, WATCH and key events see them like all others, and they wait
 * for pauses. Unlike those of `server.db` they have no client, so any number of them can run in one piece, also with
 * `appendfsync always` or `rename-command`.
 */

import { nextIteration, pause } from '../env/pauses.ts';
import type { Args } from '../resp/args.ts';
import { tryInternalCommand } from '../server/worker/internal-commands.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { STATE, WAIT_BITS } from '../storage/shard/shared-memory.ts';
import { replyError } from './errors.ts';

/** The interval at which the end of a pause is looked for. */
const PAUSED_MS = 5;

/**
 * Runs the commands. Other clients see all or none of them, unless a latch is busy, as it can be while a snapshot is
 * written. `running` returns the worker, or throws if the server has ended.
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
  thread.dispatcher.publish();
}

export interface DirectCommand {
  readonly db: number;
  readonly args: Args;
}

/**
 * Runs one command. Returns false, with nothing done, if a latch is busy or writes are paused. Throws an error reply.
 */
function run(thread: WorkerThread, { db, args }: DirectCommand): boolean {
  const bits = thread.access.stateBits();
  // The master would not know of the change, so the data would differ from then on.
  if ((bits & STATE.readOnly) !== 0)
    throw Object.assign(new Error('The server is a read-only replica'), { code: 'READONLY' });
  const reply = (bits & WAIT_BITS) === 0 ? tryInternalCommand(thread, args, db, bits) : null;
  if (reply?.kind === 'error') throw replyError(reply.text);
  return reply !== null;
}
