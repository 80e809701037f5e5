/** Decides which nodes of a new cluster become masters, which slots they get, and whom the others follow. */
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
 * Spreads `masterCount` masters over the hosts, and gives them the other nodes as replicas, from other hosts where it
 * can.
 */
export function planCluster<Node extends OnHost>(nodes: readonly Node[], masterCount: number): PlannedMaster<Node>[] {
  const hosts = [...Map.groupBy(nodes, ({ host }) => host).values()];
  const inTurn = nodes.flatMap((_, round) => hosts.flatMap((ofHost) => ofHost.slice(round, round + 1)));
  const firstSlot = (i: number): number => Math.round((i * SLOTS) / masterCount);
  const masters = inTurn.slice(0, masterCount);
  // The replica at an index follows the master at that index, modulo their number.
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
