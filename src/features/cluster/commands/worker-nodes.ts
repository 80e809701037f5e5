/**
 * The topology of `cluster-ports`: node n represents worker n, and owns the slots of that worker's shards.
 *
 * Clients never receive MOVED, so they may cache a slot map forever. Every map that was ever returned must therefore
 * stay correct:
 *
 * Invariant 1: a node is never removed, and keeps its ID.
 * Invariant 2: a node that owned slots at startup always owns some, so it appears in every map. Only these nodes count
 *              keys.
 */
import type { NodeShare, SlotRange, Topology, TopologyNode } from '../../../storage/shard/topology.ts';

export type NodeAddress = Pick<TopologyNode, 'ip' | 'hostname' | 'zone' | 'port' | 'tlsPort'>;

/** Computes each topology of `cluster-ports` from the previous one and the current owners of the shards. */
export class WorkerNodes {
  private readonly shardOfSlot: Uint8Array;
  /** The node of each shard at startup. `nodeOfShard` is the current assignment. */
  private readonly firstNodes: readonly number[];
  private nodeOfShard: readonly number[];
  private readonly newId: () => string;
  private topology: Topology = { epoch: 0, nodes: [], shares: [], workers: [] };

  /** In this and the following methods, `owners` maps each shard to the worker that owns it. */
  constructor(shardOfSlot: Uint8Array, owners: ArrayLike<number>, newId: () => string) {
    this.shardOfSlot = shardOfSlot;
    this.nodeOfShard = this.firstNodes = Array.from(owners);
    this.newId = newId;
  }

  /**
   * Returns the next topology. `addresses` contains one entry per node, and must never be shorter than in the previous
   * call.
   */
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

  /** Returns the worker that should serve connections to a node's port: the owner of the node's slots. */
  workerOf(node: number, owners: ArrayLike<number>, inService: number): number {
    const shards = this.nodeOfShard.flatMap((one, shard) => (one === node ? [shard] : []));
    if (shards.length === 0) return node % inService;
    return shards.some((shard) => owners[shard] === node) ? node : owners[shards[0]];
  }

  private assign(owners: ArrayLike<number>, nodes: number): number[] {
    const { firstNodes } = this;
    // A new worker has no node if its port was already in use. Its shards then belong to their original node.
    const assigned = firstNodes.map((first, shard) => (owners[shard] < nodes ? owners[shard] : first));
    // Enforce invariant 2: return a shard to each original node that has none. A returned shard is not moved again, so
    // the loop terminates.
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
