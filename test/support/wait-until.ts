/**
 * This is the only test module that sleeps. All other test code waits for a condition.
 */
import { setTimeout as pause } from 'node:timers/promises';

/**
 * The default timeout for an expected event. On a busy machine even the start of a server can take 15 s. The emulator
 * scripts in test/platforms set a longer timeout.
 */
export const TIMEOUT_MS = Number(process.env['TEST_TIMEOUT_MS'] ?? 45_000);

/** Polls `condition` every `everyMs` until it returns true. Throws an error that contains `what` after `withinMs`. */
export async function waitUntil(
  what: string,
  condition: () => boolean | Promise<boolean>,
  withinMs = TIMEOUT_MS,
  everyMs = 5,
): Promise<void> {
  const deadline = performance.now() + withinMs;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`waited ${withinMs} ms for: ${what}`);
    await pause(everyMs);
  }
}

/** Waits until the wall clock shows `unixMs` or later. */
export async function waitForClock(unixMs: number): Promise<void> {
  for (let left = unixMs - Date.now(); left > 0; left = unixMs - Date.now()) await pause(left);
}

/** Returns the promise's value, or rejects with `what` after `withinMs`. The promise itself is not cancelled. */
export async function within<T>(what: string, promise: Promise<T>, withinMs: number): Promise<T> {
  const stop = new AbortController();
  const late = pause(withinMs, undefined, { signal: stop.signal, ref: true }).then(
    () => {
      throw new Error(`no answer in ${withinMs} ms: ${what}`);
    },
    () => new Promise<never>(() => {}),
  );
  try {
    return await Promise.race([promise, late]);
  } finally {
    stop.abort();
  }
}

/** Sleeps, for clients that are slow on purpose. A test that waits for something uses `waitUntil`. */
export async function pauseFor(ms: number): Promise<void> {
  await pause(ms);
}
