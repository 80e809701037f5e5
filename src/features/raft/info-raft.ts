/** INFO raft, and INFO replication of a member. */

import type { FieldDescriptions, InfoFields } from '../../engine/stats/info-fields.ts';
import type { InfoSource } from '../../engine/stats/info-source.ts';
import { historyFields, replicaLine } from '../replication/info-stream.ts';
import { NOBODY } from './core/raft-types.ts';
import {
  dataAgeMs,
  followersOf,
  isReachable,
  leaderOf,
  leadsAny,
  membersOf,
  openRegions,
  ownId,
  termSum,
  votesEverywhere,
} from './group-view.ts';
import { PROTOCOL_VERSION } from './protocol-version.ts';
import { MODE, type SharedRaftState, type SharedRegionState, STATUS } from './raft-memory.ts';
import { followerReportsMaster } from './raft-settings.ts';

/** Describes the fields that Redis lacks. */
export const RAFT_FIELDS: FieldDescriptions = {
  raft_enabled: '1 on a member. The other fields exist only then.',
  raft_group_id: 'The ID of the group.',
  raft_node_id: 'The ID of this member.',
  raft_node_version: 'The version of the protocol between members.',
  raft_users_revision: "The revision of the group's users that this member has reached.",
  raft_election_timeout_ms: 'The effective value of `raft-election-timeout`.',
  raft_role: '`leader`, `follower`, `candidate` or `learner`. A learner does not yet vote in all regions.',
  raft_state: '`leading`, `following`, `paused` (for a transfer or split), `deposed`, `loading` or `repairing`.',
  raft_term: 'The sum of the terms of all regions. It increases with each election.',
  raft_leader_id: 'The ID of the leader, or 0 while any region has none.',
  raft_voters: 'The members that vote in all regions.',
  raft_learners: 'The other members.',
  raft_last_index: 'The last log entry. This and the following indexes refer to region 0.',
  raft_stored_index: "The last log entry on this member's disk.",
  raft_commit_index: 'The last committed log entry.',
  raft_applied_index: 'The last log entry that was applied to the data.',
  raft_snapshot_index: 'The last log entry that the snapshot covers.',
  raft_data_age_ms: 'All writes that were committed longer ago have been applied. -1 if that is unknown.',
  raft_lease_ms: "The remaining time of the leader's lease in region 0.",
  raft_disk: '`ok`, `full`, `hanging` or `failed`.',
  raft_failed_index: 'The log entry that could not be applied, or 0.',
  raft_relayed_commands: 'Commands that were forwarded to a leader.',
  raft_resent_requests: 'Requests that had no effect at one leader and were sent again.',
  raft_recovered_replies: 'Replies that a lost leader did not deliver, and that the log has supplied or confirmed.',
  raft_unknown_outcomes: 'Requests whose outcome could not be learned after their leader was lost.',
  raft_repairs: 'The log entries that could not be applied since startup. It should stay 0.',
  raft_repair_reason: 'The error of the log entry that could not be applied.',
  raft_stale_disks: 'Members that this member, as leader, has found with an old copy of their disk.',
  raft_regions: 'The number of regions.',
  'raft_region<n>': 'The shards of a region, and its own role, state, term, indexes and so on.',
  'raft_lag<n>': 'On the leader of a region: the ID of each follower, and how many log entries it is behind.',
  'raft_member<id>': 'The address of a member, and whether it votes and is reachable.',
};

const MODE_NAMES = Object.keys(MODE);
/** The states in which a region's data is unavailable, most severe first. */
const STATES_WITHOUT_DATA = ['repairing', 'loading', 'deposed'];

function roleIn(raft: SharedRaftState, region: SharedRegionState): string {
  const description = region.description.read();
  if (description?.role === 'leader') return 'leader';
  if (!description?.members.nodes.some(({ id, isVoter }) => isVoter && id === ownId(raft))) return 'learner';
  return description.role === 'follower' ? 'follower' : 'candidate';
}

function regionFields(raft: SharedRaftState, region: SharedRegionState, uptimeMs: number) {
  const { status } = region;
  const description = region.description.read();
  const nodes = description?.members.nodes ?? [];
  return {
    role: roleIn(raft, region),
    state: region.isRepairing ? 'repairing' : MODE_NAMES[region.mode],
    term: status[STATUS.term],
    leader_id: status[STATUS.leader],
    voters: nodes.filter(({ isVoter }) => isVoter).length,
    learners: nodes.filter(({ isVoter }) => !isVoter).length,
    last_index: status[STATUS.lastIndex],
    stored_index: status[STATUS.stored],
    commit_index: status[STATUS.committed],
    applied_index: status[STATUS.applied],
    snapshot_index: status[STATUS.snapshotIndex],
    data_age_ms: dataAgeMs(region, uptimeMs),
    lease_ms: Math.max(Math.floor(status[STATUS.leaseUntilMs] - uptimeMs), 0),
    disk: description?.disk ?? 'ok',
    failed_index: description?.failure?.index ?? 0,
  };
}

type RegionFields = ReturnType<typeof regionFields>;

