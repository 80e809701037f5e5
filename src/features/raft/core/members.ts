/** Queries on the membership (the cluster configuration of the Raft paper), and its encoding in the log. */
import type { Member, Members, NodeAddress, NodeId } from './raft-types.ts';

export const NO_MEMBERS: Members = { nodes: [] };

/** Returns the voter or learner with this id, or undefined. */
export function memberOf(members: Members, id: NodeId): Member | undefined {
  return members.nodes.find((node) => node.id === id);
}

/** Returns true for a voter, and false for a learner or an unknown node. */
export function isVoter(members: Members, id: NodeId): boolean {
  return memberOf(members, id)?.isVoter === true;
}

/** Compares the host and both ports. Names are not resolved, so a name differs from its IP address. */
export function hasAddress(member: Member | undefined, { host, port, raftPort }: NodeAddress): boolean {
  return member?.host === host && member.port === port && member.raftPort === raftPort;
}

/** Returns the ids of the voters, in the order of the members. */
export function votersOf(members: Members): NodeId[] {
  return members.nodes.filter((node) => node.isVoter).map((node) => node.id);
}

/** Returns true if `agrees` holds for more than half of the voters. Learners do not count. */
export function hasMajority(members: Members, agrees: (id: NodeId) => boolean): boolean {
  const voters = votersOf(members);
  return voters.filter(agrees).length * 2 > voters.length;
}

/** Returns a copy in which `member` is added, or replaces the member with the same id. */
export function withMember(members: Members, member: Member): Members {
  const at = members.nodes.findIndex((node) => node.id === member.id);
  return { ...members, nodes: at < 0 ? [...members.nodes, member] : members.nodes.with(at, member) };
}

/** Returns a copy without the member `id`. */
export function withoutMember(members: Members, id: NodeId): Members {
  return { ...members, nodes: members.nodes.filter((node) => node.id !== id) };
}

/** Returns the bytes of a log entry of the kind `members`: JSON in UTF-8. */
export function encodeMembers(members: Members): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(members));
}

/** Parses the bytes of `encodeMembers`. It throws if they are not JSON, but does not check their shape. */
export function decodeMembers(bytes: Uint8Array): Members {
  return JSON.parse(new TextDecoder().decode(bytes));
}
