/**
 * Work for a program that exits without `close()`: by `process.exit()`, an uncaught exception, or an empty event loop.
 * The hooks remove the sockets in a server's directory, on which `fs.cp` would fail. A signal runs none of them.
 *
 * Invariant 1: no hook runs before a listener of the program for 'exit', which may still use its server.
 */
import type { Worker } from 'node:worker_threads';

/** The message that asks a thread to call `exitThread`. */
export interface ExitRequest {
  readonly kind: 'exit';
}

/** A thread that is busy for longer, as with a script or a load, is not waited for. Its sockets stay. */
const MAX_THREAD_WAIT_MS = 3000;
/** Marks the listeners of all copies of this module, which would otherwise compete for the last position. */
const IS_SKEIN = Symbol.for('skein-server exit listener');

const hooks = new Set<() => void>();
const onExit = Object.assign(() => isLastListener() && runHooks(), { [IS_SKEIN]: true });

/** Has `hook` called when this thread exits, before the hooks that were added earlier. Returns what removes it. */
export function addExitHook(hook: () => void): () => void {
  if (hooks.size === 0) process.on('exit', onExit).on('newListener', onNewListener);
  hooks.add(hook);
  return () => {
    if (hooks.delete(hook) && hooks.size === 0) process.off('exit', onExit).off('newListener', onNewListener);
  };
}

/** Returns the flag that a new thread passes to `reportExit`, and its parent to `forwardExit`. */
export function createExitFlag(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4));
}

/**
 * Lets `thread` run its hooks when this thread exits. Node.js would terminate it without an 'exit' event. The flag also
 * tells of a thread that has ended since this thread's event loop last ran.
 */
export function forwardExit(thread: Worker, exitFlag: Int32Array): void {
  const remove = addExitHook(() => {
    thread.postMessage({ kind: 'exit' } satisfies ExitRequest);
    Atomics.wait(exitFlag, 0, 0, MAX_THREAD_WAIT_MS);
  });
  thread.once('exit', remove);
}

/** Raises the flag at the end of this worker thread. Call it before adding other hooks, so that it runs last. */
export function reportExit(exitFlag: Int32Array): void {
  addExitHook(() => {
    Atomics.store(exitFlag, 0, 1);
    Atomics.notify(exitFlag, 0);
  });
}

/** Answers `forwardExit`: runs the hooks of this worker thread, and ends it. */
export function exitThread(): never {
  runHooks();
  process.exit();
}

function runHooks(): void {
  const newestFirst = [...hooks].reverse();
  hooks.clear();
  for (const hook of newestFirst) hook();
}

function isLastListener(): boolean {
  const listeners = process.listeners('exit');
  return listeners.slice(listeners.indexOf(onExit) + 1).every((listener) => IS_SKEIN in listener);
}

/** Moves `onExit` behind a new listener. That takes a microtask, because Node.js adds the listener after this event. */
function onNewListener(event: string | symbol): void {
  if (event !== 'exit') return;
  void Promise.resolve().then(() => {
    if (hooks.size > 0 && !isLastListener()) process.off('exit', onExit).on('exit', onExit);
  });
}
