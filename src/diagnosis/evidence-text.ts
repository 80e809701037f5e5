/** Formats the measurements of an interval (`Evidence`) as text for an operator. */

import { hexEscape } from '../resp/ascii.ts';
import { allowedWorkers, busiestLatch, type Evidence } from './evidence.ts';
import type { KeyShare } from './hot-key-shares.ts';

const MAX_KEY_BYTES = 100;
/** A key with a smaller share of the network traffic is not reported, because it may rank first by chance. */
const MIN_KEY_SHARE = 0.05;
/** Below this utilization, the busiest latch has too few samples to estimate the number of workers that it allows. */
const MIN_LATCH_UTILIZATION = 0.005;

/** Formats the absolute value of a fraction as a whole percentage, such as "42 %". */
export const percent = (share: number) => `${Math.round(100 * Math.abs(share))} %`;

/** Formats a number as an integer with thousands separators. */
export const integer = (number: number) => Math.round(number).toLocaleString('en');

/** Formats a name from INFO, such as `config|get`, as the command that a client sends. */
export const commandName = (name: string) => name.toUpperCase().replace('|', ' ');

/**
 * Describes a key's share of the load. Clients choose key names, so the name is truncated, and escaped to be safe on a
 * terminal.
 */
export function keyText({ key, cpu, net }: KeyShare): string {
  const escaped = key.slice(0, MAX_KEY_BYTES).replace(/[^ -~]|["\\]/g, hexEscape);
  const name = `"${escaped}"${key.length > MAX_KEY_BYTES ? '...' : ''}`;
  return `${name} had ${percent(cpu)} of the command time and ${percent(net)} of the network traffic`;
}

function keysText({ keys }: Evidence): string {
  if (keys === null) return 'not tracked';
  return keys.length > 0 && keys[0].net >= MIN_KEY_SHARE ? keyText(keys[0]) : 'no hot key';
}

/** Describes the busiest latch, and the number of workers that it allows. */
export function busiestLatchText(evidence: Evidence): string {
  const utilization = busiestLatch(evidence);
  if (utilization < MIN_LATCH_UTILIZATION) return 'The latches do not limit the number of workers.';
  const workers = allowedWorkers(evidence);
  return (
    `The busiest latch was held ${percent(utilization)} of the time, ` +
    `which allows about ${workers < 10 ? workers.toFixed(1) : integer(workers)} busy workers.`
  );
}

function batchesText({ sortedBatches, orderedBatches }: Evidence): string {
  const ordered = orderedBatches.map(({ reason, count }) => `${integer(count)} (${reason})`);
  return `${integer(sortedBatches)} sorted by shard. In program order: ${ordered.join(', ') || 'none'}.`;
}

/** Returns one line of measurements per resource, so that an operator can judge a borderline diagnosis. */
export function evidenceLines(evidence: Evidence): string[] {
  const [slow] = evidence.slowCalls;
  const waits = Object.entries(evidence.diskWaits).filter(([, share]) => share >= 0.01);
  return [
    ...Object.values(evidence.notReady).map((text) => `Not ready: ${text}`),
    `Clients: ${integer(evidence.clients)} connected, ${integer(evidence.commands / evidence.seconds)} commands/s, ` +
      `${evidence.pipeline.toFixed(1)} per socket read.`,
    `Workers: ${evidence.busyWorkers.toFixed(1)} of ${evidence.maxWorkers} busy, the busiest at ${percent(evidence.busiestWorker)} utilization.`,
    `Cores: ${evidence.serverCores.toFixed(1)} used by the server, ${evidence.freeCores.toFixed(1)} free.`,
    `Shards: the busiest of ${evidence.shards} had ${percent(evidence.hottestShare)} of the command time, ` +
      `and was busy ${percent(evidence.hottestBusy)} of the time.`,
    `Shard latches: ${evidence.commandsPerHold.toFixed(1)} commands per acquisition. ` +
      `Time spent waiting for them: workers ${percent(evidence.spinning)}, clients ${percent(evidence.parked)}.`,
    `Latch utilization by shard: ${evidence.latchUtilizations.map(percent).join(', ')}. ${busiestLatchText(evidence)}`,
    `Pipeline batches: ${batchesText(evidence)}`,
    `Keys: ${keysText(evidence)}.`,
    `Calls of 1 ms or more: ${slow ? `${commandName(slow.name)} took ${percent(slow.load)} of a worker's time` : 'none'}.`,
    `Disk waits: ${waits.map(([cause, share]) => `${cause} ${percent(share)}`).join(', ') || 'none'}.`,
    `Memory: ${integer(evidence.evictedKeys)} keys evicted, ${integer(evidence.oomErrors)} OOM errors.`,
  ];
}
