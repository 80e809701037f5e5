/**
 * The first start with `raft-peers`, without sockets or files: what a node without a group answers, and what it does
 * with the answers of all peers.
 *
 * Invariant 1: only the first peer founds, and only after the same peers have said in two rounds that they have no
 *              group.
 * Invariant 2: all peers are voters from the first log entry on, under ids that they have stored. So no write rests on
 *              one disk.
 * Invariant 3: a node that has answered the second round drops what it had heard of a group until then. That group's
 *              disks are gone. All of this assumes that an entry of the list leads to one server at a time.
 */
import { isVoter } from './core/members.ts';
import type { Member, Members, NodeAddress, NodeId } from './core/raft-types.ts';
import type { GroupFacts } from './store/node-identity.ts';

/** The argument of CLUSTER RAFT-JOIN. FOUND is the second round. */
export type Question = 'PEER' | 'FOUND';

export interface WaitingPeer {
  readonly kind: 'waiting';
  readonly node: NodeId;
  readonly peers: readonly string[];
  /** It is null until the node has found itself in the list. */
  readonly address: NodeAddress | null;
  readonly hasData: boolean;
}

export interface MemberPeer {
  readonly kind: 'member';
  readonly group: GroupFacts;
  readonly members: Members;
  readonly term: number;
  readonly leader?: Member;
  /** The member's own `raft-peers`. It is empty or missing without that setting. */
  readonly peers?: readonly string[];
  /** True if the group began without data, and the member's log has only the first log entry, which is `members`. */
  readonly isNew?: boolean;
}

export type PeerAnswer = WaitingPeer | MemberPeer | { readonly kind: 'silent'; readonly reason: string };

export type FirstStep =
  | { kind: 'wait'; reason: string }
  | { kind: 'refuse-data' }
  | { kind: 'confirm' }
  | { kind: 'found'; members: Members }
  /**
   * The founder has made this node a voter already. The node stores `firstMembers` as its first log entry, so the group
   * outlives the founder.
   */
  | { kind: 'accept'; group: GroupFacts; firstMembers?: Members }
  | { kind: 'join'; group: GroupFacts; leader: Member; address: NodeAddress };

const wait = (reason: string): FirstStep => ({ kind: 'wait', reason });
const STRANGER: PeerAnswer = { kind: 'silent', reason: 'it is a member whose raft-peers has no entry of this list' };

/**
 * Is driven in rounds: the caller puts the question of `beginRound` to all peers, and passes the answers to `decide`.
 */
export class Founding {
  private own: WaitingPeer;
  private readonly addressAt: (entry: number) => NodeAddress;
  private entry = -1;
  private question: Question = 'PEER';
  private isConfirming = false;
  /** The ids that have answered the first round. */
  private firstIds = '';
  /** True if the answers of the present round must not lead into a group (invariant 3). */
  isRoundVoid = false;

  /**
   * `peers` has `host:port` of each entry. `addressAt` returns the address of this node, given that it is that entry.
   */
  constructor(node: NodeId, peers: readonly string[], hasData: boolean, addressAt: (entry: number) => NodeAddress) {
    this.own = { kind: 'waiting', node, peers, address: null, hasData };
    this.addressAt = addressAt;
  }

  answer(question: Question): WaitingPeer {
    if (question === 'FOUND') this.isRoundVoid = true;
    return this.own;
  }

  /** Returns the question for all entries of the list, including this node's own. */
  beginRound(): Question {
    this.question = this.isConfirming ? 'FOUND' : 'PEER';
    this.isConfirming = this.isRoundVoid = false;
    return this.question;
  }

  /** Takes the answers of a round, in the order of the list. */
  decide(answers: readonly PeerAnswer[]): FirstStep {
    const found = answers.findIndex((answer) => answer.kind === 'waiting' && answer.node === this.own.node);
    if (found >= 0) {
      this.entry = found;
      this.own = { ...this.own, address: this.addressAt(found) };
    }
    answers = answers.map((answer) => (this.isStranger(answer) ? STRANGER : answer));
    const members = answers.filter((answer) => answer.kind === 'member');
    if (this.own.hasData && (this.entry > 0 || members.length > 0)) return { kind: 'refuse-data' };
    const isComplete = answers.every(({ kind }) => kind !== 'silent');
    return members.length > 0 ? this.enter(members, isComplete) : this.found(answers);
  }

  /** A name may still lead to an IP address that a member of another group has got since. */
  private isStranger(answer: PeerAnswer): boolean {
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
    if (address === null) return wait('no entry of raft-peers leads to this server');
    const leader = answers.toSorted((a, b) => b.term - a.term).find((answer) => answer.leader)?.leader;
    if (leader === undefined) return wait(`the group ${group.id} has no leader. A majority of its voters must run`);
    return { kind: 'join', group, leader, address };
  }

  private found(answers: readonly PeerAnswer[]): FirstStep {
    const { peers } = this.own;
    const nodes: Member[] = [];
    const silent = answers.flatMap((answer, i) => (answer.kind === 'silent' ? [`${peers[i]}: ${answer.reason}`] : []));
    if (silent.length > 0)
      return wait(`no peer answers as a member, and a new group needs all peers (${silent.join('; ')})`);
    if (this.entry < 0) return wait('no entry of raft-peers leads to this server');
    for (const [i, peer] of (answers as WaitingPeer[]).entries()) {
      if (peer.peers.join() !== peers.join()) return wait(`${peers[i]} has other raft-peers: ${peer.peers}`);
      if (nodes.some(({ id }) => id === peer.node)) return wait(`${peers[i]} leads to the server of another entry`);
      if (peer.address === null) return wait(`${peers[i]} has not found itself in raft-peers yet`);
      if (peer.hasData && i > 0) return wait(`${peers[i]} has data, which only the first peer may have`);
      nodes.push({ id: peer.node, ...peer.address, isVoter: true });
    }
    if (nodes[0].id !== this.own.node) return wait(`${peers[0]} has not founded the group`);
    const ids = nodes.map(({ id }) => id).join();
    // A peer with a new id may have been a member between the rounds, and have told the others of its group.
    if (this.question === 'FOUND' && ids === this.firstIds) return { kind: 'found', members: { nodes } };
    this.firstIds = ids;
    this.isConfirming = true;
    return { kind: 'confirm' };
  }
}
