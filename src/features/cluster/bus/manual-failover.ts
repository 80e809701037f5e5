/**
 * CLUSTER FAILOVER: the master holds its writes and names its final offset. The replica asks for votes when it has
 * reached that.
 */
import type { BusState } from './bus-state.ts';
import type { KnownNode } from './known-node.ts';
import { headerOf, sendNews, sendTo } from './outgoing-packets.ts';
import type { Header } from './packet.ts';

/**
 * The replica gives up after this time. The master waits twice as long, so that the news of a late win still finds it
 * paused.
 */
const ATTEMPT_MS = 5000;

/** Starts a manual failover on the replica. With `isForced` it does not ask the master. */
export function startManualFailover(state: BusState, master: KnownNode, isForced: boolean): void {
  state.manualFailover = { endsAt: state.now + ATTEMPT_MS, isForced, offset: null };
  state.election = null;
  state.log('notice', `${isForced ? 'Forced' : 'Manual'} failover user request accepted.`);
  if (!isForced) sendTo(state, master, { type: 'mfstart', header: headerOf(state) });
}

/** Stores the offset that this replica must reach, if the header is from its paused master. The offset only rises. */
export function recordFinalOffset(state: BusState, sender: KnownNode, { isPaused, offset }: Header): void {
  const attempt = state.manualFailover;
  if (attempt === null || !isPaused || sender !== state.myself.master || offset <= (attempt.offset ?? -1)) return;
  attempt.offset = offset;
  state.log('notice', `Received replication offset for paused master manual failover: ${offset}`);
}

/** Returns true while a manual failover runs that is forced, or whose replica is at the master's final offset. */
export function isManualFailoverReady({ manualFailover: attempt, facts, now }: BusState): boolean {
  if (attempt === null || now > attempt.endsAt) return false;
  // A replica that never had a sync is at offset 0, and so is a master that never had a replica.
  return attempt.isForced || (attempt.offset === facts.offset && facts.masterSilenceMs < Infinity);
}

/** Returns true on a replica that knows its paused master's final offset, and has no election yet. */
export function isCatchingUp(state: BusState): boolean {
  return state.manualFailover !== null && state.manualFailover.offset !== null && state.election === null;
}

/** Handles MFSTART: has the driver pause writes. It is ignored unless this node serves as the master of `replica`. */
export function onPauseRequest(state: BusState, replica: KnownNode): void {
  if (replica.master !== state.myself || !state.myself.isMaster || state.following !== null) return;
  state.pause = { id: ++state.lastPause, startedAt: state.now, replica, offset: null };
  state.isPaused = true;
  state.log('notice', `Manual failover requested by replica ${replica.id}.`);
  state.outputs.push({ type: 'pause', pause: state.pause.id });
}

/** Tells the replica the offset at which writes have stopped, unless the pause `id` is over or has taken too long. */
export function onPaused(state: BusState, id: number, offset: number): void {
  if (state.pause?.id !== id) return;
  if (state.now > state.pause.startedAt + ATTEMPT_MS) return;
  state.pause.offset = offset;
  sendNews(state, [state.pause.replica]);
}

/** Ends a manual failover that has timed out, on either side. A paused master repeats its offset to the replica. */
export function tendManualFailover(state: BusState): void {
  const { pause, manualFailover, now } = state;
  const endsAt = pause === null ? (manualFailover?.endsAt ?? Infinity) : pause.startedAt + 2 * ATTEMPT_MS;
  if (now > endsAt) {
    state.log('warning', 'Manual failover timed out.');
    state.pause = state.manualFailover = null;
  } else if (pause !== null && pause.offset !== null) {
    // A later attempt must not rely on a pause that ends before it does.
    const isLate = now > pause.startedAt + ATTEMPT_MS;
    // The stream can still grow: by a message that needs no latch, or by the keys of a lost slot.
    pause.offset = isLate ? null : Math.max(pause.offset, state.facts.offset);
    sendNews(state, [pause.replica]);
  }
}
