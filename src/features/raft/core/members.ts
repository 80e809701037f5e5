/** Questions about the members of a group, and their form in the log. */
import type { Member, Members, NodeId } from './raft-types.ts';

export const NO_MEMBERS: Members = { nodes: [] };

export function memberOf(members: Members, id: NodeId): Member | undefined {
  return members.nodes.find((node) => node.id === id);
}

export function isVoter(members: Members, id: NodeId): boolean {
  return memberOf(members, id)?.isVoter === true;
}

export function votersOf(members: Members): NodeId[] {
  return members.nodes.filter((node) => node.isVoter).map((node) => node.id);
}

export function hasMajority(members: Members, agrees: (id: NodeId) => boolean): boolean {
  const voters = votersOf(members);
  return voters.filter(agrees).length * 2 > voters.length;
}

/** Adds a member, or replaces the one with its id. */
export function withMember(members: Members, member: Member): Members {
  const at = members.nodes.findIndex((node) => node.id === member.id);
  return { nodes: at < 0 ? [...members.nodes, member] : members.nodes.with(at, member) };
}

export function withoutMember(members: Members, id: NodeId): Members {
  return { nodes: members.nodes.filter((node) => node.id !== id) };
}

export function encodeMembers(members: Members): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(members));
}

export function decodeMembers(bytes: Uint8Array): Members {
  return JSON.parse(new TextDecoder().decode(bytes));
}
