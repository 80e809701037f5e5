/**
 * Changes server-wide state under the latches of all shards (rule "decide under the latch").
 *
 * Invariant 1: a thread that waits for latches holds none (rule "wait without latches"): each round acquires all or
 *              none.
 * Invariant 2: after a few rounds the thread requests latch priority, so that a stream of commands cannot starve it. It
 *              then attempts no acquisition until it has priority, because it cannot withdraw from the priority queue.
 */

import { acquireAllOrBusy, releaseAll } from '../../../native-free-shm/sync/latch.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';

/** How long this thread sleeps between two rounds. */
const NAP_MS = 0.1;
const PAUSE_MS = 1;
const ROUNDS_BEFORE_PRIORITY = 8;

/** The members of ShardAccess that are needed to acquire all latches. */
export type LatchAccess = Pick<ShardAccess, 'latches' | 'latchPriority' | 'scheduler'>;

/**
 * Runs `change` while this thread holds the latches of all shards. Blocks the thread until it has acquired them, so use
 * it on workers for rare changes, never for a client's data command. If `change` throws, the latches stay held.
 */
export function underAllLatches(access: LatchAccess, change: () => void): void {
  for (let round = 0; !takeAll(access, round); round++) access.scheduler.sleep(NAP_MS);
  change();
  releaseAll(access.latches, access.latches.length);
}

/**
 * Like underAllLatches, but lets the event loop run while waiting. The acceptor needs that to detect signals and thread
 * deaths.
 */
export async function underAllLatchesSoon(access: LatchAccess, change: () => void): Promise<void> {
  for (let round = 0; !takeAll(access, round); round++) await access.scheduler.pause(PAUSE_MS);
  change();
  releaseAll(access.latches, access.latches.length);
}

function takeAll({ latches, latchPriority }: LatchAccess, round: number): boolean {
  const withPriority = round >= ROUNDS_BEFORE_PRIORITY;
  if (withPriority) {
    if (!latchPriority.request()) return false;
    latchPriority.want(latches, latches.length);
  }
  if (acquireAllOrBusy(latches, latches.length, true) !== -1) return false;
  if (withPriority) latchPriority.end();
  return true;
}
