/** Runs one seed: a cluster forms, suffers faults for 30 seconds, and must converge within 30 more. */
import { formatNodesConf } from '../../../src/features/cluster/bus/nodes-conf.ts';
import { BusCluster } from './bus-cluster.ts';
import { BUS_FAULTS } from './bus-faults.ts';
import { disagreement } from './bus-invariants.ts';

const FAULT_MS = 30_000;
const CALM_MS = 30_000;
/** Each shape gives the numbers of masters and replicas. */
const SHAPES = [
  [1, 2],
  [2, 2],
  [3, 1],
  [3, 2],
  [3, 3],
  [3, 4],
  [3, 4],
  [4, 5],
];

/** Counts events, to show that the runs reach the cases they are meant to check. */
export class BusCoverage {
  seeds = 0;
  faults = 0;
  votes = 0;
  wins = 0;
  updates = 0;
}

export function runBusSeed(seed: number, coverage: BusCoverage, print?: (line: string) => void): void {
  const cluster = new BusCluster(seed, print);
  const { time, nodes } = cluster;
  try {
    const [masters, replicas] = time.pick(SHAPES);
    cluster.form(masters, replicas, {
      nodeTimeoutMs: time.pick([1500, 3000, 4000]),
      replicaValidityFactor: time.pick([0, 10]),
      allowsReplicaMigration: time.chance(0.7),
    });
    coverage.faults += causeFaults(cluster);
    time.pass(CALM_MS);
    const complaint = disagreement(nodes);
    if (complaint !== null) throw new Error(`no agreement after healing: ${complaint}`);
  } catch (cause) {
    for (const node of nodes) cluster.trace(`view of ${node.ip}\n${formatNodesConf(node.view, false)}`);
    const replay = `BUS_SEED=${seed} BUS_SEEDS=1 BUS_TRACE=1 npm run test:long -- cluster-simulate`;
    throw new Error(`${(cause as Error).message}\nreplay: ${replay}`, { cause });
  }
  coverage.seeds++;
  for (const name of ['votes', 'updates'] as const) coverage[name] += cluster.invariants[name];
  coverage.wins += cluster.epochs.wins;
}

function causeFaults(cluster: BusCluster): number {
  const { time } = cluster;
  const endMs = time.nowMs + FAULT_MS;
  const within = (ms: number) => Math.min(time.between(0, ms), endMs - time.nowMs);
  // Each seed omits some kinds of fault, so that the remaining kinds overlap more often.
  const names = Object.keys(BUS_FAULTS).filter((name) => name === 'crash' || time.chance(0.6));
  const gapMs = time.pick([1000, 3000, 6000]);
  let count = 0;
  for (; time.nowMs < endMs - 1; count++) {
    const [name, node] = [time.pick(names), time.pick(cluster.nodes)];
    cluster.trace(`FAULT ${name}: ${node.ip}`);
    BUS_FAULTS[name](cluster, node, (end) => time.after(within(12_000), end));
    time.pass(within(gapMs));
  }
  return count;
}
