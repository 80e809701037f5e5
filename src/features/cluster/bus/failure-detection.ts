/**
 * Failure detection. A node that does not respond is flagged PFAIL (`suspected`). It is flagged FAIL (`failed`) when a
 * majority of the masters reports it. The cluster state is derived from these flags.
 */
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import type { BusState } from './bus-state.ts';
import { type KnownNode, NEVER } from './known-node.ts';
import { silenceOf } from './link-maintenance.ts';
import { broadcast, headerOf } from './outgoing-packets.ts';
import { countSlots } from './slot-ranges.ts';

const START_DELAY_MS = 2000;
const MIN_REJOIN_MS = 500;
const MAX_REJOIN_MS = 5000;

/** Flags a node as PFAIL if it has not responded for the node timeout. Returns true if the flag was newly set. */
export function suspectIfSilent(state: BusState, node: KnownNode, heardUntil: number): boolean {
  if (node.health !== 'ok' || node.handshake !== null) return false;
  if (silenceOf(node, heardUntil) <= state.settings.nodeTimeoutMs) return false;
  node.health = 'suspected';
  state.needsView = true;
  state.log('verbose', `Node ${node.id} does not answer`);
  failIfAgreed(state, node);
  return true;
}

/**
 * Adds a master's failure report about `node`, or removes it if `isReachable`. A new report may escalate the node from
 * PFAIL to FAIL.
 */
export function recordReport(state: BusState, node: KnownNode, reporter: KnownNode, isReachable: boolean): void {
  if (isReachable) {
    if (countReports(state, node) > 0) node.reports.delete(reporter);
    return;
  }
  node.reports.set(reporter, state.now);
  failIfAgreed(state, node);
}

/**
 * Returns the number of masters that report the node as unreachable. First removes reports that are older than two node
 * timeouts, or whose sender is no longer a master.
 */
export function countReports(state: BusState, { reports }: KnownNode): number {
  if (reports.size === 0) return 0;
  const oldest = state.now - 2 * state.settings.nodeTimeoutMs;
  for (const [reporter, at] of reports) if (at < oldest || !reporter.isMaster) reports.delete(reporter);
  return reports.size;
}

function failIfAgreed(state: BusState, node: KnownNode): void {
  // While this node is stalled it sends no pings, so its own PFAIL flag is no evidence of a failure.
  if (node.health !== 'suspected' || state.facts.isStuck) return;
  if (countReports(state, node) + Number(state.myself.isMaster) < state.quorum()) return;
  state.log('notice', `Marking node ${node.id} as failing (quorum reached).`);
  markFailed(state, node);
  broadcast(state, { type: 'fail', header: headerOf(state), node: node.id });
}

/**
 * Handles a FAIL packet: flags the node `id` as FAIL without further checks, unless that node is unknown or is this
 * node.
 */
export function onFailPacket(state: BusState, sender: KnownNode, id: string): void {
  const node = state.find(id);
  if (node === undefined || node === state.myself || node.health === 'failed') return;
  state.log('notice', `FAIL message received from ${sender.id} about ${id}`);
  markFailed(state, node);
}

/** Flags the node as FAIL, records the time, and requests a save. Sends no packet. */
export function markFailed(state: BusState, node: KnownNode): void {
  node.health = 'failed';
  node.failedAt = state.now;
  state.changed();
}

/**
 * Records a pong: clears the pending ping and the PFAIL or FAIL flag. A master with slots keeps its FAIL flag for two
 * node timeouts.
 */
export function recordPong(state: BusState, node: KnownNode): void {
  node.pongAt = state.now;
  node.awaitedSince = NEVER;
  node.isUnconfirmed = false;
  if (node.health === 'ok') return;
  if (node.health === 'failed') {
    // Keep the FAIL flag for now, because an election for this master's slots may be in progress.
    if (node.isVoter && state.now - node.failedAt <= 2 * state.settings.nodeTimeoutMs) return;
    state.log('notice', `Clear FAIL state for node ${node.id}: it is reachable again.`);
    state.changed();
  }
  node.health = 'ok';
  state.needsView = true;
}

/**
 * Recomputes `isUp` (cluster_state) from the reachable masters and the slot coverage. On a master that may have been
 * failed over, the change to `ok` is delayed (`mayBeReplaced`).
 */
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
 * Returns true while this master must not accept writes after a restart or a partition. The delay gives the other nodes
 * time to inform it of a failover.
 */
function mayBeReplaced(state: BusState, reachable: KnownNode[]): boolean {
  const rejoinMs = Math.min(Math.max(state.settings.nodeTimeoutMs, MIN_REJOIN_MS), MAX_REJOIN_MS);
  if (state.now - state.startedAt < START_DELAY_MS || state.now - state.inMinorityAt < rejoinMs) return true;
  return reachable.filter((node) => node === state.myself || !node.isUnconfirmed).length < state.quorum();
}
