/** Implements `attach()`, which gives a worker thread a `Db` for a server that runs on another thread. */
import { isSharedArrayBuffer } from 'node:util/types';
import threads, { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { IS_NODE } from '../../env/runtime.ts';
import { createDb } from '../db/create-db.ts';
import type { Db } from '../db/db-api.ts';
import { serverClosed, skeinError } from '../errors.ts';
import type { SharedServer } from '../program-api.ts';
import { attachedReplica, runnerFor } from '../replica/replica.ts';
import { SharedClock } from '../shared-clock.ts';
import { AttachedRunner, checkNoTransaction } from './attached-runner.ts';
import { type Answer, CONTROL, LAYOUT_VERSION, type Share } from './link-memory.ts';

/**
 * Attaching requires the event loops of both the main thread and the server's thread. It fails if either is blocked for
 * this long.
 */
const TIMEOUT_MS = 60_000;
const STEP_MS = 1000;

/** This thread's `Db` objects by server id. A task that calls `attach()` on every run therefore uses only one slot. */
const attached = new Map<string, Db>();

/** Throws SKEIN_UNSUPPORTED_RUNTIME unless this runtime lets the server reliably detect the termination of a thread. */
export function checkCanAttach(): void {
  if (IS_NODE) return;
  const reason = 'other runtimes cannot reliably detect that a thread has exited';
  throw skeinError(
    'SKEIN_UNSUPPORTED_RUNTIME',
    `share() needs Node.js: ${reason}. Connect the threads to server.url instead`,
  );
}

/**
 * Gives a worker thread direct access to database 0 of a server that runs on another thread of this process. Most
 * synchronous reads run on the calling thread, in shared memory. Writes run on the server's thread.
 *
 * The first call on a thread blocks until the server has admitted the thread. Later calls return the same object.
 *
 * @param shared The result of `server.share()`.
 * @throws `SKEIN_INVALID_ARGUMENT` if `shared` does not come from `share()` of the same package version.
 * @throws `SKEIN_SERVER_CLOSED` if the server is closed.
 * @throws `SKEIN_TOO_MANY_THREADS` if 256 threads are already attached.
 * @throws `SKEIN_INVALID_STATE` on the server's own thread, or if the server does not respond within a minute.
 * @example
 * // main.js
 * new Worker('./worker.js', { workerData: server.share() });
 *
 * // worker.js
 * const db = attach(workerData);
 * db.incr('jobs:done');
 */
export function attach(shared: SharedServer): Db {
  const share = checkedShare(shared);
  const control = new Int32Array(share.control);
  if (Atomics.load(control, CONTROL.closed) !== 0) throw serverClosed();
  const known = attached.get(share.id);
  if (known !== undefined) return known;
  // On the server's own thread, a call that blocks waiting for the server would deadlock.
  if (share.threadId === threads.threadId)
    throw skeinError('SKEIN_INVALID_STATE', 'The server runs in this thread: use server.db');
  checkNoTransaction(share.id);
  const { port1: lifeline, port2 } = new MessageChannel();
  try {
    const admission = requestAdmission(control, lifeline, port2);
    if (admission === null) throw skeinError('SKEIN_TOO_MANY_THREADS', 'At most 256 threads can be attached at a time');
    const clock = new SharedClock(admission.time);
    const replica = attachedReplica(admission.replica, clock, lifeline);
    attached.set(share.id, createDb(runnerFor(replica, new AttachedRunner(admission, lifeline, clock))));
  } catch (error) {
    lifeline.close();
    throw error;
  }
  lifeline.on('close', () => attached.delete(share.id));
  return attached.get(share.id)!;
}

function checkedShare(shared: SharedServer): Share {
  const share = shared as Partial<Share> | null | undefined;
  if (typeof share?.skein !== 'string' || !isSharedArrayBuffer(share.control))
    throw skeinError('SKEIN_INVALID_ARGUMENT', 'attach() needs the result of server.share(), in the same process');
  if (share.skein !== LAYOUT_VERSION)
    throw skeinError('SKEIN_INVALID_ARGUMENT', `The server is Skein ${share.skein}, but attach() is ${LAYOUT_VERSION}`);
  return share as Share;
}

/** Sends the other end of the lifeline to the watcher, and blocks until the server responds. */
function requestAdmission(control: Int32Array, lifeline: MessagePort, otherEnd: MessagePort): Answer {
  const watcher = waitFor(control, () => Atomics.load(control, CONTROL.watcher) || undefined);
  // This fails only if the watcher has exited, which the wait below reports.
  threads.postMessageToThread(watcher, otherEnd, [otherEnd]).catch(() => {});
  return waitFor(control, () => receiveMessageOnPort(lifeline)).message;
}

/**
 * Blocks the thread until `find` returns a value. It measures the timeout by counting expired waits, because tests may
 * replace the clocks.
 */
function waitFor<T>(control: Int32Array, find: () => T | undefined): T {
  for (let waitedMs = 0; waitedMs < TIMEOUT_MS;) {
    const news = Atomics.load(control, CONTROL.news);
    if (Atomics.load(control, CONTROL.closed) !== 0) throw serverClosed();
    const found = find();
    if (found !== undefined) return found;
    if (Atomics.wait(control, CONTROL.news, news, STEP_MS) === 'timed-out') waitedMs += STEP_MS;
  }
  const reason = 'the main thread or the server thread is blocked, or the server thread was terminated';
  throw skeinError('SKEIN_INVALID_STATE', `attach() timed out after 60 seconds: ${reason}`);
}
