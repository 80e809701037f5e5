/** The check for min-replicas-to-write: whether too few replicas have acknowledged recently. */
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { ReplicaTable } from '../../../storage/backlog/replica-table.ts';

/**
 * Returns true if fewer than min-replicas-to-write replicas have answered within min-replicas-max-lag. `nowMs` is in
 * monotonic ms.
 */
export function hasFewReplicas(settings: SettingsStore, replicas: ReplicaTable, nowMs: number): boolean {
  const wanted = settings.number('min-replicas-to-write');
  const maxLagSeconds = settings.number('min-replicas-max-lag');
  // The limit does not apply on a replica, whose writes come from its master.
  if (wanted === 0 || maxLagSeconds === 0 || settings.text('replicaof') !== '') return false;
  return replicas.countGood(maxLagSeconds, nowMs) < wanted;
}
