/**
 * `--latency` measures round trips of PING, in milliseconds. It runs until Ctrl-C on a terminal, and otherwise for one
 * interval.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ClientSession } from './client-session.ts';

const PAUSE_MS = 10;
const USUAL_INTERVAL_MS = 1000;

/**
 * Measures the latency of PING, and prints the minimum, maximum and average in milliseconds and the sample count:
 * continuously in text format, otherwise once. Throws LinkError.
 */
export async function probeLatency(session: ClientSession): Promise<void> {
  const { format, intervalMs } = session.options;
  const isLive = format === 'text';
  const endMs = isLive ? Number.POSITIVE_INFINITY : performance.now() + (intervalMs || USUAL_INTERVAL_MS);
  let [smallest, greatest, total, samples] = [Number.POSITIVE_INFINITY, 0, 0, 0];
  const stats = () => [smallest, greatest, total / samples].map((ms) => ms.toFixed(2));
  while (performance.now() < endMs) {
    const startMs = performance.now();
    await session.ask(['PING']);
    const tookMs = performance.now() - startMs;
    smallest = Math.min(smallest, tookMs);
    greatest = Math.max(greatest, tookMs);
    total += tookMs;
    samples++;
    const [min, max, average] = stats();
    if (isLive) session.console.print(`\r\x1b[Kmin: ${min}, max: ${max}, avg: ${average} (${samples} samples)`);
    await pause(PAUSE_MS);
  }
  session.console.print(`${[...stats(), samples].join(format === 'csv' ? ',' : ' ')}\n`);
}
