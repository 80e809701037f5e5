/**
 * Measures the pauses of the event loops in the workers of a server. `--import` loads this file into each of its threads. A timer that is
 * due every millisecond is late by the duration of a turn of the loop. The time that the thread had a core, and the time that it waited for
 * one, separate the server's own work from other load on the cores. After the file named by EVENT_LOOP_WATCH exists, each worker appends a
 * line of JSON to it every second, with the longest pause of that second.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { threadName } from 'node:worker_threads';

export interface LoopPause {
  /** The longest time between two turns, and how long the thread ran and waited for a core during it. */
  longestMs: number;
  ranMs: number;
  waitedMs: number;
  /** The longest time that the thread ran between two turns. */
  longestRunMs: number;
}

export const REPORT_MS = 1000;
const NANOS_PER_MS = 1e6;
const NONE: LoopPause = { longestMs: 0, ranMs: 0, waitedMs: 0, longestRunMs: 0 };

function watch(file: string): void {
  // nanoseconds on a core, nanoseconds of waiting for one
  const times = () => readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ', 2).map(Number);
  let longest = NONE;
  let begun = false;
  let last = performance.now();
  let reported = last;
  let [ran, waited] = times();
  const turn = (): void => {
    const [ranNow, waitedNow] = times();
    const ranMs = (ranNow - ran) / NANOS_PER_MS;
    const waitedMs = (waitedNow - waited) / NANOS_PER_MS;
    const ms = performance.now() - last;
    const longestRunMs = Math.max(longest.longestRunMs, ranMs);
    longest = ms > longest.longestMs ? { longestMs: ms, ranMs, waitedMs, longestRunMs } : { ...longest, longestRunMs };
    if (last - reported < REPORT_MS) return;
    appendFileSync(file, `${JSON.stringify(longest)}\n`);
    longest = NONE;
    reported = last;
  };
  setInterval(() => {
    if (begun) turn();
    else begun = existsSync(file);
    [ran, waited] = times();
    last = performance.now();
  }, 1).unref();
}

const file = process.env['EVENT_LOOP_WATCH'];
if (threadName?.startsWith('skein-worker-') === true && file !== undefined) watch(file);
