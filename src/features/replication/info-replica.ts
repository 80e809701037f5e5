/**
 * The INFO replication fields that only a replica reports. Sentinel parses them, and requires `role` to precede the
 * other fields.
 */

import type { InfoFields } from '../../engine/stats/info-fields.ts';
import type { InfoSource } from '../../engine/stats/info-source.ts';
import type { LinkStats } from '../../storage/backlog/link-state.ts';
import { LINK } from '../../storage/backlog/replication-memory.ts';

/**
 * Adds `role` and the replica fields. The setting replicaof must name a master. `head` is this server's replication
 * offset.
 */
export function replicaFields(
  { replication, settings, monotonicMs }: InfoSource,
  fields: InfoFields,
  head: number,
): void {
  const [host, port] = settings.text('replicaof').split(' ');
  const { state } = replication.link;
  const stats = replication.link.stats();
  const isUp = state === LINK.connected;
  const secondsSince = (ms: number): number => (ms === 0 ? -1 : Math.max(Math.floor((monotonicMs() - ms) / 1000), 0));
  fields.add('role', 'slave');
  fields.add('master_host', host);
  fields.add('master_port', port);
  fields.add('master_link_status', isUp ? 'up' : 'down');
  fields.add('master_last_io_seconds_ago', isUp ? secondsSince(stats.inputMs) : -1);
  fields.add('master_sync_in_progress', state === LINK.syncing ? 1 : 0);
  fields.add('slave_read_repl_offset', isUp ? Math.max(stats.readOffset, head) : head);
  fields.add('slave_repl_offset', head);
  if (state === LINK.syncing) syncFields(stats, secondsSince(stats.inputMs), fields);
  if (!isUp) fields.add('master_link_down_since_seconds', secondsSince(stats.downMs));
  const applyError = replication.applyError.text;
  if (applyError !== '') fields.add('master_apply_error', applyError);
  fields.add('slave_priority', applyError === '' ? settings.number('replica-priority') : 0);
  fields.add('slave_read_only', settings.flag('replica-read-only') ? 1 : 0);
  fields.add('replica_announced', settings.flag('replica-announced') ? 1 : 0);
}

function syncFields({ syncTotal, syncRead }: LinkStats, silentSeconds: number, fields: InfoFields): void {
  fields.add('master_sync_total_bytes', syncTotal);
  fields.add('master_sync_read_bytes', syncRead);
  fields.add('master_sync_left_bytes', syncTotal - syncRead);
  fields.add('master_sync_perc', (syncTotal === 0 ? 0 : (syncRead * 100) / syncTotal).toFixed(2));
  fields.add('master_sync_last_io_seconds_ago', silentSeconds);
}
