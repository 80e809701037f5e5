/** The check for min-replicas-to-write: whether too few replicas have acknowledged recently. */
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { ReplicaTable } from '../../../storage/backlog/replica-table.ts';

/**
 * Returns by how many the replicas that have answered within min-replicas-max-lag fall short of min-replicas-to-write,
 * or 0 if there are enough. `nowMs` is in monotonic ms.
 */
export function missingReplicas(
  settings: SettingsStore,
  replicas: Pick<ReplicaTable, 'countGood'>,
  nowMs: number,
): number {
  const wanted = settings.number('min-replicas-to-write');
  const maxLagSeconds = settings.number('min-replicas-max-lag');
  // The limit does not apply on a replica, whose writes come from its master.
  if (wanted === 0 || maxLagSeconds === 0 || settings.text('replicaof') !== '') return 0;
  return Math.max(0, wanted - replicas.countGood(maxLagSeconds, nowMs));
}
