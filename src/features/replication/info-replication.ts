/** INFO replication. */

import type { FieldDescriptions, InfoFields } from '../../engine/stats/info-fields.ts';
import type { InfoSource } from '../../engine/stats/info-source.ts';
import { replicaFields } from './info-replica.ts';
import { historyFields, replicaLine } from './info-stream.ts';
import { missingReplicas } from './master/good-replicas.ts';

/** Describes the fields that Redis lacks. */
export const REPLICATION_FIELDS: FieldDescriptions = {
  master_apply_error: 'Why the replica has stopped applying the writes of its master. Absent otherwise.',
  min_replicas_missing:
    'How many more good replicas `min-replicas-to-write` requires. Absent unless writes are refused for that reason. Exported as `skein_min_replicas_missing`.',
  connected_archivers: 'The number of connected archivers.',
  'archiver<n>': 'The address, state, offset and lag of an archiver.',
  repl_dialect: 'The dialect of the replication stream.',
  repl_dialect_needed: '1 while replicas that do not announce their version are refused until `repl-dialect` is set.',
  repl_lag_holds_writes:
    '1 while writes wait for `repl-lag-limit`, if it is set. Exported as `skein_repl_lag_holds_writes`.',
};

/** The names of the states, indexed by FAILOVER. */
const FAILOVER_NAMES = ['no-failover', 'waiting-for-sync', 'failover-in-progress'];

/**
 * Adds the fields of the section. `role` reflects the setting replicaof, even before the role change has been applied.
 */
export function replication(source: InfoSource, fields: InfoFields): void {
  const { replication: stream, settings } = source;
  const stats = stream.stats();
  const replicas = stream.replicas.candidates();
  // Use the setting rather than the state, because after REPLICAOF inside EXEC the role has not changed yet.
  if (settings.text('replicaof') !== '') replicaFields(source, fields, stats.head);
  else fields.add('role', 'master');
  fields.add('connected_slaves', replicas.length);
  const maxLagSeconds = settings.number('min-replicas-max-lag');
  if (settings.number('min-replicas-to-write') > 0 && maxLagSeconds > 0)
    fields.add('min_slaves_good_slaves', stream.replicas.countGood(maxLagSeconds, source.monotonicMs()));
  const missing = missingReplicas(settings, stream.replicas, source.monotonicMs());
  if (missing > 0) fields.add('min_replicas_missing', missing);
  for (const [i, replica] of replicas.entries()) fields.add(`slave${i}`, replicaLine(replica, source.monotonicMs()));
  fields.add('master_failover_state', FAILOVER_NAMES[stream.failover]);
  historyFields(source, stats, fields);
}
