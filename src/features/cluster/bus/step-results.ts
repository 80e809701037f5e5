/** Turns the changes of a step into outputs, in a safe order (rule "save before you claim"). */
import type { BusState, DeferredOutput, Grant } from './bus-state.ts';
import type { BusReply } from './bus-types.ts';
import { configOf, viewOf } from './bus-view.ts';
import { requestVotes, sendVote } from './elections.ts';
import { updateClusterState } from './failure-detection.ts';
import { type KnownNode, sameAddress } from './known-node.ts';
import { broadcastPong } from './outgoing-packets.ts';
import { intersect, sameSlots } from './slot-ranges.ts';

/**
 * Emits the local outputs in a safe order: a promotion precedes the view that grants the slots, and a demotion follows
 * the view that removes them. Paused writes resume last, so that they are redirected by the new view.
 */
export function emitLocalOutputs(state: BusState): void {
  const { myself, outputs } = state;
  if (state.needsView) {
    narrow(state.grant, state);
    if (state.saving !== null) narrow(state.saving.grant, state);
    if (state.following !== null && state.grant.isMaster) {
      state.following = null;
      outputs.push({ type: 'promote', dropsData: false });
    }
    updateClusterState(state);
    state.view = viewOf(state);
    state.needsView = false;
    outputs.push({ type: 'view', view: state.view });
    if (myself.master !== null) follow(state, myself.master);
    else if (state.lostSlots.length > 0 && state.following === null) {
      outputs.push({ type: 'drop-keys', slots: state.lostSlots });
    }
    if (myself.master !== null || state.following === null) state.lostSlots = [];
  }
  if (state.isPaused && state.pause === null) {
    state.isPaused = false;
    outputs.push({ type: 'resume' });
  }
}

function narrow(grant: Grant, { myself, migrating }: BusState): void {
  grant.isMaster &&= myself.isMaster;
  grant.slots = intersect(grant.slots, myself.slots);
  grant.migrating = grant.migrating.filter((slot) => migrating.has(slot));
}

function follow(state: BusState, node: KnownNode): void {
  const { following } = state;
  const { address } = node;
  if (!node.hasAddress || (following?.node === node && sameAddress(following.address, address))) return;
  state.following = { node, address };
  state.outputs.push({ type: 'follow', node: node.id, address });
}

/**
 * Emits a `save` output if the state has changed and no save is in progress. The outputs deferred so far are attached
 * to this save.
 */
export function startSave(state: BusState): void {
  if (!state.needsSave || state.saving !== null) return;
  const { isMaster, slots } = state.myself;
  const grant = { isMaster, slots, migrating: [...state.migrating.keys()] };
  state.saving = { claim: state.claim(), grant, held: state.held };
  state.held = [];
  state.needsSave = false;
  state.outputs.push({ type: 'save', config: configOf(state) });
}

/**
 * Handles a completed save: the saved role, epochs and slots take effect, and the outputs deferred for this save are
 * emitted. Throws if no save is in progress.
 */
export function onSaved(state: BusState): void {
  if (state.saving === null) throw new Error('the cluster bus got a "saved" event while no save was in progress');
  const { claim, grant, held } = state.saving;
  state.saving = null;
  state.savedClaim = claim;
  state.needsView ||= grant.isMaster !== state.grant.isMaster || !sameSlots(grant.slots, state.grant.slots);
  state.needsView ||= grant.migrating.length !== state.grant.migrating.length;
  state.grant = grant;
  emitLocalOutputs(state);
  for (const one of held) release(state, one);
}

function release(state: BusState, held: DeferredOutput): void {
  if (held.type === 'vote') sendVote(state, held.candidate, held.epoch);
  else if (held.type === 'vote-request') requestVotes(state, held.election);
  else if (held.type === 'announcement') broadcastPong(state);
  else state.outputs.push(held);
}

/**
 * Emits the reply to a command. A status reply such as OK is deferred until the command's effect is saved and visible
 * to the workers.
 */
export function answer(state: BusState, request: number, reply: BusReply): void {
  emitLocalOutputs(state);
  const output = { type: 'reply', request, reply } as const;
  const unsaved = state.needsSave ? state.held : state.saving?.held;
  if (unsaved !== undefined && 'status' in reply) unsaved.push(output);
  else state.outputs.push(output);
}
