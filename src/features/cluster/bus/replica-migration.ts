/**
 * Automatic changes of a replica's master: when its master has become a replica, or when another master has lost all
 * its replicas (replica migration).
 */
import type { BusState } from './bus-state.ts';
import { type KnownNode, NEVER } from './known-node.ts';
import { followSuccessor, makeReplica } from './node-roles.ts';

/**
 * How long a master must be orphaned before a replica migrates to it. After a failover, the other replicas need time to
 * switch to the new master.
 */
const ORPHAN_MS = 5000;

/**
 * If this replica's master has become a replica, follows that node's master. Otherwise migrates to an orphaned master
 * if this is the chosen spare replica. Call it on every tick.
 */
export function checkReplicaMigration(state: BusState): void {
  const { myself, settings } = state;
  const { master } = myself;
  if (master === null) return;
  if (master.master?.isMaster) return followSuccessor(state, master.master);
  if (!settings.allowsReplicaMigration) return;
  const orphan = findOrphan(state);
  if (orphan === null || !state.isUp || master.health !== 'ok' || spareReplica(state) !== myself) return;
  state.log('notice', `Migrating to orphaned master ${orphan.id}`);
  makeReplica(state, myself, orphan);
}

function findOrphan(state: BusState): KnownNode | null {
  let orphan: KnownNode | null = null;
  state.myself.head.orphanedAt = NEVER;
  for (const node of state.peers.values())
    if (node.master !== null && node.health !== 'failed') node.master.orphanedAt = NEVER;
  for (const node of state.peers.values()) {
    if (!node.isVoter || !node.wantsReplica || node.health === 'failed') node.orphanedAt = NEVER;
    else if (node.orphanedAt === NEVER) node.orphanedAt = state.now;
    else if (state.now - node.orphanedAt > ORPHAN_MS) orphan ??= node;
  }
  return orphan;
}

/**
 * Returns the replica that should migrate, or null. All replicas must choose the same node: the one with the smallest
 * ID among the masters that have the most healthy replicas.
 */
function spareReplica(state: BusState): KnownNode | null {
  const replicas = state.nodes().filter((node) => node.master?.health === 'ok' && node.health === 'ok');
  const groups = [...Map.groupBy(replicas, (node) => node.master).values()];
  const largest = Math.max(...groups.map((group) => group.length));
  if (largest <= Math.max(state.settings.migrationBarrier, 1)) return null;
  const spare = groups.filter((group) => group.length === largest).flat();
  return spare.reduce((best, node) => (node.id < best.id ? node : best));
}
