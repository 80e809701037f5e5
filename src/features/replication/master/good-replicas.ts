/** min-replicas-to-write: are there too few replicas that have answered lately? */
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { ReplicaTable } from '../../../storage/backlog/replica-table.ts';

/**
 * Returns true if fewer than min-replicas-to-write replicas have answered within min-replicas-max-lag. `nowMs` is in
 * monotonic ms.
 */
export function hasFewReplicas(settings: SettingsStore, replicas: ReplicaTable, nowMs: number): boolean {
  const wanted = settings.number('min-replicas-to-write');
  const maxLagSeconds = settings.number('min-replicas-max-lag');
  // A replica gets its writes from the master, so the limit does not apply to it.
  if (wanted === 0 || maxLagSeconds === 0 || settings.text('replicaof') !== '') return false;
  return replicas.countGood(maxLagSeconds, nowMs) < wanted;
}
