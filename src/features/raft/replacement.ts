/**
 * Decides which members a new node replaces. A wrong choice loses a member but no writes, because each removal is
 * committed through the log.
 */
import type { Member, NodeAddress, NodeId } from './core/raft-types.ts';

export const endpointOf = ({ host, port }: Pick<NodeAddress, 'host' | 'port'>): string => `${host}:${port}`;

/**
 * Returns true if the member that had this address could return under another entry of `raft-peers`. A host name stays
 * with its member, but an IP address may be reassigned to another member.
 */
function mayReturnElsewhere({ host }: NodeAddress, peers: readonly string[], taken: readonly string[]): boolean {
  const isName = !/^[\d.]+$|:/.test(host);
  return !isName && peers.some((peer) => peer.slice(0, peer.lastIndexOf(':')) !== host && !taken.includes(peer));
}

/**
 * Returns the members that a new node at `address` replaces, or a message that explains why this cannot be decided yet.
 * These are the members that had the same address. If there is none, and the group is already as large as the list
 * `peers`, it is the absent member that matches no free entry of the list. An address outside the list does not
 * identify a voter: an orchestrator may have reassigned it from a member that is only temporarily down. `applicants`
 * contains the list entries at which other new nodes are waiting to join.
 */
export function findReplacedMembers(
  others: readonly Member[],
  address: NodeAddress,
  peers: readonly string[],
  isPresent: (id: NodeId) => boolean,
  applicants: readonly string[] = [],
): Member[] | string {
  const own = endpointOf(address);
  const atAddress = others.filter((member) => endpointOf(member) === own);
  if (atAddress.some(({ id }) => isPresent(id))) return `a member with the address ${own} still answers`;
  const same = peers.length === 0 || peers.includes(own) ? atAddress : atAddress.filter(({ isVoter }) => !isVoter);
  const rest = others.filter((member) => !same.includes(member));
  const taken = rest.filter(({ id }) => isPresent(id)).map(endpointOf);
  const voter = same.find(({ isVoter }) => isVoter);
  const absent = rest.filter(({ id, isVoter }) => isVoter && !isPresent(id)).map(({ id }) => id);
  if (voter && absent.length > 0 && mayReturnElsewhere(address, peers, [...taken, ...applicants]))
    return `node ${voter.id} may return with the IP address of one of the absent nodes ${absent}. Start them, or use CLUSTER FORGET`;
  if (peers.length === 0 || rest.length < peers.length || voter) return same;
  const hasPlace = (member: Member) => peers.includes(endpointOf(member)) && !taken.includes(endpointOf(member));
  const surplus = rest.filter((member) => !isPresent(member.id) && !hasPlace(member));
  if (surplus.length <= 1) return [...same, ...surplus];
  return `this node could replace any of the nodes ${surplus.map(({ id }) => id)}. Start them, or use CLUSTER FORGET`;
}
