/**
 * The bootstrap protocol for the first start with `raft-peers`, without I/O: how a node without a group answers its
 * peers, and how it evaluates their answers. The *founder* is the node that creates the group.
 *
 * Invariant 1: only the first peer founds a group, and only after the same peers have reported in two consecutive
 *              rounds that they belong to no group.
 *
 * Invariant 2: all peers are voters from the first log entry on, with ids that they have persisted. So no write depends
 *              on a single disk.
 *
 * Invariant 3: a node that has answered the second round discards any information about a group that it received
 *              before, because that group's disks are gone. All invariants assume that each entry of `raft-peers`
 *              resolves to one server at a time.
 */
import { isVoter } from './core/members.ts';
import type { Member, Members, NodeAddress, NodeId } from './core/raft-types.ts';
import type { GroupConfig } from './store/node-identity.ts';

/** The argument of CLUSTER RAFT-JOIN: PEER in the first round, FOUND in the second, confirming round. */
export type Question = 'PEER' | 'FOUND';

export interface WaitingPeer {
  readonly kind: 'waiting';
  readonly node: NodeId;
  readonly peers: readonly string[];
  /** Null until the node has identified its own entry in `raft-peers`. */
  readonly address: NodeAddress | null;
  readonly hasData: boolean;
}

export interface MemberPeer {
  readonly kind: 'member';
  readonly group: GroupConfig;
  readonly members: Members;
  readonly term: number;
  readonly leader?: Member;
  /** The member's own `raft-peers`. Empty or missing if the member does not use that setting. */
  readonly peers?: readonly string[];
  /**
   * True if the group started without data and the member's log contains only the first log entry, whose content is
   * `members`.
   */
  readonly isNew?: boolean;
}

export type PeerAnswer = WaitingPeer | MemberPeer | { readonly kind: 'silent'; readonly reason: string };

export type FirstStep =
  | { kind: 'wait'; reason: string }
  | { kind: 'refuse-data' }
  | { kind: 'confirm' }
  | { kind: 'found'; members: Members }
  /**
   * The founder has already made this node a voter. The node stores `firstMembers` as its first log entry, so that the
   * group survives the loss of the founder.
   */
  | { kind: 'accept'; group: GroupConfig; firstMembers?: Members }
  | { kind: 'join'; group: GroupConfig; leader: Member; address: NodeAddress };

const wait = (reason: string): FirstStep => ({ kind: 'wait', reason });
const OTHER_GROUP_ANSWER: PeerAnswer = {
  kind: 'silent',
  reason: 'it is a member of another group (its raft-peers shares no entry with this list)',
};

/**
 * The bootstrap state machine of one node. In each round, the caller sends the question returned by `beginRound` to all
 * peers and passes their answers to `decide`.
 */
export class Founding {
  private own: WaitingPeer;
  private readonly addressAt: (entry: number) => NodeAddress;
  private entry = -1;
  private question: Question = 'PEER';
  private isConfirming = false;
  /** The comma-separated ids of the peers that answered the first round. */
  private firstIds = '';
  /** True if the node must not join a group based on the answers of the current round (invariant 3). */
  isRoundVoid = false;

  /**
   * `peers` contains `host:port` of each entry of `raft-peers`. `addressAt` returns this node's address, assuming that
   * the given entry refers to this node.
   */
  constructor(node: NodeId, peers: readonly string[], hasData: boolean, addressAt: (entry: number) => NodeAddress) {
    this.own = { kind: 'waiting', node, peers, address: null, hasData };
    this.addressAt = addressAt;
  }

  answer(question: Question): WaitingPeer {
    if (question === 'FOUND') this.isRoundVoid = true;
    return this.own;
  }

  /**
   * Starts a round, and returns the question to send to all entries of `raft-peers`, including this node's own entry.
   */
  beginRound(): Question {
    this.question = this.isConfirming ? 'FOUND' : 'PEER';
    this.isConfirming = this.isRoundVoid = false;
    return this.question;
  }

