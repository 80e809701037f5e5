/**
 * The health checks that make a replica not ready. A replica that has lost its master stays ready as long as it serves
 * stale data, so that reads continue during a failover.
 */
import type { HealthCheck } from '../../engine/stats/health.ts';
import type { InfoSource } from '../../engine/stats/info-source.ts';
import { LINK } from '../../storage/backlog/replication-memory.ts';

function isUnlinked({ replication }: InfoSource): boolean {
  return replication.follows && replication.link.state !== LINK.connected;
}

/**
 * Returns true if the link has not been up since the server became a replica, or if a full sync has dropped the data.
 */
function lacksData(source: InfoSource): boolean {
  const { link } = source.replication;
  return isUnlinked(source) && (link.stats().downMs === 0 || link.isDataDropped);
}

export const REPLICA_HEALTH: readonly HealthCheck[] = [
  { reason: 'replica-not-synced', text: 'This replica has not synchronized with its master yet.', holds: lacksData },
  {
    reason: 'replica-link-down',
    text: 'This replica has lost its master, and replica-serve-stale-data forbids reads.',
    holds: (source) => isUnlinked(source) && !lacksData(source) && !source.settings.flag('replica-serve-stale-data'),
  },
  {
    reason: 'replica-stopped',
    text: 'Replication has stopped at a write that this replica cannot apply.',
    holds: ({ replication }) => replication.follows && replication.applyError.text !== '',
  },
];
