/**
 * The Redis Cluster protocol as a deterministic state machine: a function of state, event and time. It uses no socket,
 * file, timer or clock. See README.md.
 */
import { runCommand } from './bus-commands.ts';
import { BusState, TICK_MS } from './bus-state.ts';
import type { BusEvent, BusOutput, BusSettings, ClusterConfig, LocalFacts } from './bus-types.ts';
import { restoreConfig } from './bus-view.ts';
import { runElection } from './elections.ts';
import { suspectIfSilent, updateClusterState } from './failure-detection.ts';
import { onPacket, recordOffset } from './incoming-packets.ts';
import { sameAddress } from './known-node.ts';
import { answerOwedPings, maintainLink, onLinkDown, onLinkUp, sendExtraPing } from './link-maintenance.ts';
import { checkManualFailover, isCatchingUp, onPaused } from './manual-failover.ts';
import { expireBlacklist, isHandshakeOverdue, removePeer } from './membership.ts';
import { broadcast, broadcastPong, headerOf } from './outgoing-packets.ts';
import type { Publication } from './packet.ts';
import { checkReplicaMigration } from './replica-migration.ts';
import { answer, emitLocalOutputs, onSaved, startSave } from './step-results.ts';

export type { BusState };

/**
 * Creates the protocol state. `config` is the content of nodes.conf, or null for a new node. `random` returns numbers
 * in [0, 1), and is also the source of node IDs.
 */
export function createBus(
  config: ClusterConfig | null,
  settings: BusSettings,
  random: () => number,
  now: number,
): BusState {
  const state = new BusState(settings, random, now);
  const { myself } = state;
  if (config !== null) restoreConfig(state, config);
  applySettings(state, settings);
  state.savedClaim = state.claim();
  state.grant = { isMaster: myself.isMaster, slots: myself.slots, migrating: [...state.migrating.keys()] };
  state.log(
    'notice',
    `${config === null ? 'No cluster configuration found' : 'Node configuration loaded'}, I'm ${myself.id}`,
  );
  return state;
}

/**
 * Handles one event, mutates `state`, and returns the outputs that the driver must execute. `now` is wall-clock time in
 * Unix milliseconds, and may jump. Timeouts use `monotonicNow`, which defaults to `now` with backward jumps removed.
 */
export function step(
  state: BusState,
  event: BusEvent,
  now: number,
  monotonicNow = Math.max(state.now, now + state.clockLead),
): BusOutput[] {
  state.clockLead = monotonicNow - now;
  state.now = monotonicNow;
  handle(state, event);
  emitLocalOutputs(state);
  startSave(state);
  const { outputs } = state;
  state.outputs = [];
  return outputs;
}

/**
 * Returns the delay until the next tick. It is 1 ms while this replica catches up with a master that is paused for a
 * manual failover.
 */
export function tickDelayMs(state: BusState): number {
  return isCatchingUp(state) ? 1 : TICK_MS;
}

function handle(state: BusState, event: BusEvent): void {
  switch (event.type) {
    case 'tick':
      return tick(state, event.facts);
    case 'packet': {
      const link = state.links.get(event.link);
      if (link !== undefined) onPacket(state, link, event.packet);
      return;
    }
    case 'link-up':
      return onLinkUp(state, event.link, event.remoteIp, event.localIp);
    case 'link-down':
      return onLinkDown(state, event.link);
    case 'command':
      return answer(state, event.request, runCommand(state, event.command));
    case 'saved':
      return onSaved(state);
    case 'paused':
      return onPaused(state, event.pause, event.offset);
    case 'publish':
      return publish(state, event.publication);
    case 'settings':
      return applySettings(state, event.settings);
  }
}

function tick(state: BusState, facts: LocalFacts): void {
  const wasStuck = state.facts.isStuck;
  state.facts = facts;
  if (wasStuck) answerOwedPings(state);
  if (recordOffset(state, state.myself, facts.offset)) broadcastPong(state);
  maintainPeers(state);
  sendExtraPing(state);
  expireBlacklist(state);
  checkManualFailover(state);
  runElection(state);
  checkReplicaMigration(state);
  if (!state.isUp) updateClusterState(state);
}

function maintainPeers(state: BusState): void {
  // If this thread was stalled, the pongs that arrived meanwhile are still unread. So timeouts are evaluated only up to
  // two ticks after the previous tick.
  const heardUntil = Math.min(state.now, state.tickedAt + 2 * TICK_MS);
  state.tickedAt = state.now;
  let suspectsVoter = false;
  for (const node of state.peers.values()) {
    if (isHandshakeOverdue(state, node, heardUntil)) removePeer(state, node);
    else maintainLink(state, node, heardUntil);
    if (suspectIfSilent(state, node, heardUntil) && node.isVoter) suspectsVoter = true;
  }
  // Send the new PFAIL report to the voting masters now. The next regular ping could be up to half a node timeout away.
  if (suspectsVoter && state.myself.isVoter) broadcastPong(state, state.voters());
}

function publish(state: BusState, { isSharded, channel, message }: Publication): void {
  // Select by group ID, not by role: after a failover, the old master and its replicas announce their new master late.
  const { groupId } = state.myself.head;
  const receivers = state.peers.values().filter((node) => !isSharded || node.head.groupId === groupId);
  broadcast(
    state,
    { type: isSharded ? 'publishshard' : 'publish', header: headerOf(state), channel, message },
    receivers,
  );
}

function applySettings(state: BusState, settings: BusSettings): void {
  const { myself } = state;
  const { hostname, humanName, zone, neverFailsOver } = settings;
  const learnedIp = state.settings.address.ip === '' ? myself.address.ip : '';
  const address = { ...settings.address, ip: settings.address.ip || learnedIp };
  const hasNewName = hostname !== myself.hostname || humanName !== myself.humanName || zone !== myself.zone;
  if (hasNewName || neverFailsOver !== myself.neverFailsOver || !sameAddress(address, myself.address)) state.announce();
  Object.assign(myself, { address, hostname, humanName, zone, neverFailsOver });
  state.settings = settings;
  state.needsView = true;
}
