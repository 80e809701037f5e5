/**
 * Manual failover (CLUSTER FAILOVER): the master pauses writes and reports its final replication offset. The replica
 * starts an election once it has reached that offset.
 */
import type { BusState } from './bus-state.ts';
import type { KnownNode } from './known-node.ts';
import { broadcastPong, headerOf, sendTo } from './outgoing-packets.ts';
import type { Header } from './packet.ts';

/**
 * The replica aborts a manual failover after this time. The master stays paused twice as long, so that it is still
 * paused when it learns of an election that was won late.
 */
export const ATTEMPT_MS = 5000;

/** Starts a manual failover on the replica. With `isForced` (FAILOVER FORCE), the master is not asked to pause. */
export function startManualFailover(state: BusState, master: KnownNode, isForced: boolean): void {
  state.manualFailover = { endsAt: state.now + ATTEMPT_MS, isForced, offset: null };
  state.election = null;
  state.log('notice', `${isForced ? 'Forced' : 'Manual'} failover user request accepted.`);
  if (!isForced) sendTo(state, master, { type: 'mfstart', header: headerOf(state) });
}

/**
 * Asks a replica to start a manual failover (SHUTDOWN FAILOVER), by sending it MFSTART. Redis and Valkey ignore that
 * packet if it comes from their master.
 */
export function requestTakeOver(state: BusState, replica: KnownNode): void {
  state.log('notice', `Asking replica ${replica.id} to take over.`);
  sendTo(state, replica, { type: 'mfstart', header: headerOf(state) });
}

/**
 * Handles an MFSTART that a master has sent: starts a manual failover if the sender is this replica's master.
 */
export function onTakeOverRequest(state: BusState, sender: KnownNode): void {
  if (sender === state.myself.master && !state.facts.hasApplyError) startManualFailover(state, sender, false);
}

/**
 * Stores the offset that this replica must reach, if the header comes from its paused master. The stored offset never
 * decreases.
 */
export function recordFinalOffset(state: BusState, sender: KnownNode, { isPaused, offset }: Header): void {
  const attempt = state.manualFailover;
  if (attempt === null || !isPaused || sender !== state.myself.master || offset <= (attempt.offset ?? -1)) return;
  attempt.offset = offset;
  state.log('notice', `Received replication offset for paused master manual failover: ${offset}`);
}

/**
 * Returns true if a manual failover is in progress and may start its election: it is forced, or this replica has
 * reached the master's final offset, and a power loss would take no write that its fsync policy protects.
 */
export function isManualFailoverReady({ manualFailover: attempt, facts, now }: BusState): boolean {
  if (attempt === null || now > attempt.endsAt) return false;
  // Equal offsets are not enough: a replica that never synchronized is at offset 0, and so is a master that never had a
  // replica.
  return attempt.isForced || (attempt.offset === facts.offset && !facts.isSyncing && facts.masterSilenceMs < Infinity);
}

/** Returns true if this replica has received its paused master's final offset and has not scheduled an election yet. */
export function isCatchingUp(state: BusState): boolean {
  return state.manualFailover !== null && state.manualFailover.offset !== null && state.election === null;
}

/**
 * Handles MFSTART: asks the driver to pause writes. The packet is ignored unless this node is currently serving as the
 * master of `replica`.
 */
export function onPauseRequest(state: BusState, replica: KnownNode): void {
  if (replica.master !== state.myself || !state.myself.isMaster || state.following !== null) return;
  state.pause = { id: ++state.lastPause, startedAt: state.now, replica, offset: null };
  state.isPaused = true;
  state.log('notice', `Manual failover requested by replica ${replica.id}.`);
  state.outputs.push({ type: 'pause', pause: state.pause.id });
}

/**
 * Sends the replica the offset at which writes stopped. Does nothing if the pause `id` has ended, or took longer than
 * ATTEMPT_MS to take effect.
 */
export function onPaused(state: BusState, id: number, offset: number): void {
  if (state.pause?.id !== id) return;
  if (state.now > state.pause.startedAt + ATTEMPT_MS) return;
  state.pause.offset = offset;
  broadcastPong(state, [state.pause.replica]);
}

/**
 * Aborts a manual failover that has timed out, on the master or the replica. Otherwise, a paused master resends its
 * offset to the replica.
 */
export function checkManualFailover(state: BusState): void {
  const { pause, manualFailover, now } = state;
  const endsAt = pause === null ? (manualFailover?.endsAt ?? Infinity) : pause.startedAt + 2 * ATTEMPT_MS;
  if (now > endsAt) {
    state.log('warning', 'Manual failover timed out.');
    state.pause = state.manualFailover = null;
  } else if (pause !== null && pause.offset !== null) {
    // After ATTEMPT_MS, stop advertising the pause: a later failover attempt must not rely on a pause that ends before
    // the attempt does.
    const isLate = now > pause.startedAt + ATTEMPT_MS;
    // The replication stream can still grow during the pause: by a pub/sub message, which needs no latch, or by the
    // deletion of a lost slot's keys.
    pause.offset = isLate ? null : Math.max(pause.offset, state.facts.offset);
    broadcastPong(state, [pause.replica]);
  }
}
