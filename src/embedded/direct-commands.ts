/**
 * Runs the commands of `flush` and `restore`. Journals, WATCH and key events see them like all others, and they wait for pauses. Unlike those of
 * `server.db` they have no client, so any number of them can run in one piece, also with `appendfsync always` or `rename-command`.
 */

import { DONE } from '../engine/api/verdict.ts';
import { nextIteration, pause } from '../env/pauses.ts';
import { Args } from '../resp/args.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { PROCESS_BITS, STATE, WAIT_BITS } from '../storage/shard/shared-memory.ts';
import { replyError } from './errors.ts';

const MINUS = 45;
/** The interval at which the end of a pause is looked for. */
const PAUSED_MS = 5;

/**
 * Runs the commands. Other clients see all or none of them, unless a latch is busy, as it can be while a snapshot is written. `running` returns
 * the worker, or throws if the server has ended.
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

/** Runs one command. Returns false, with nothing done, if a latch is busy or writes are paused. Throws an error reply. */
function run({ access, executor, reply }: WorkerThread, { db, args }: DirectCommand): boolean {
  // The rights of the client that was served last must not apply.
  executor.ctx.session = null;
  args.located = 0;
  const command = executor.commands.lookupOwn(args)!;
  executor.router.route(command, args, db);
  executor.gateBits = access.stateBits() & PROCESS_BITS;
  // The master would not know of the change, so the data would differ from then on.
  if ((executor.gateBits & STATE.readOnly) !== 0)
    throw Object.assign(new Error('The server is a read-only replica'), { code: 'READONLY' });
  if ((executor.gateBits & WAIT_BITS) !== 0) return false;
  const start = reply.mark();
  const outcome = executor.execute(command, args, reply, db, true);
  const error = reply.buf[start] === MINUS ? reply.buf.toString('latin1', start + 1, reply.pos).trimEnd() : '';
  reply.rewind(start);
  executor.batch.clear();
  if (outcome === DONE && error !== '') throw replyError(error);
  return outcome === DONE;
}

export function directCommand(db: number, words: readonly (string | Uint8Array)[]): DirectCommand {
  const args = new Args(words.length);
  const parts = words.map((word) => (typeof word === 'string' ? Buffer.from(word) : word));
  args.buf = Buffer.concat(parts);
  let at = 0;
  for (const [i, part] of parts.entries()) {
    args.starts[i] = at;
    args.ends[i] = at += part.length;
  }
  args.count = parts.length;
  return { db, args };
}
