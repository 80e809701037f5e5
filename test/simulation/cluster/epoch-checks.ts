/**
 * Checks how a node obtains a config epoch, and how it gains or loses slots. A slot can have two owners in one epoch
 * only if two masters share that epoch, which these checks allow only where Redis's protocol does.
 * src/features/cluster/bus/README.md explains why.
 */
import type { BusCommand, BusEvent, BusView } from '../../../src/features/cluster/bus/bus-types.ts';
import { hasSlot, subtract } from '../../../src/features/cluster/bus/slot-ranges.ts';
import type { SlotRange } from '../../../src/storage/shard/topology.ts';
import type { BusNode } from './bus-node.ts';

/**
 * The state of a node before a step. The node's `view` omits gains that are not saved yet, so `epoch` and `slots` come
 * from its internal state.
 */
export interface Before {
  epoch: number;
  slots: SlotRange[];
  view: BusView;
}

const EPOCH_COMMANDS: BusCommand['name'][] = ['setslot-node', 'take-slots', 'bumpepoch', 'set-config-epoch'];

export function violate(node: BusNode, what: string): never {
  throw new Error(`${node.ip} ${what}`);
}

export class EpochChecks {
  wins = 0;
  /** Maps a candidate and an epoch to the nodes whose votes have arrived. */
  private readonly votes = new Map<string, string[]>();
  /** Records the epoch of each election win, with the masters that the winner knew. */
  private readonly elections = new Set<string>();

  /** Checks a node after a step. */
  check(node: BusNode, event: BusEvent, before: Before): void {
    const { epoch, slots } = node.state.myself;
    if (event.type === 'packet' && event.packet.type === 'auth-ack') {
      const { sender, currentEpoch } = event.packet.header;
      const key = `${node.id} ${currentEpoch}`;
      this.votes.set(key, [...(this.votes.get(key) ?? []), sender]);
    }
    if (epoch === before.epoch && slots === before.slots) return;
    if (event.type === 'command') return checkCommand(node, event.command, before);
    checkLoss(node, before);
    if (subtract(slots, before.slots).length > 0) this.checkWin(node, before);
    else if (epoch !== before.epoch) checkCollision(node, event, before);
  }

  /** Checks an election win, which is the only way to gain slots without a command. */
  private checkWin(node: BusNode, { view }: Before): void {
    const { epoch } = node.state.myself;
    const masters = view.nodes.filter(({ slots }) => slots.length > 0).map(({ id }) => id);
    const votes = masters.filter((id) => this.votes.get(`${node.id} ${epoch}`)?.includes(id)).length;
    if (2 * votes <= masters.length) violate(node, `wins epoch ${epoch} with ${votes} of ${masters.length} votes`);
    const election = `${epoch} ${masters.sort()}`;
    if (this.elections.has(election)) violate(node, `is the second winner of epoch ${epoch}`);
    this.elections.add(election);
    this.wins++;
  }
}

function checkCommand(node: BusNode, command: BusCommand, before: Before): void {
  const { epoch } = node.state.myself;
  if (epoch !== before.epoch && command.name !== 'reset') {
    const isTakeover = command.name === 'failover' && command.mode === 'takeover';
    if (!isTakeover && !EPOCH_COMMANDS.includes(command.name)) violate(node, `takes epoch ${epoch} by ${command.name}`);
    checkUnvoted(node, before.view.currentEpoch);
  }
  if (command.name !== 'setslot-node' || command.node !== node.id) return;
  const { importing, nodes } = before.view;
  if (hasSlot(before.slots, command.slot) || !importing.some(([slot]) => slot === command.slot)) return;
  if (nodes.some((owner) => hasSlot(owner.slots, command.slot) && owner.epoch >= epoch))
    violate(node, `imports a slot in epoch ${epoch}, which is not above its owner's`);
}

function checkCollision(node: BusNode, event: BusEvent, before: Before): void {
  const header = event.type === 'packet' ? event.packet.header : null;
  if (header?.master !== null || header.epoch !== before.epoch)
    violate(node, `takes epoch ${node.state.myself.epoch} without a vote, a command or a collision`);
  checkUnvoted(node, Math.max(before.view.currentEpoch, header.currentEpoch));
}

function checkUnvoted(node: BusNode, highestKnown: number): void {
  const { epoch } = node.state.myself;
  if (epoch <= highestKnown) violate(node, `takes epoch ${epoch} without a vote, but knows epoch ${highestKnown}`);
}

function checkLoss(node: BusNode, before: Before): void {
  let lost = subtract(before.slots, node.state.myself.slots);
  for (const { epoch, slots } of node.state.peers.values()) if (epoch > before.epoch) lost = subtract(lost, slots);
  if (lost.length > 0) violate(node, `gives up slot ${lost[0][0]} without a claim above epoch ${before.epoch}`);
}
