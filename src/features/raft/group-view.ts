/** This node's view of the group, read from shared memory. Used by INFO, CLUSTER, SENTINEL and command routing. */
import { isVoter, NO_MEMBERS } from './core/members.ts';
import { type Member, NOBODY, type NodeId } from './core/raft-types.ts';
import { type SharedRaftState, type SharedRegionState, STATUS } from './raft-memory.ts';

/** Returns the id of this node, or NOBODY while it joins. */
export function ownId(raft: SharedRaftState): NodeId {
  return raft.node.read()?.id ?? NOBODY;
}

/** Returns the members of region 0, including learners. The list is empty until the region is open. */
export function membersOf(raft: SharedRaftState): readonly Member[] {
  return raft.regions[0].description.read()?.members.nodes ?? [];
}

/** Returns the voter or learner of region 0 with this id, or null. */
function memberOf(raft: SharedRaftState, id: NodeId): Member | null {
  for (const member of membersOf(raft)) if (member.id === id) return member;
  return null;
}

/** Returns the leader of a region, or null if none is known. */
export function leaderOf(raft: SharedRaftState, region = 0): Member | null {
  return memberOf(raft, raft.regions[region].status[STATUS.leader]);
}

/** Returns the regions that currently own shards. */
export function openRegions(raft: SharedRaftState): SharedRegionState[] {
  return raft.regions.slice(0, raft.count).filter(({ number }) => raft.regionOfShard.includes(number));
}

/** Returns true if the node `id` is a voter in every region. Each region promotes its learners independently. */
export function votesEverywhere(raft: SharedRaftState, id: NodeId): boolean {
  return openRegions(raft).every(({ description }) => isVoter(description.read()?.members ?? NO_MEMBERS, id));
}

/** Returns the sum of the terms of all regions, which increases with an election in any region. */
export function termSum(raft: SharedRaftState): number {
  return openRegions(raft).reduce((sum, { status }) => sum + status[STATUS.term], 0);
}

/** Returns true if the node `id` leads at least one region. */
export function leadsAny(raft: SharedRaftState, id: NodeId): boolean {
  for (let region = 0; region < raft.count; region++) {
    if (raft.regions[region].status[STATUS.leader] === id) return id !== NOBODY;
  }
  return false;
}

/** Returns true unless the Raft thread has reported that it has no working link to the node `id`. */
export function isReachable(raft: SharedRaftState, id: NodeId): boolean {
  return raft.node.read()?.unreachable.includes(id) !== true;
}

/** Returns the random id of the current process of the node `id`, or undefined if there is no link to that node. */
export function incarnationOf(raft: SharedRaftState, id: NodeId): string | undefined {
  return raft.node.read()?.incarnations?.[id];
}

/** Returns the number of outages that have ended (node/leader-contact.ts), for `hasOutageSince`. */
export function endedOutages(raft: SharedRaftState): number {
  return Math.floor((raft.node.read()?.outageCounter ?? 0) / 2);
}

/** Returns true if this node has been in an outage at any time since `endedOutages` returned `ended`. */
export function hasOutageSince(raft: SharedRaftState, ended: number): boolean {
  return (raft.node.read()?.outageCounter ?? 0) > 2 * ended;
}

/** Returns the members that lead no region. */
export function followersOf(raft: SharedRaftState): Member[] {
  return membersOf(raft).filter(({ id }) => !leadsAny(raft, id));
}

/** Returns the 40-digit hexadecimal node id used in CLUSTER and SENTINEL replies. */
export function nodeName(raft: SharedRaftState, id: NodeId): string {
  return (id.toString(16).padStart(8, '0') + (raft.node.read()?.groupId ?? '')).padEnd(40, '0').slice(0, 40);
}

/**
 * Returns the staleness of a region's data in ms: all writes committed longer ago have been applied. Returns -1 if the
 * staleness is unknown.
 */
export function dataAgeMs({ status }: SharedRegionState, uptimeMs: number): number {
  const age = uptimeMs - status[STATUS.freshAtMs];
  return Number.isFinite(age) ? Math.max(Math.ceil(age), 0) : -1;
}
