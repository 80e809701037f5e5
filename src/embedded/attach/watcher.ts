/**
 * The watcher is a small thread that detects the termination of attached threads and lowers their reader flags. The
 * server's thread cannot do this, because it may itself be blocked waiting for the flag.
 *
 *   attached thread ── one end of a MessageChannel ──► watcher ── came ──► server
 *                   ◄────────────── answer ───────────         ◄─ answer ──
 *   the thread exits, and Node.js closes its end ────► lowers the flag ── left ──► the slot is free
 *
 * However a thread terminates, Node.js closes its ports only after its last JavaScript has run. A closed port therefore
 * proves that the thread is no longer reading.
 */

import { Worker } from 'node:worker_threads';
import { limitsOfThreads } from '../../env/thread-memory.ts';
import { type Answer, CONTROL, SLOT } from './link-memory.ts';

/**
 * Messages from the watcher: a thread requests to attach (`came`) or has terminated (`left`). `number` identifies the
 * thread.
 */
export type FromWatcher =
  { kind: 'came'; number: number; threadId: number } | { kind: 'left'; number: number; wasReading: boolean };

/**
 * The server's response to `came`. `flagWord` is the index of the thread's reader flag word, or -1 if the thread was
 * not admitted.
 */
export interface ToWatcher {
  number: number;
  flagWord: number;
  answer: Answer;
}

/** The watcher's code. It is a string, so that bundlers need not locate a file and build tools do not transform it. */
const SOURCE = `
const { parentPort, threadId, workerData } = process.getBuiltinModule('node:worker_threads');
const control = new Int32Array(workerData.control);
const flags = new Int32Array(workerData.flags);
const threads = new Map();
let lastNumber = 0;

function announce() {
  Atomics.add(control, ${CONTROL.news}, 1);
  Atomics.notify(control, ${CONTROL.news});
}

process.on('workerMessage', (port, source) => {
  const number = ++lastNumber;
  const thread = { port, flagWord: -1, words: null };
  threads.set(number, thread);
  parentPort.postMessage({ kind: 'came', number, threadId: source });
  // A MessagePort emits 'close' only while it has a 'message' listener.
  port.on('message', () => {});
  port.on('close', () => {
    threads.delete(number);
    const wasReading = thread.flagWord >= 0 && Atomics.exchange(flags, thread.flagWord, 0) !== 0;
    // A thread that has lowered its flag may have died before it woke the waiter.
    if (thread.flagWord >= 0) Atomics.notify(flags, thread.flagWord);
    // The thread may have died between ringing the server's doorbell and waking the server.
    // Later rings would not wake the server either, so wake it here.
    Atomics.notify(control, ${CONTROL.doorbell});
    // Set a flag, because the server receives no messages while it is blocked in this thread's transaction.
    if (thread.words !== null) Atomics.store(thread.words, ${SLOT.hasDied}, 1);
    parentPort.postMessage({ kind: 'left', number, wasReading });
  });
});

parentPort.on('message', ({ number, flagWord, answer }) => {
  const thread = threads.get(number);
  if (thread === undefined) return;
  thread.flagWord = flagWord;
  if (answer !== null) thread.words = new Int32Array(answer.slot.words);
  thread.port.postMessage(answer);
  announce();
});

Atomics.store(control, ${CONTROL.watcher}, threadId);
announce();
`;

/** Starts the watcher. `flags` is the memory of the ReaderFlags. */
export function startWatcher(control: SharedArrayBuffer, flags: SharedArrayBuffer): Worker {
  // Clear `execArgv` and `env`, because the watcher does not need the application's preloaded modules and loaders.
  return new Worker(SOURCE, {
    eval: true,
    name: 'skein watcher',
    workerData: { control, flags },
    resourceLimits: limitsOfThreads(1, { codeRangeSizeMb: 32 }),
    execArgv: [],
    env: {},
  });
}
