/** Runs commands on the data without a client: no gate, no user, no pause. Journals, WATCH and key events see them like all others. */

import { DONE } from '../engine/api/verdict.ts';
import { nextIteration } from '../env/pauses.ts';
import { Args } from '../resp/args.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { PROCESS_BITS, STATE } from '../storage/shard/shared-memory.ts';

const MINUS = 45;

/** Runs the commands. Other clients see all or none of them, unless a latch is busy, as it can be while a snapshot is written. */
export async function runDirectly(thread: WorkerThread, commands: Iterable<DirectCommand>): Promise<void> {
  thread.readClock();
  for (const command of commands) {
    while (!run(thread, command)) {
      await nextIteration();
      thread.readClock();
    }
  }
  thread.dispatcher.publish();
}

export interface DirectCommand {
  readonly db: number;
  readonly args: Args;
}

/** Runs one command. Returns false, with nothing done, if a latch is busy. Throws an error reply as an Error. */
function run({ access, executor, reply }: WorkerThread, { db, args }: DirectCommand): boolean {
  args.located = 0;
  executor.router.route(executor.commands.lookupOwn(args)!, args, db);
  executor.gateBits = access.stateBits() & PROCESS_BITS;
  // The master would not know of the change, so the data would differ from then on.
  if ((executor.gateBits & STATE.readOnly) !== 0) throw new Error('The server is a read-only replica');
  const start = reply.mark();
  const outcome = executor.execute(executor.commands.lookupOwn(args)!, args, reply, db, true);
  const error = reply.buf[start] === MINUS ? reply.buf.toString('latin1', start + 1, reply.pos).trimEnd() : '';
  reply.rewind(start);
  executor.batch.clear();
  if (outcome === DONE && error !== '') throw new Error(error);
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