  /** Evaluates the answers of a round, given in the order of `raft-peers`, and returns the next step. */
  decide(answers: readonly PeerAnswer[]): FirstStep {
    const found = answers.findIndex((answer) => answer.kind === 'waiting' && answer.node === this.own.node);
    if (found >= 0) {
      this.entry = found;
      this.own = { ...this.own, address: this.addressAt(found) };
    }
    answers = answers.map((answer) => (this.isFromOtherGroup(answer) ? OTHER_GROUP_ANSWER : answer));
    const members = answers.filter((answer) => answer.kind === 'member');
    if (this.own.hasData && (this.entry > 0 || members.length > 0)) return { kind: 'refuse-data' };
    const isComplete = answers.every(({ kind }) => kind !== 'silent');
    return members.length > 0 ? this.enter(members, isComplete) : this.found(answers);
  }

  /**
   * Returns true if the answer comes from a member of an unrelated group. A host name may still resolve to an IP
   * address that has since been reassigned to such a member.
   */
  private isFromOtherGroup(answer: PeerAnswer): boolean {
    const peers = (answer.kind === 'member' && answer.peers) || [];
    return peers.length > 0 && !peers.some((peer) => this.own.peers.includes(peer));
  }

  private enter(answers: readonly MemberPeer[], isComplete: boolean): FirstStep {
    const { group } = answers[0];
    const { node, address } = this.own;
    if (answers.some((answer) => answer.group.id !== group.id)) return wait('the peers belong to different groups');
    if (this.isRoundVoid) return wait('the first peer is founding a group');
    const counting = answers.filter(({ members }) => isVoter(members, node));
    if (counting.length > 0)
      return { kind: 'accept', group, firstMembers: counting.find(({ isNew }) => isNew)?.members };
    if (isComplete && answers.every(({ members }) => members.nodes.length === 0))
      return wait(`no peer has the data of the group ${group.id}. If its founder is lost, empty all directories`);
    if (address === null) return wait('no entry of raft-peers resolves to this server');
    const leader = answers.toSorted((a, b) => b.term - a.term).find((answer) => answer.leader)?.leader;
    if (leader === undefined) return wait(`the group ${group.id} has no leader. A majority of its voters must run`);
    return { kind: 'join', group, leader, address };
  }

  private found(answers: readonly PeerAnswer[]): FirstStep {
    const { peers } = this.own;
    const nodes: Member[] = [];
    const silent = answers.flatMap((answer, i) => (answer.kind === 'silent' ? [`${peers[i]}: ${answer.reason}`] : []));
    if (silent.length > 0)
      return wait(`no peer answers as a member, and creating a new group requires all peers (${silent.join('; ')})`);
    if (this.entry < 0) return wait('no entry of raft-peers resolves to this server');
    for (const [i, peer] of (answers as WaitingPeer[]).entries()) {
      if (peer.peers.join() !== peers.join())
        return wait(`${peers[i]} has a different raft-peers setting: ${peer.peers}`);
      if (nodes.some(({ id }) => id === peer.node))
        return wait(`${peers[i]} resolves to the same server as another entry of raft-peers`);
      if (peer.address === null) return wait(`${peers[i]} has not found itself in raft-peers yet`);
      if (peer.hasData && i > 0) return wait(`${peers[i]} has data, which only the first peer may have`);
      nodes.push({ id: peer.node, ...peer.address, isVoter: true });
    }
    if (nodes[0].id !== this.own.node) return wait(`${peers[0]} has not founded the group`);
    const ids = nodes.map(({ id }) => id).join();
    // Found the group only if both rounds returned the same ids. A peer with a new id may have been a member between
    // the rounds, and may have announced its group to the other peers.
    if (this.question === 'FOUND' && ids === this.firstIds) return { kind: 'found', members: { nodes } };
    this.firstIds = ids;
    this.isConfirming = true;
    return { kind: 'confirm' };
  }
}
