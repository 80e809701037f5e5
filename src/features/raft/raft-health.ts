/**
 * Readiness checks for a member of a Raft group. A ready member is a voter in every region, and its data was recently
 * up to date. So a rolling restart preserves the quorum if it stops the next member only after the previous one is
 * ready.
 */
import type { HealthCheck } from '../../engine/stats/health.ts';
import type { InfoSource } from '../../engine/stats/info-source.ts';
import { isVoter, memberOf } from './core/members.ts';
import { NOBODY, type NodeId } from './core/raft-types.ts';
import { dataAgeMs, openRegions, ownId } from './group-view.ts';
import { MODE, type RegionDescription, type SharedRegionState, STATUS } from './raft-memory.ts';

/**
 * The maximum staleness of a ready member's data is MAX_AGE_MS, or MAX_AGE_ELECTIONS election timeouts if that is
 * longer.
 */
const MAX_AGE_MS = 3000;
const MAX_AGE_ELECTIONS = 2;

/** The readiness of a node within one region. Only `current` is ready. */
export type RegionReadiness = 'no-group' | 'removed' | 'no-leader' | 'learner' | 'behind' | 'current';

/**
 * Returns the readiness of the node `id` in a region. `uptimeMs` is the current time; data staler than `maxAgeMs`
 * counts as `behind`.
 */
export function readinessIn(
  region: SharedRegionState,
  id: NodeId,
  uptimeMs: number,
  maxAgeMs: number,
): RegionReadiness {
  const members = region.description.read()?.members;
  // A region just created by a split has no members until its leader has sent the log.
  if (members === undefined || members.nodes.length === 0) return region.number === 0 ? 'no-group' : 'behind';
  // Report `removed` only if no leader is known: a new node is also missing from the membership in old log entries, but
  // it receives messages from a leader.
  if (region.status[STATUS.leader] === NOBODY) return memberOf(members, id) === undefined ? 'removed' : 'no-leader';
  if (!isVoter(members, id)) return 'learner';
  const ageMs = dataAgeMs(region, uptimeMs);
  const isIncomplete = region.mode === MODE.loading || region.mode === MODE.deposed;
  return isIncomplete || ageMs < 0 || ageMs > maxAgeMs ? 'behind' : 'current';
}

function hasReadiness(standing: RegionReadiness): HealthCheck['holds'] {
  return ({ features: { raft }, settings, uptimeMs }) => {
    if (raft === undefined) return false;
    const electionMs = raft.node.read()?.electionMs ?? settings.number('raft-election-timeout');
    const maxAgeMs = Math.max(MAX_AGE_MS, MAX_AGE_ELECTIONS * electionMs);
    return openRegions(raft).some((region) => readinessIn(region, ownId(raft), uptimeMs(), maxAgeMs) === standing);
  };
}

function hasDisk({ features: { raft } }: InfoSource, disk: RegionDescription['disk']): boolean {
  return raft !== undefined && openRegions(raft).some(({ description }) => description.read()?.disk === disk);
}

export const RAFT_HEALTH: readonly HealthCheck[] = [
  { reason: 'disk-full', text: 'The disk of the Raft log is full.', holds: (source) => hasDisk(source, 'full') },
  {
    reason: 'disk-failed',
    text: 'The disk of the Raft log has failed. This member does not participate in the group until it is restarted.',
    holds: (source) => hasDisk(source, 'failed'),
  },
  {
    reason: 'disk-failed',
    text: 'The disk of the Raft log hangs: a write has not completed within ten election timeouts.',
    holds: (source) => hasDisk(source, 'hanging'),
  },
  {
    reason: 'raft-no-group',
    text: 'This server has not founded or joined its group yet.',
    holds: hasReadiness('no-group'),
  },
  { reason: 'raft-removed', text: 'This server is no longer a member of its group.', holds: hasReadiness('removed') },
  {
    reason: 'raft-no-address',
    text: 'This member is reachable neither at an entry of raft-peers nor at its recorded address, so it cannot become leader.',
    holds: ({ features }) => features.raft?.node.read()?.lacksAddress === true,
  },
  {
    reason: 'raft-no-majority',
    text: 'This member has no known leader: it cannot reach a majority of the voters, or an election is in progress.',
    holds: hasReadiness('no-leader'),
  },
  {
    reason: 'raft-behind',
    text: 'This member could not apply a log entry, and waits for a snapshot that repairs its data.',
    holds: ({ features }) => features.raft?.isRepairing === true,
  },
  { reason: 'raft-behind', text: 'This server is not a voter of its group.', holds: hasReadiness('learner') },
  {
    reason: 'raft-behind',
    text: 'This member has not yet applied all writes that the group has committed.',
    holds: hasReadiness('behind'),
  },
];
