/** Plans a new cluster: which nodes become masters, which slots they get, and which master each replica replicates. */
import { SLOTS, type SlotRange } from './cluster-nodes.ts';

export interface PlannedMaster<Node> {
  readonly node: Node;
  readonly range: SlotRange;
  readonly replicas: Node[];
}

interface OnHost {
  readonly host: string;
}

/**
 * Spreads `masterCount` masters over the hosts, and assigns the remaining nodes as replicas, on a different host than
 * their master where possible.
 */
export function planCluster<Node extends OnHost>(nodes: readonly Node[], masterCount: number): PlannedMaster<Node>[] {
  const hosts = [...Map.groupBy(nodes, ({ host }) => host).values()];
  const inTurn = nodes.flatMap((_, round) => hosts.flatMap((ofHost) => ofHost.slice(round, round + 1)));
  const firstSlot = (i: number): number => Math.round((i * SLOTS) / masterCount);
  const masters = inTurn.slice(0, masterCount);
  // Replica i is assigned to master i modulo `masterCount`. Swap replicas whenever that leaves fewer on the host of
  // their master.
  const replicas = inTurn.slice(masterCount);
  const clashes = (place: number, replica: Node): number => Number(masters[place % masterCount].host === replica.host);
  for (let i = 0; i < replicas.length; i++) {
    const isBetter = (other: Node, k: number): boolean =>
      clashes(i, other) + clashes(k, replicas[i]) < clashes(i, replicas[i]) + clashes(k, other);
    const k = replicas.findIndex(isBetter);
    if (k >= 0) [replicas[i], replicas[k]] = [replicas[k], replicas[i]];
  }
  return masters.map((node, i) => ({
    node,
    range: [firstSlot(i), firstSlot(i + 1) - 1],
    replicas: replicas.filter((_, place) => place % masterCount === i),
  }));
}
