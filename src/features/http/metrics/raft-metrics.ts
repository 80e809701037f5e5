/** The metrics of a member of a Raft group. */
import type { ServerContext } from '../../../engine/api/session/session.ts';
import { NOBODY } from '../../raft/core/raft-types.ts';
import { dataAgeMs, isReachable, membersOf, openRegions } from '../../raft/group-view.ts';
import { MODE, type SharedRegionState, STATUS } from '../../raft/raft-memory.ts';
import type { MetricTable, MetricText } from './metric-text.ts';

const REGIONS: MetricTable<{ region: number; state: SharedRegionState; ageMs: number }> = {
  labels: ['region'],
  rows: [
    [
      'skein_raft_is_leader',
      'gauge',
      'Whether this node leads the region.',
      ({ state }) => +(state.mode >= MODE.paused),
    ],
    [
      'skein_raft_has_leader',
      'gauge',
      'Whether the region has a leader known to this node.',
      ({ state }) => +(state.status[STATUS.leader] !== NOBODY),
    ],
    [
      'skein_raft_term',
      'gauge',
      'The term, which increases with each election.',
      ({ state }) => state.status[STATUS.term],
    ],
    [
      'skein_raft_commit_index',
      'gauge',
      'The last committed log entry.',
      ({ state }) => state.status[STATUS.committed],
    ],
    ['skein_raft_applied_index', 'gauge', 'The last applied log entry.', ({ state }) => state.status[STATUS.applied]],
    [
      'skein_raft_disk_ok',
      'gauge',
      'Whether the Raft log is writable.',
      ({ state }) => +(state.description.read()?.disk === 'ok'),
    ],
    [
      'skein_raft_is_repairing',
      'gauge',
      'Whether the data of the region is being discarded because a log entry could not be applied.',
      ({ state }) => +state.isRepairing,
    ],
    [
      'skein_raft_repairs_total',
      'counter',
      'Log entries that could not be applied.',
      ({ state }) => state.description.read()?.repairs ?? 0,
    ],
    [
      'skein_raft_data_age_seconds',
      'gauge',
      'Upper bound on the staleness of the data on this node. Negative if unknown.',
      ({ ageMs }) => ageMs / 1000,
    ],
  ],
};

const MEMBERS: MetricTable<{ member: string; reachable: boolean }> = {
  labels: ['member'],
  rows: [
    ['skein_raft_member_reachable', 'gauge', 'Whether this node is connected to the member.', (one) => +one.reachable],
  ],
};

/** The tables of this file, for the reference. */
export const RAFT_METRICS = [REGIONS, MEMBERS];

/** Adds the metrics of RAFT_METRICS. Adds nothing without Raft. */
export function addRaftMetrics(metrics: MetricText, { features: { raft }, uptimeMs }: ServerContext): void {
  if (raft === undefined) return;
  const regions = openRegions(raft).map((state) => ({
    region: state.number,
    state,
    ageMs: dataAgeMs(state, uptimeMs()),
  }));
  const members = membersOf(raft).map(({ id, host, port }) => ({
    member: `${host}:${port}`,
    reachable: isReachable(raft, id),
  }));
  metrics.table(REGIONS, regions);
  metrics.table(MEMBERS, members);
}
