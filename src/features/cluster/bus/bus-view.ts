/** Converts the state to plain records for the workers and for nodes.conf, and restores it from that file. */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusState } from './bus-state.ts';
import type { BusView, ClusterConfig, LinkId, NodeRecord, OpenSlot } from './bus-types.ts';
import { markFailed } from './failure-detection.ts';
import { KnownNode, NO_ADDRESS } from './known-node.ts';
import { FLAG } from './packet.ts';
import { hasSlot, intersect, subtract, union } from './slot-ranges.ts';

/** Returns the id of the node at the other end of a link, or null if the link or its node is unknown. */
export function peerOfLink(state: BusState, link: LinkId): string | null {
  return state.links.get(link)?.node?.id ?? null;
}

/**
 * Returns the content of nodes.conf. Released slots (`KnownNode.released`) are omitted: after a restart they would look
 * like a claim with the newest configEpoch of their former owner.
 */
export function configOf(state: BusState): ClusterConfig {
  const members = state.nodes().filter((node) => node.handshake === null);
  return describe(
    state,
    members.map((node) => recordOf(state, node, node.claimed)),
  );
}

/**
 * Returns the cluster state to publish to the workers. It excludes the slots and the role that this node has gained but
 * not yet saved.
 */
export function viewOf(state: BusState): BusView {
  const view = describe(
    state,
    state.nodes().map((node) => recordOf(state, node, node.slots)),
  );
  hideUnsavedGains(state, view);
  // After a crash, the node would forget an unsaved migration, and ignore the keys that ASK has sent to the target.
  const saved = new Set(state.grant.migrating);
  view.migrating = view.migrating.filter(([slot]) => saved.has(slot));
  return Object.assign(view, { isUp: state.isUp });
}

/**
 * Removes a master role and slots that are not yet saved from the view. A crash would undo these gains, and the writes
 * accepted because of them would be lost.
 */
function hideUnsavedGains(state: BusState, view: ClusterConfig): void {
  const own = view.nodes[0];
  if (state.myself.isMaster && state.following !== null) {
    own.master = state.following.node.id;
    own.flags ^= FLAG.master | FLAG.replica;
  }
  if (own.slots === state.grant.slots) return;
  const gained = subtract(own.slots, state.grant.slots);
  own.slots = subtract(own.slots, gained);
  if (gained.length === 0 || state.view === null) return;
  const before = new Map(state.view.nodes.map((node) => [node.id, node.slots]));
  for (const node of view.nodes) node.slots = union(node.slots, intersect(before.get(node.id) ?? [], gained));
  const stillOpen = state.view.importing.filter(([slot, id]) => hasSlot(gained, slot) && state.peers.has(id));
  view.importing = view.importing.concat(stillOpen);
}

function describe(state: BusState, nodes: NodeRecord[]): ClusterConfig {
  return {
    currentEpoch: state.currentEpoch,
    lastVoteEpoch: state.lastVoteEpoch,
    nodes,
    migrating: openSlots(state.migrating),
    importing: openSlots(state.importing),
  };
}

function openSlots(open: Map<number, KnownNode>): OpenSlot[] {
  return open.size === 0
    ? []
    : Array.from(open, ([slot, node]): OpenSlot => [slot, node.id]).sort((a, b) => a[0] - b[0]);
}

function recordOf(state: BusState, node: KnownNode, slots: SlotRange[]): NodeRecord {
  const isMyself = node === state.myself;
  const { ip, port, tlsPort, busPort } = node.address;
  return {
    id: node.id,
    ip,
    port,
    tlsPort,
    busPort,
    groupId: node.head.groupId,
    hostname: node.hostname,
    humanName: node.humanName,
    zone: node.zone,
    flags: node.flags | (isMyself ? FLAG.myself : 0),
    master: node.master?.id ?? null,
    epoch: node.head.epoch,
    slots,
    pingSent: state.unixMs(node.awaitedSince),
    pongReceived: state.unixMs(node.pongAt),
    isConnected: isMyself || node.dialled?.isUp === true,
    offset: node.offset,
  };
}

/**
 * Initializes a new state from nodes.conf. The first record must describe this node. Peers in the handshake state are
 * skipped.
 */
export function restoreConfig(state: BusState, config: ClusterConfig): void {
  state.currentEpoch = config.currentEpoch;
  state.lastVoteEpoch = config.lastVoteEpoch;
  const records = config.nodes.filter((record, index) => index === 0 || (record.flags & FLAG.handshake) === 0);
  state.myself.id = records[0].id;
  for (const { id } of records.slice(1)) state.peers.set(id, new KnownNode(id, NO_ADDRESS));
  for (const record of records) restoreNode(state, state.find(record.id)!, record);
  // Ignore open slots on a replica: in a nodes.conf written by Valkey, a replica lists the open slots of its master.
  if (!state.myself.isMaster) return;
  for (const kind of ['migrating', 'importing'] as const)
    for (const [slot, id] of config[kind]) {
      const peer = state.find(id);
      if (peer !== undefined) state[kind].set(slot, peer);
    }
}

function restoreNode(state: BusState, node: KnownNode, record: NodeRecord): void {
  const { ip, port, tlsPort, busPort, flags } = record;
  if ((flags & FLAG.noAddress) === 0) node.address = { ip, port, tlsPort, busPort };
  node.groupId = record.groupId;
  node.hostname = record.hostname;
  node.humanName = record.humanName;
  node.zone = record.zone;
  node.neverFailsOver = (flags & FLAG.noFailover) !== 0;
  node.isUnconfirmed = true;
  node.isMaster = (flags & FLAG.replica) === 0;
  if (node.isMaster) {
    node.epoch = record.epoch;
    node.slots = record.slots;
  } else if (record.master !== null) node.master = state.find(record.master) ?? null;
  if (node.master !== null) node.master.wantsReplica = true;
  if (flags & FLAG.failed && node !== state.myself) markFailed(state, node);
  state.seeEpoch(record.epoch);
}
