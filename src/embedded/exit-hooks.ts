/**
 * Cleanup hooks for an application that exits without `close()`: through `process.exit()`, an uncaught exception, or an
 * empty event loop. The hooks remove the socket files in a server's directory, on which `fs.cp` would fail. They do not
 * run if a signal terminates the process.
 *
 * Invariant 1: the hooks run after all of the application's 'exit' listeners, which may still use the server.
 */
import type { Worker } from 'node:worker_threads';

/** The message that asks a thread to call `exitThread`. */
export interface ExitRequest {
  readonly kind: 'exit';
}

/**
 * How long to wait for a thread to run its exit hooks. If the thread stays busy for longer, for example running a
 * script or loading data, its socket files are left in place.
 */
const MAX_THREAD_WAIT_MS = 3000;
/**
 * Marks the 'exit' listeners of all loaded copies of this module, which would otherwise keep moving themselves after
 * each other.
 */
const IS_SKEIN = Symbol.for('skein-server exit listener');

const hooks = new Set<() => void>();
const onExit = Object.assign(() => isLastListener() && runHooks(), { [IS_SKEIN]: true });

/**
 * Registers `hook` to run when this thread exits. Hooks run in reverse order of registration. Returns a function that
 * unregisters the hook.
 */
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
 * Makes `thread` run its exit hooks when the calling thread exits, and blocks until it has. Node.js would otherwise
 * terminate `thread` without an 'exit' event. `exitFlag` is also set if `thread` has exited since the caller's event
 * loop last ran.
 */
export function forwardExit(thread: Worker, exitFlag: Int32Array): void {
  const remove = addExitHook(() => {
    thread.postMessage({ kind: 'exit' } satisfies ExitRequest);
    Atomics.wait(exitFlag, 0, 0, MAX_THREAD_WAIT_MS);
  });
  thread.once('exit', remove);
}

/**
 * Registers a hook that sets `exitFlag` when this worker thread exits. Call it before registering other hooks, so that
 * it runs last.
 */
export function reportExit(exitFlag: Int32Array): void {
  addExitHook(() => {
    Atomics.store(exitFlag, 0, 1);
    Atomics.notify(exitFlag, 0);
  });
}

/** Handles the request sent by `forwardExit`: runs the exit hooks of this worker thread, then exits the thread. */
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

/**
 * Moves `onExit` after a newly added 'exit' listener. The move is deferred to a microtask, because Node.js emits
 * 'newListener' before it adds the listener.
 */
function onNewListener(event: string | symbol): void {
  if (event !== 'exit') return;
  void Promise.resolve().then(() => {
    if (hooks.size > 0 && !isLastListener()) process.off('exit', onExit).on('exit', onExit);
  });
}
