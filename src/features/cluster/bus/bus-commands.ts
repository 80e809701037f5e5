/**
 * The CLUSTER subcommands that change the cluster state, with the same replies as Redis. Each command validates all its
 * preconditions before it changes anything.
 */
import type { BusState } from './bus-state.ts';
import type { BusCommand, BusReply } from './bus-types.ts';
import { runElection } from './elections.ts';
import { countReports } from './failure-detection.ts';
import { closeLink } from './link-maintenance.ts';
import { requestTakeOver, startManualFailover } from './manual-failover.ts';
import { FORGET_SECONDS, forget, removePeer, startHandshake } from './membership.ts';
import {
  assignSlots,
  bumpEpoch,
  makeMaster,
  makeReplica,
  replaceMaster,
  resetRoleState,
  setOwnEpoch,
} from './node-roles.ts';
import { addSlots, adoptSlots, deleteSlots, flushSlots, setSlot, takeSlots } from './ownership-commands.ts';

/**
 * Executes a command and returns its reply, which may be an error. The caller emits the reply with `answer`, which
 * defers it until nodes.conf is saved.
 */
export function runCommand(state: BusState, command: BusCommand): BusReply {
  if (command.name === 'count-failure-reports') {
    const node = state.find(command.node);
    return node === undefined ? { error: `ERR Unknown node ${command.node}` } : { integer: countReports(state, node) };
  }
  if (command.name === 'bumpepoch') return { status: `${bumpEpoch(state) ? 'BUMPED' : 'STILL'} ${state.myself.epoch}` };
  const refusal = change(state, command);
  return refusal === undefined ? { status: 'OK' } : { error: `ERR ${refusal}` };
}

/**
 * Executes a command that replies OK on success. This function and the functions below return an error message, or
 * undefined on success.
 */
function change(state: BusState, command: BusCommand): string | undefined {
  switch (command.name) {
    case 'meet':
      startHandshake(state, command.address, 'meet');
      return;
    case 'saveconfig':
      state.changed();
      return;
    case 'forget':
      return forgetNode(state, command.node);
    case 'replicate':
      return replicate(state, command.node, command.hasKeys);
    case 'detach':
      return detach(state);
    case 'hand-over':
      return handOver(state, command.node);
    case 'failover':
      return failOver(state, command.mode);
    case 'set-config-epoch':
      return setFirstEpoch(state, command.epoch);
    case 'reset':
      return reset(state, command.isHard, command.hasKeys);
    case 'addslots':
      return addSlots(state, command.slots);
    case 'delslots':
      return deleteSlots(state, command.slots);
    case 'flushslots':
      return flushSlots(state, command.hasKeys);
    case 'take-slots':
      return takeSlots(state, command.slots, command.node, command.epoch, command.maxEpoch);
    case 'adopt-slots':
      return adoptSlots(state, command.slots);
    case 'setslot-migrating':
    case 'setslot-importing':
    case 'setslot-stable':
    case 'setslot-node':
      return setSlot(state, command);
  }
}

function forgetNode(state: BusState, id: string): string | undefined {
  if (id === state.myself.id) return "I tried hard but I can't forget myself...";
  if (id === state.myself.master?.id) return "Can't forget my master!";
  const node = state.peers.get(id);
  // An ID that is already blacklisted is no error: gossip may deliver the FORGET before the admin tool reaches this
  // node.
  if (node === undefined && !state.forgotten.has(id)) return `Unknown node ${id}`;
  if (node?.handshake) removePeer(state, node);
  else forget(state, id, FORGET_SECONDS);
}

function replicate(state: BusState, id: string, hasKeys: boolean): string | undefined {
  const { myself } = state;
  const master = state.find(id);
  if (master === undefined) return `Unknown node ${id}`;
  if (master === myself) return "Can't replicate myself";
  if (!master.isMaster) return 'I can only replicate a master, not a replica.';
  if (myself.isMaster && (hasKeys || myself.slots.length > 0))
    return 'To set a master the node must be empty and without assigned slots.';
  makeReplica(state, myself, master);
}

/** Turns a replica into an empty master in a group of its own. Does nothing on a master. */
function detach(state: BusState): undefined {
  const { myself } = state;
  if (myself.isMaster) return;
  state.log('notice', 'Stopping replication and becoming an empty master (user request).');
  state.outputs.push({ type: 'promote', dropsData: true });
  state.following = null;
  makeMaster(state, myself);
  myself.groupId = state.newId();
}

function handOver(state: BusState, id: string): string | undefined {
  const replica = state.find(id);
  if (replica?.master !== state.myself) return `Node ${id} is not my replica`;
  requestTakeOver(state, replica);
}

function failOver(state: BusState, mode: 'default' | 'force' | 'takeover'): string | undefined {
  const { isMaster, master } = state.myself;
  if (isMaster) return 'You should send CLUSTER FAILOVER to a replica';
  if (master === null) return "I'm a replica but my master is unknown to me";
  if (state.facts.hasApplyError)
    return 'This replica is missing writes from its master: see master_apply_error in INFO';
  if (mode === 'default' && (master.health === 'failed' || !master.dialled?.isUp))
    return 'Master is down or failed, please use CLUSTER FAILOVER FORCE';
  if (mode === 'takeover') {
    state.log('notice', 'Taking over the master (user request).');
    replaceMaster(state, master, state.currentEpoch + 1);
  } else {
    startManualFailover(state, master, mode === 'force');
    runElection(state);
  }
}

function setFirstEpoch(state: BusState, epoch: number): string | undefined {
  // Epochs are doubles, so the limit of 2^52 leaves room for later increments.
  if (epoch < 0 || epoch > 2 ** 52) return `Invalid config epoch specified: ${epoch}`;
  if (state.peers.size > 0)
    return 'The user can assign a config epoch only when the node does not know any other node.';
  if (state.myself.epoch !== 0) return 'Node config epoch is already non-zero';
  setOwnEpoch(state, epoch);
}

function reset(state: BusState, isHard: boolean, hasKeys: boolean): string | undefined {
  const { myself } = state;
  if (myself.isMaster && hasKeys) return "CLUSTER RESET can't be called with master nodes containing keys";
  if (!myself.isMaster || state.following !== null) state.outputs.push({ type: 'promote', dropsData: true });
  if (!myself.isMaster || isHard) {
    makeMaster(state, myself);
    myself.groupId = state.newId();
  }
  state.following = null;
  resetRoleState(state);
  assignSlots(state, myself.slots, null);
  for (const node of state.peers.values()) removePeer(state, node);
  for (const link of state.links.values()) closeLink(state, link);
  state.forgotten.clear();
  state.changed();
  if (!isHard) return;
  state.currentEpoch = state.lastVoteEpoch = myself.epoch = 0;
  myself.id = state.newId();
  state.log('notice', `Node hard reset, now I'm ${myself.id}`);
}
