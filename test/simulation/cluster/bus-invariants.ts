/**
 * Invariants that are checked at every step and at the end of a run. They inspect only the nodes' outputs and disks.
 * epoch-checks.ts contains further checks.
 */
import type { BusOutput } from '../../../src/features/cluster/bus/bus-types.ts';
import { FLAG, type Header, type Packet } from '../../../src/features/cluster/bus/packet.ts';
import { intersect, sameSlots, subtract } from '../../../src/features/cluster/bus/slot-ranges.ts';
import type { SlotRange } from '../../../src/storage/shard/topology.ts';
import type { BusNode } from './bus-node.ts';
import { violate } from './epoch-checks.ts';

/** Records what one node id has announced, across all its restarts. */
class Statements {
  currentEpoch = 0;
  epoch = 0;
  slots: SlotRange[] = [];
  readonly votes = new Set<number>();
}

export class BusInvariants {
  votes = 0;
  updates = 0;
  private readonly said = new Map<string, Statements>();

  check(node: BusNode, output: BusOutput): void {
    if (output.type === 'send') this.checkPacket(node, output.packet);
    else if (output.type === 'save' && output.config.nodes[0].id === node.disk?.nodes[0].id) {
      if (output.config.lastVoteEpoch < node.disk.lastVoteEpoch) violate(node, 'saves a lower lastVoteEpoch');
    } else if (output.type === 'view') {
      const { slots } = output.view.nodes[0];
      if (slots.length > 0 && node.following !== null) violate(node, 'serves slots as a replica');
      if (subtract(slots, node.disk?.nodes[0].slots ?? []).length > 0) violate(node, 'serves slots that are not saved');
    } else if (output.type === 'follow' && node.slots.length > 0) violate(node, 'follows while it serves slots');
    else if (output.type === 'drop-keys' && intersect(output.slots, node.slots).length > 0)
      violate(node, 'drops keys that it serves');
  }

  private checkPacket(node: BusNode, { type, header }: Packet): void {
    let said = this.said.get(header.sender);
    if (said === undefined) this.said.set(header.sender, (said = new Statements()));
    const epoch = header.currentEpoch;
    if (type === 'auth-ack') {
      if (said.votes.has(epoch)) violate(node, `votes twice in epoch ${epoch}`);
      if (node.disk!.lastVoteEpoch < epoch) violate(node, `votes in epoch ${epoch} before the save`);
      said.votes.add(epoch);
      this.votes++;
    } else if (type !== 'auth-req' && epoch < said.currentEpoch)
      violate(node, `lets its current epoch fall to ${epoch}`);
    said.currentEpoch = Math.max(said.currentEpoch, epoch);
    if (type === 'update') this.updates++;
    if (header.master === null && (header.slots !== said.slots || header.epoch !== said.epoch))
      this.checkClaim(node, said, header);
  }

  private checkClaim(node: BusNode, said: Statements, { epoch, slots }: Header): void {
    if (slots.length === 0) return;
    if (epoch < said.epoch) violate(node, `lets the epoch of its slots fall to ${epoch}`);
    said.epoch = epoch;
    said.slots = slots;
  }
}

/**
 * Returns null if the cluster is up and all nodes agree on each node's state, or else a description of the mismatch.
 */
export function disagreement(nodes: readonly BusNode[]): string | null {
  for (const node of nodes) {
    const own = node.view.nodes[0];
    if (!node.view.isUp) return `${node.ip} says that the cluster is down`;
    if (node.isPaused) return `${node.ip} is paused`;
    if ((node.following?.id ?? null) !== own.master) return `${node.ip} does not follow its master`;
    if (node.following?.following) return `${node.ip} follows a replica`;
    for (const viewer of nodes) {
      const seen = viewer.recordOf(node);
      if (seen === undefined || !seen.isConnected) return `${viewer.ip} has no link to ${node.ip}`;
      if (!sameSlots(seen.slots, own.slots)) return `${viewer.ip} sees other slots at ${node.ip}`;
      if ((seen.flags | FLAG.myself) !== own.flags) return `${viewer.ip} sees other flags at ${node.ip}`;
      for (const field of ['master', 'epoch', 'ip', 'groupId'] as const)
        if (seen[field] !== own[field]) return `${viewer.ip} sees another ${field} at ${node.ip}`;
      if (viewer.view.currentEpoch !== node.view.currentEpoch) return 'the current epochs differ';
    }
  }
  const epochs = nodes.filter((node) => node.following === null).map((node) => node.view.nodes[0].epoch);
  return new Set(epochs).size < epochs.length ? 'two masters have the same epoch' : null;
}
