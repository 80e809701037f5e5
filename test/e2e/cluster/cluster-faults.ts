/** The faults of a fault run. Each hits one master or its replica, and is repaired before the next begins. */

import { ReplyError } from '../../support/reply-reader.ts';
import { pauseFor } from '../../support/wait-until.ts';
import type { SeededChoice } from '../differential/seeded-choice.ts';
import type { Repair, SwitchedNetwork } from '../raft/fault-runs/switched-network.ts';
import type { CheckedLoad } from './checked-load.ts';
import type { ClusterNode } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import type { TestCluster } from './test-cluster.ts';

export const NODE_TIMEOUT_MS = 1500;

export interface Scene {
  readonly cluster: TestCluster;
  readonly network: SwitchedNetwork;
  readonly load: CheckedLoad;
  readonly choice: SeededChoice;
  readonly master: ClusterNode;
  readonly replica: ClusterNode;
  readonly otherMaster: ClusterNode;
  /** The master's slots that clients use. */
  readonly slots: readonly number[];
}

async function kill(...nodes: ClusterNode[]): Promise<Repair> {
  await Promise.all(nodes.map((node) => node.kill()));
  return () => Promise.all(nodes.map((node) => node.restart()));
}

async function stop(node: ClusterNode): Promise<Repair> {
  node.server.signal('SIGSTOP');
  return async () => node.server.signal('SIGCONT');
}

/**
 * Cuts `nodes` off from the other nodes, but not from clients. Returns when the master, which is among `nodes`, rejects
 * writes.
 */
async function isolate({ cluster, network, master, slots }: Scene, ...nodes: ClusterNode[]): Promise<Repair> {
  const inside = nodes.map((node) => cluster.nodes.indexOf(node));
  const outside = [...cluster.nodes.keys()].filter((host) => !inside.includes(host));
  const repairs = await Promise.all([network.filter(inside, outside), network.filter(outside, inside)]);
  await cluster.until('the minority refuses writes', async () => {
    const reply = await master.call('DEL', tagOfSlot(slots[0]));
    return reply instanceof ReplyError && reply.message.startsWith('CLUSTERDOWN');
  });
  return () => Promise.all(repairs.map((repair) => repair()));
}

/** Repairs the fault after a random delay. Failover stays disabled, so no acknowledged write may be lost. */
async function withoutFailover({ choice }: Scene, damage: Promise<Repair>): Promise<void> {
  const repair = await damage;
  await pauseFor(choice.between(0, 2 * NODE_TIMEOUT_MS));
  await repair();
}

/**
 * Injects a fault, waits for `scene.replica` to be promoted, and repairs the fault. Failover is enabled only on that
 * replica, so a busy machine cannot cause a failover that the check does not expect.
 */
async function withFailover(scene: Scene, damage: () => Promise<Repair>): Promise<void> {
  const { cluster, load, master, replica, slots } = scene;
  await load.endanger(slots);
  await cluster.inSync(replica, master);
  await load.progress(50);
  const repair = await damage();
  await replica.must('CONFIG', 'SET', 'cluster-replica-no-failover', 'no');
  await cluster.until('the replica takes over', () => replica.isMaster());
  await replica.must('CONFIG', 'SET', 'cluster-replica-no-failover', 'yes');
  await pauseFor(scene.choice.between(0, NODE_TIMEOUT_MS));
  await repair();
  await cluster.inSync(master, replica);
  await load.endanger([]);
}

async function reshard({ cluster, choice, master, otherMaster, slots }: Scene): Promise<void> {
  // Raises the node timeout, because a false failure detection would make MIGRATE fail.
  await cluster.configure('cluster-node-timeout', 15_000);
  await cluster.settled();
  const slot = choice.one(slots);
  if (choice.chance(0.5) && master.kind === 'skein' && otherMaster.kind === 'skein')
    await cluster.moveAtomically(slot, slot, master, otherMaster);
  else await cluster.moveSlot(slot, master, otherMaster);
  await cluster.configure('cluster-node-timeout', NODE_TIMEOUT_MS);
}

export const FAULTS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  'killed master': (scene) => withFailover(scene, () => kill(scene.master)),
  'stopped master': (scene) => withFailover(scene, () => stop(scene.master)),
  'isolated master': (scene) => withFailover(scene, () => isolate(scene, scene.master)),
  'isolated master and replica': (scene) => withoutFailover(scene, isolate(scene, scene.master, scene.replica)),
  'restarted master': (scene) => withoutFailover(scene, kill(scene.master)),
  'restarted replica': (scene) => withoutFailover(scene, kill(scene.replica)),
  'restarted cluster': (scene) => withoutFailover(scene, kill(...scene.cluster.nodes)),
  'manual failover': ({ cluster, replica }) => cluster.failOver(replica),
  reshard,
};