/**
 * Aggregates the fields of all regions. A field that can indicate a problem reports the problem of any region. The log
 * indexes and the lease are taken from region 0.
 */
function groupFields(raft: SharedRaftState, regions: readonly RegionFields[]): RegionFields {
  const [first] = regions;
  const voters = membersOf(raft).filter(({ id }) => votesEverywhere(raft, id)).length;
  const ages = regions.map((one) => one.data_age_ms);
  return {
    ...first,
    role: first.role !== 'leader' && regions.some(({ role }) => role === 'learner') ? 'learner' : first.role,
    state: STATES_WITHOUT_DATA.find((state) => regions.some((one) => one.state === state)) ?? first.state,
    term: termSum(raft),
    leader_id: regions.some((one) => one.leader_id === NOBODY) ? NOBODY : first.leader_id,
    voters,
    learners: membersOf(raft).length - voters,
    data_age_ms: ages.includes(-1) ? -1 : Math.max(...ages),
    disk: regions.find(({ disk }) => disk !== 'ok')?.disk ?? 'ok',
    failed_index: regions.find((one) => one.failed_index > 0)?.failed_index ?? 0,
  };
}

/** Writes INFO raft. */
export function raftSection({ features: { raft }, uptimeMs, counters }: InfoSource, fields: InfoFields): void {
  fields.add('raft_enabled', raft === undefined ? 0 : 1);
  if (raft === undefined) return;
  const regions = openRegions(raft);
  fields.add('raft_group_id', raft.node.read()?.groupId ?? '');
  fields.add('raft_node_id', ownId(raft));
  fields.add('raft_node_version', PROTOCOL_VERSION);
  fields.add('raft_users_revision', raft.node.read()?.usersRevision ?? 0);
  fields.add('raft_election_timeout_ms', raft.node.read()?.electionMs ?? 0);
  const ofRegions = regions.map((region) => regionFields(raft, region, uptimeMs()));
  for (const [name, value] of Object.entries(groupFields(raft, ofRegions))) fields.add(`raft_${name}`, value);
  fields.add('raft_relayed_commands', counters.sum('relayedCommands'));
  fields.add('raft_resent_requests', counters.sum('resentRequests'));
  fields.add('raft_recovered_replies', counters.sum('recoveredReplies'));
  fields.add('raft_unknown_outcomes', counters.sum('unknownOutcomes'));
  const descriptions = regions.map(({ description }) => description.read());
  fields.add(
    'raft_repairs',
    descriptions.reduce((sum, one) => sum + (one?.repairs ?? 0), 0),
  );
  fields.add('raft_repair_reason', descriptions.find((one) => one?.failure)?.failure?.message ?? '');
  fields.add('raft_stale_disks', raft.node.read()?.staleDisks ?? 0);
  fields.add('raft_regions', regions.length);
  for (const [i, region] of regions.entries()) {
    const shards = `${raft.regionOfShard.indexOf(region.number)}-${raft.regionOfShard.lastIndexOf(region.number)}`;
    const pairs = Object.entries(ofRegions[i]).map((pair) => pair.join('='));
    fields.add(`raft_region${region.number}`, `shards=${shards},${pairs.join()}`);
    const lags = region.followerLags().map((pair) => pair.join('='));
    if (lags.length > 0) fields.add(`raft_lag${region.number}`, lags.join());
  }
  for (const { id, host, port, raftPort } of membersOf(raft)) {
    const state = `voter=${+votesEverywhere(raft, id)},reachable=${+isReachable(raft, id)}`;
    fields.add(`raft_member${id}`, `host=${host},port=${port},raft_port=${raftPort},${state}`);
  }
}

/**
 * Writes INFO replication for a member, because Sentinel clients check the role. The offsets are log indexes of region
 * 0. A leader with an open replication stream reports the stream's offsets instead, so that they can be compared with
 * the offsets of its replicas. A follower has the `master_host` fields whichever role it reports, so that tools can
 * find the leader.
 */
export function memberReplication(source: InfoSource, fields: InfoFields): void {
  const { replication: stream } = source;
  const raft = source.features.raft!;
  const { status } = raft.regions[0];
  const leads = leadsAny(raft, ownId(raft));
  fields.add('role', leads || followerReportsMaster(source.settings) ? 'master' : 'slave');
  if (!leads) {
    const leader = leaderOf(raft);
    fields.add('master_host', leader?.host ?? '?');
    fields.add('master_port', leader?.port ?? 0);
    fields.add('master_link_status', leader === null ? 'down' : 'up');
    fields.add('slave_repl_offset', status[STATUS.applied]);
  }
  const followers = leads ? followersOf(raft).filter(({ id }) => isReachable(raft, id)) : [];
  const lines = [
    ...followers.map(({ host, port }) => `ip=${host},port=${port},state=online`),
    ...stream.replicas.candidates().map((replica) => replicaLine(replica, source.monotonicMs())),
  ];
  fields.add('connected_slaves', lines.length);
  for (const [i, line] of lines.entries()) fields.add(`slave${i}`, line);
  if (stream.isOpen) historyFields(source, stream.stats(), fields);
  else fields.add('master_repl_offset', status[STATUS.committed]);
}
