/**
 * The topology of `cluster-ports`: node n stands for worker n, and has the slots of that worker's shards.
 *
 * Clients get no MOVED, so they may keep a map for ever. Every map that they ever got must stay correct:
 *
 * Invariant 1: a node never leaves, and keeps its id.
 * Invariant 2: a node that had slots at the start always has some, so every map names it. Only these nodes count keys.
 */
import type { NodeShare, SlotRange, Topology, TopologyNode } from '../../../storage/shard/topology.ts';

export type NodeAddress = Pick<TopologyNode, 'ip' | 'hostname' | 'zone' | 'port' | 'tlsPort'>;

/** Computes each topology of `cluster-ports` from the previous one and the current owners of the shards. */
export class WorkerNodes {
  private readonly shardOfSlot: Uint8Array;
  /** The node of each shard at the start, and (in `nodeOfShard`) now. */
  private readonly firstNodes: readonly number[];
  private nodeOfShard: readonly number[];
  private readonly newId: () => string;
  private topology: Topology = { epoch: 0, nodes: [], shares: [], workers: [] };

  /** Here and below, `owners` has the worker of each shard. */
  constructor(shardOfSlot: Uint8Array, owners: ArrayLike<number>, newId: () => string) {
    this.shardOfSlot = shardOfSlot;
    this.nodeOfShard = this.firstNodes = Array.from(owners);
    this.newId = newId;
  }

  /** Returns the next topology. `addresses` has an entry for each node, and never fewer than before. */
  update(owners: ArrayLike<number>, addresses: readonly NodeAddress[], inService: number): Topology {
    const old = this.topology;
    this.nodeOfShard = this.assign(owners, addresses.length);
    const ranges = this.slotRanges(addresses.length);
    let { epoch } = old;
    const nodes = addresses.map((address, n): TopologyNode => {
      const before = old.nodes.at(n);
      const slots = ranges[n];
      return {
        ...address,
        id: before?.id ?? this.newId(),
        groupId: before?.groupId ?? this.newId(),
        master: null,
        health: 'online',
        epoch: before?.slots.join() === slots.join() ? before.epoch : ++epoch,
        slots,
      };
    });
    const shares = nodes.map((_, n) => this.shareOf(n, old.shares.at(n)));
    const workers = nodes.map((_, n) => this.workerOf(n, owners, inService));
    return (this.topology = { epoch, nodes, shares, workers });
  }

  /** Returns the worker for connections to a node: the owner of its slots. */
  workerOf(node: number, owners: ArrayLike<number>, inService: number): number {
    const shards = this.nodeOfShard.flatMap((one, shard) => (one === node ? [shard] : []));
    if (shards.length === 0) return node % inService;
    return shards.some((shard) => owners[shard] === node) ? node : owners[shards[0]];
  }

  private assign(owners: ArrayLike<number>, nodes: number): number[] {
    const { firstNodes } = this;
    // A new worker has no node if its port was taken.
    const assigned = firstNodes.map((first, shard) => (owners[shard] < nodes ? owners[shard] : first));
    // This keeps invariant 2. A shard that returns to its first node stays there, so the loop ends.
    for (;;) {
      const shard = firstNodes.findIndex((node) => !assigned.includes(node));
      if (shard < 0) return assigned;
      assigned[shard] = firstNodes[shard];
    }
  }

  /** Returns the slots of each node. */
  private slotRanges(nodes: number): SlotRange[][] {
    const ranges = Array.from({ length: nodes }, (): SlotRange[] => []);
    this.shardOfSlot.forEach((shard, slot) => {
      const own = ranges[this.nodeOfShard[shard]];
      const last = own.at(-1);
      if (last?.[1] === slot - 1) last[1] = slot;
      else own.push([slot, slot]);
    });
    return ranges;
  }

  private shareOf(node: number, before: NodeShare | undefined): NodeShare {
    const counts = this.firstNodes.map((first) => first === node);
    const hadOwned = before?.hasOwned ?? counts;
    return { counts, hasOwned: this.nodeOfShard.map((one, shard) => one === node || hadOwned[shard]) };
  }
}
