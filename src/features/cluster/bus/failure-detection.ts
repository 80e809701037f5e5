/**
 * A silent node is suspected. It has failed when a majority of the masters suspects it. The state of the cluster
 * follows from that.
 */
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import type { BusState } from './bus-state.ts';
import { type KnownNode, NEVER } from './known-node.ts';
import { silenceOf } from './link-upkeep.ts';
import { broadcast, headerOf } from './outgoing-packets.ts';
import { countSlots } from './slot-ranges.ts';

const START_DELAY_MS = 2000;
const MIN_REJOIN_MS = 500;
const MAX_REJOIN_MS = 5000;

/** Suspects a node that has been silent for the node timeout. Returns true if the suspicion is new. */
export function suspectIfSilent(state: BusState, node: KnownNode, heardUntil: number): boolean {
  if (node.health !== 'ok' || node.handshake !== null) return false;
  if (silenceOf(node, heardUntil) <= state.settings.nodeTimeoutMs) return false;
  node.health = 'suspected';
  state.needsView = true;
  state.log('verbose', `Node ${node.id} does not answer`);
  failIfAgreed(state, node);
  return true;
}

/** Records or withdraws a master's report that it cannot reach `node`. A report may make the node count as failed. */
export function recordReport(state: BusState, node: KnownNode, reporter: KnownNode, isReachable: boolean): void {
  if (isReachable) {
    if (countReports(state, node) > 0) node.reports.delete(reporter);
    return;
  }
  node.reports.set(reporter, state.now);
  failIfAgreed(state, node);
}

/** Returns the number of masters that cannot reach the node. Drops reports older than two node timeouts first. */
export function countReports(state: BusState, { reports }: KnownNode): number {
  if (reports.size === 0) return 0;
  const oldest = state.now - 2 * state.settings.nodeTimeoutMs;
  for (const [reporter, at] of reports) if (at < oldest || !reporter.isMaster) reports.delete(reporter);
  return reports.size;
}

function failIfAgreed(state: BusState, node: KnownNode): void {
  // A stuck node has sent no pings, so its suspicion proves nothing.
  if (node.health !== 'suspected' || state.facts.isStuck) return;
  if (countReports(state, node) + Number(state.myself.isMaster) < state.quorum()) return;
  state.log('notice', `Marking node ${node.id} as failing (quorum reached).`);
  markFailed(state, node);
  broadcast(state, { type: 'fail', header: headerOf(state), node: node.id });
}

/** Marks the node `id` as failed on the sender's word, unless it is unknown or this node itself. */
export function onFailPacket(state: BusState, sender: KnownNode, id: string): void {
  const node = state.find(id);
  if (node === undefined || node === state.myself || node.health === 'failed') return;
  state.log('notice', `FAIL message received from ${sender.id} about ${id}`);
  markFailed(state, node);
}

/** Marks the node as failed from now on, and requests a save. It tells no peer. */
export function markFailed(state: BusState, node: KnownNode): void {
  node.health = 'failed';
  node.failedAt = state.now;
  state.changed();
}

/** Ends the wait for a pong, and clears the node's health. A failed voter stays failed for two node timeouts. */
export function recordPong(state: BusState, node: KnownNode): void {
  node.pongAt = state.now;
  node.awaitedSince = NEVER;
  node.isUnconfirmed = false;
  if (node.health === 'ok') return;
  if (node.health === 'failed') {
    // An election for its slots may be under way.
    if (node.isVoter && state.now - node.failedAt <= 2 * state.settings.nodeTimeoutMs) return;
    state.log('notice', `Clear FAIL state for node ${node.id}: it is reachable again.`);
    state.changed();
  }
  node.health = 'ok';
  state.needsView = true;
}

/** Sets `isUp` from the reachable masters and the covered slots. A master that may have been replaced comes up late. */
export function updateClusterState(state: BusState): void {
  const voters = state.voters();
  const reachable = voters.filter((node) => node.health === 'ok');
  const hasMajority = 2 * reachable.length > voters.length;
  if (!hasMajority && state.now - state.startedAt >= START_DELAY_MS) state.inMinorityAt = state.now;
  const isUp = hasMajority && (!state.settings.requiresFullCoverage || servesAllSlots(voters));
  if (isUp === state.isUp || (isUp && state.myself.isMaster && mayBeReplaced(state, reachable))) return;
  state.isUp = isUp;
  state.needsView = true;
  state.log(isUp ? 'notice' : 'warning', `Cluster state changed: ${isUp ? 'ok' : 'fail'}`);
}

function servesAllSlots(voters: KnownNode[]): boolean {
  return voters.reduce((sum, node) => sum + (node.health === 'failed' ? 0 : countSlots(node.slots)), 0) === SLOTS;
}

/**
 * Returns true while this master, after it was down or cut off, must take no writes: the others need time to tell it
 * about a successor.
 */
function mayBeReplaced(state: BusState, reachable: KnownNode[]): boolean {
  const rejoinMs = Math.min(Math.max(state.settings.nodeTimeoutMs, MIN_REJOIN_MS), MAX_REJOIN_MS);
  if (state.now - state.startedAt < START_DELAY_MS || state.now - state.inMinorityAt < rejoinMs) return true;
  return reachable.filter((node) => node === state.myself || !node.isUnconfirmed).length < state.quorum();
}
