/** The metrics of a member of a Raft group. */
import type { ServerContext } from '../../../engine/api/session/session.ts';
import { NOBODY } from '../../raft/core/raft-types.ts';
import { dataAgeMs, isReachable, membersOf, openRegions } from '../../raft/group-view.ts';
import { MODE, type SharedRegionState, STATUS } from '../../raft/raft-memory.ts';
import type { MetricText } from './metric-text.ts';

/** Adds the metrics `skein_raft_…`, most of them for each region. Adds nothing without Raft. */
export function addRaftMetrics(metrics: MetricText, { features: { raft }, counters, uptimeMs }: ServerContext): void {
  if (raft === undefined) return;
  const regions = openRegions(raft);
  const gauge = (name: string, help: string, value: (region: SharedRegionState) => number): void =>
    metrics.each(`skein_raft_${name}`, 'gauge', help, regions, ({ number }) => ({ region: number }), value);
  gauge('is_leader', 'Whether this node is the leader of the region.', ({ mode }) => +(mode >= MODE.paused));
  gauge(
    'has_leader',
    'Whether the region has a leader known to this node.',
    ({ status }) => +(status[STATUS.leader] !== NOBODY),
  );
  gauge('term', 'The current Raft term, which increases with each election.', ({ status }) => status[STATUS.term]);
  gauge('commit_index', 'Index of the last committed log entry.', ({ status }) => status[STATUS.committed]);
  gauge('applied_index', 'Index of the last log entry applied to the data.', ({ status }) => status[STATUS.applied]);
  gauge('disk_ok', 'Whether the Raft log is writable.', ({ description }) => +(description.read()?.disk === 'ok'));
  gauge(
    'is_repairing',
    'Whether the data of the region is being discarded because a log entry could not be applied.',
    (region) => +region.isRepairing,
  );
  metrics.each(
    'skein_raft_repairs_total',
    'counter',
    'Log entries that could not be applied.',
    regions,
    ({ number }) => ({ region: number }),
    ({ description }) => description.read()?.repairs ?? 0,
  );
  gauge(
    'data_age_seconds',
    'Upper bound on the staleness of the data on this node. Negative if unknown.',
    (region) => dataAgeMs(region, uptimeMs()) / 1000,
  );
  metrics.each(
    'skein_raft_member_reachable',
    'gauge',
    'Whether this node is connected to the member.',
    membersOf(raft),
    ({ host, port }) => ({ member: `${host}:${port}` }),
    ({ id }) => +isReachable(raft, id),
  );
  metrics.single(
    'skein_raft_stale_disks_total',
    'counter',
    'Members that this node, as leader, has found with an old copy of their disk.',
    raft.node.read()?.staleDisks ?? 0,
  );
  metrics.single(
    'skein_raft_relayed_commands_total',
    'counter',
    'Commands forwarded to a leader.',
    counters.sum('relayedCommands'),
  );
  metrics.single(
    'skein_raft_resent_requests_total',
    'counter',
    'Requests that had no effect at one leader and were sent again.',
    counters.sum('resentRequests'),
  );
  metrics.single(
    'skein_raft_recovered_replies_total',
    'counter',
    'Replies that a lost leader did not deliver, and that the log has supplied or confirmed.',
    counters.sum('recoveredReplies'),
  );
  metrics.single(
    'skein_raft_unknown_outcomes_total',
    'counter',
    'Requests whose outcome could not be learned after their leader was lost.',
    counters.sum('unknownOutcomes'),
  );
}
