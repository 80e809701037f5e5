/**
 * Performs one fault run on three masters with a replica each, in network namespaces. Start it under `unshare --net`,
 * with a FaultPlan as JSON.
 */
import { execFileSync } from 'node:child_process';
import { STOCK, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { SwitchedNetwork } from '../raft/fault-runs/switched-network.ts';
import { haveSameDigest } from '../replication/info-waits.ts';
import { CheckedLoad } from './checked-load.ts';
import { FAULTS, NODE_TIMEOUT_MS, type Scene } from './cluster-faults.ts';
import type { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

export interface FaultPlan {
  readonly seed: number;
  /** If true, every second node is Redis. */
  readonly isMixed: boolean;
  readonly faults: readonly string[];
}

const MASTERS = 3;
const USED_SLOTS = Array.from({ length: 12 }, (_, i) => 100 + i * 1365);
const IDLE_INTERVAL_MS = 10;

const plan: FaultPlan = JSON.parse(process.argv[2]);
const choice = new SeededChoice(plan.seed);
const network = new SwitchedNetwork();
const servers = new ServerGroup();
const cluster = new TestCluster(servers, {
  options: {
    appendonly: 'yes',
    // With everysec, Redis may reply before it has written the AOF.
    appendfsync: 'no',
    'protected-mode': 'no',
    'cluster-node-timeout': NODE_TIMEOUT_MS,
    'cluster-replica-no-failover': 'yes',
    'cluster-replica-validity-factor': 0,
    'cluster-require-full-coverage': 'no',
  },
  skeinOptions: { workers: 2, shards: 4 },
});

async function startCluster(): Promise<void> {
  await network.open(2 * MASTERS);
  // `freePort` needs the loopback interface.
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  for (let host = 0; host < 2 * MASTERS; host++) {
    const { kind, program, args } = plan.isMixed && host % 2 === 1 ? STOCK : serverUnderTest();
    const command = { kind, program: 'nsenter', args: [...network.entering(host), program, ...args] };
    await cluster.startNodes([command], { options: { bind: network.addressOf(host) } });
  }
  await cluster.form(MASTERS);
}

function partnerOf(node: ClusterNode): ClusterNode {
  return cluster.nodes[(cluster.nodes.indexOf(node) + MASTERS) % cluster.nodes.length];
}

/** Waits until the cluster has fully recovered. Returns its masters. */
async function recovered(): Promise<ClusterNode[]> {
  await cluster.settled();
  const masters = await Promise.all([0, 8000, 16_000].map((slot) => cluster.ownerOf(slot)));
  for (const master of masters) await cluster.inSync(partnerOf(master), master);
  return masters;
}

async function nextScene(load: CheckedLoad): Promise<Scene> {
  const masters = await recovered();
  await load.progress(200);
  const owners = await Promise.all(USED_SLOTS.map((slot) => cluster.ownerOf(slot)));
  const master = choice.one(owners);
  const otherMaster = choice.one(masters.filter((node) => node !== master));
  const slots = USED_SLOTS.filter((_, i) => owners[i] === master);
  return { cluster, network, load, choice, master, replica: partnerOf(master), otherMaster, slots };
}

async function runFaults(): Promise<void> {
  const load = new CheckedLoad(cluster, USED_SLOTS, plan.seed, IDLE_INTERVAL_MS);
  for (const fault of plan.faults) {
    const scene = await nextScene(load);
    process.stderr.write(`${new Date().toISOString()} ${fault}: ${scene.master.kind} ${scene.master.address}\n`);
    await FAULTS[fault](scene);
  }
  const masters = await recovered();
  await load.progress(200);
  await load.verify();
  for (const master of masters)
    await cluster.until('the replica has the same data', () => haveSameDigest(master.client, partnerOf(master).client));
  process.stdout.write(`seed ${plan.seed}: ${load.answered} commands, ${JSON.stringify(load.counts)}\n`);
}

try {
  await startCluster();
  await runFaults();
} catch (error) {
  process.stderr.write(`${(error as Error).stack}\n${cluster.logs(4000)}\n`);
  process.exitCode = 1;
}
await servers.removeAll();
network.close();
// After a failure the clients are still running and would keep the process alive.
process.exit();
