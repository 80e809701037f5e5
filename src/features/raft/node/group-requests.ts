/** Handles requests from operators and other nodes: membership changes and leadership transfers. */

import { CallRefusedError, REFUSALS } from '../call-refusals.ts';
import { hasAddress, memberOf } from '../core/members.ts';
import { type Member, NOBODY, type NodeAddress, type NodeId } from '../core/raft-types.ts';
import type { MemberPeer } from '../founding.ts';
import type { RaftRequest } from '../raft-requests.ts';
import type { Region } from '../region.ts';
import type { Done } from '../region-ports.ts';
import { endpointOf, findReplacedMembers } from '../replacement.ts';
import { withoutUsers } from '../users/user-lines.ts';
import { callLeader, type Invitation, type LeaderCall } from './leader-calls.ts';
import { listedPeers, ownAddress } from './own-address.ts';
import type { RaftThread } from './raft-thread.ts';

const POLL_MS = 5;
/** The number of election timeouts that a request waits for a step. */
const TIMEOUT = 10;
/**
 * How long a joining node counts as waiting after its last request. One of its bootstrap rounds takes up to three
 * seconds (peer-search.ts).
 */
const APPLICANT_MS = 5000;

/** Resolves when the task that `begin` starts has ended, and rejects with its error. */
export function finished(begin: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => begin((error) => (error === null ? resolve() : reject(error))));
}

/** Returns a bulk reply, as a byte string, that holds the value as JSON in UTF-8. */
function jsonReply(value: MemberPeer | Invitation): string {
  const json = Buffer.from(JSON.stringify(value)).toString('latin1');
  return `$${json.length}\r\n${json}\r\n`;
}

/** Runs on the Raft thread. Forwards requests that only the leader of region 0 can execute to that leader. */
export class GroupRequests {
  private readonly thread: RaftThread;
  /**
   * Maps the address of each joining node to the time until which it counts as waiting. A joining node retries after
   * each rejection.
   */
  private readonly applicants = new Map<string, number>();
  private isAnnouncing = false;
  private hasAnnounced = false;

  constructor(thread: RaftThread) {
    this.thread = thread;
  }

  /** Region 0, whose leader decides on the membership. */
  private get first(): Region {
    return this.thread.regions.all[0];
  }

  private get leader(): Member | undefined {
    const { members, leader } = this.first.status;
    return memberOf(members, leader);
  }

  /** Executes a request. Returns the RESP reply, or undefined for OK. Rejects with the reason if the request fails. */
  async answer(request: RaftRequest): Promise<string | undefined> {
    if (request.kind === 'join') return this.invite();
    if (request.kind === 'peer') return this.answerPeer();
    if (request.kind === 'compact') await this.compact();
    else if (request.kind === 'forget') await this.forget(request.node);
    else if (request.kind === 'hand-over') await this.askLeader({ kind: 'hand-over' });
    else await this.takeOver();
  }

  private answerPeer(): string {
    const { term, lastIndex, snapshotIndex } = this.first.status;
    const members = withoutUsers(this.first.status.members);
    const { group } = this.thread.data.identity;
    const peers = listedPeers(this.thread.settings).map(endpointOf);
    const isNew = lastIndex === 1 && snapshotIndex === 0;
    const answer: MemberPeer = { kind: 'member', group, members, term, leader: this.leader, peers, isNew };
    return jsonReply(answer);
  }

  private invite(): string {
    const { leader } = this;
    if (leader === undefined) return `-CLUSTERDOWN ${REFUSALS['no-leader']}\r\n`;
    const isAlone = this.first.status.members.nodes.length === 1 && leader.id === this.thread.id;
    const mayLackAddress = isAlone && this.thread.settings.text('cluster-announce-ip') === '';
    return jsonReply({ group: this.thread.data.identity.group, leader, mayLackAddress });
  }

  /** Saves a snapshot of each region, one after the other, because the process writes one snapshot at a time. */
  private async compact(): Promise<void> {
    const errors: Error[] = [];
    for (const region of [...this.thread.regions.all])
      await finished((done) => region.saveSnapshot(done)).catch((error: Error) => errors.push(error));
    if (errors.length > 0) throw errors[0];
  }

  private async forget(node: NodeId): Promise<void> {
    const { regions, id } = this.thread;
    await this.askLeader({ kind: 'remove', node });
    // Do not wait if this node itself was removed: it may receive no further updates from the other regions.
    const isGone = () => node === id || regions.all.every(({ status }) => !memberOf(status.members, node));
    if (!(await this.until(isGone)))
      throw new Error('the node is removed, but some regions have not applied the removal yet');
  }

  /** Makes this node the leader of region 0. The other regions move their leaders automatically. */
  private async takeOver(): Promise<void> {
    const { thread } = this;
    await finished((done) => this.first.takeOver(done));
    if (thread.gathersLeaders()) await this.until(() => thread.regions.all.every(({ status }) => status.serves));
  }

  /** Notifies the leader if this node's address differs from the address in the membership. Call it periodically. */
  announceAddress(): void {
    const { id, addresses, timing } = this.thread;
    const known = memberOf(this.first.status.members, id);
    if (known === undefined || this.isAnnouncing) return;
    const address = addresses.own(known);
    // Announce once after each start even if the address seems unchanged: a lagging local log may show the current
    // address while the leader's log has a different one.
    if (hasAddress(known, address) && (this.hasAnnounced || this.leader === undefined)) return;
    this.isAnnouncing = true;
    this.askLeader({ kind: 'move', node: id, address })
      .then(() => (this.hasAnnounced = true))
      .catch(({ message }: Error) => {
        // The announcement after a start often meets an election. It is repeated, and usually tells nothing new.
        if (!hasAddress(known, address))
          this.thread.warn(`The group does not know the new address of this node yet: ${message}`);
        return this.thread.host.pause(timing.electionMs);
      })
      .finally(() => (this.isAnnouncing = false));
  }

  /**
   * Before shutdown, waits up to one election timeout for the log entries of a leader without a successor to commit.
   */
  async finishEntries(): Promise<void> {
    const { regions } = this.thread;
    regions.wake();
    await this.thread.host.pause(POLL_MS);
    await this.until(
      () => regions.all.every(({ status }) => !status.serves || status.committed === status.lastIndex),
      1,
    );
  }

  /**
   * Executes a call on the leader of region 0. Rejects with the code `no-leader` if the call was not sent, or with the
   * reason why it failed.
   */
  async askLeader(call: LeaderCall): Promise<void> {
    const { network, id } = this.thread;
    const isUsable = (leader?: Member) =>
      leader !== undefined && (leader.id === id || network.links.isLinked(leader.id));
    if (!(await this.until(() => isUsable(this.leader)))) throw new CallRefusedError('no-leader');
    const leader = this.leader!;
    if (leader.id === id) await this.executeCall(call);
    else await callLeader(network.port, network.links.member(leader.id) ?? leader, call);
  }

  /**
   * Executes a call on this node, which must be the leader. `seen` is this node's local address on the caller's
   * connection.
   */
  async executeCall(call: LeaderCall, seen?: string): Promise<void> {
    const { first } = this;
    if (call.kind === 'hand-over') return finished((done) => first.handOver(NOBODY, done));
    if (call.kind === 'set-users') return this.thread.users.compareAndSet(call.users);
    if (call.kind === 'confirm-users') return this.thread.users.confirm(call.revision);
    if (call.kind === 'remove') return finished((done) => first.removeMember(call.node, done));
    if (call.kind === 'replace') return this.add(call.node, call.address, call.peers, seen);
    if (call.kind === 'add') return this.add(call.node, call.address, [], seen);
    if (!memberOf(first.status.members, call.node)) throw new Error('the node is not a member');
    return finished((done) => first.addMember(call.node, call.address, done));
  }

  /**
   * Adds a learner, and removes the members that it replaces. The addition is committed by the old voters first, so no
   * voter is removed without their majority.
   */
  private async add(node: NodeId, address: NodeAddress, peers: readonly string[], seen?: string): Promise<void> {
    const { first, thread } = this;
    const isPresent = (id: NodeId) => id === thread.id || thread.network.links.isLinked(id);
    const others = () => first.status.members.nodes.filter(({ id }) => id !== node);
    const isRepeated = peers.length > 0 && !isPresent(node);
    if (memberOf(first.status.members, node) && !isRepeated) throw new Error(`there is a node ${node} already`);
    // When the second node joins, the founder learns from `seen` at which address other nodes reach it, and updates its
    // own entry.
    if (others().length === 1 && thread.settings.text('raft-peers') === '')
      await finished((done) => first.addMember(thread.id, ownAddress(thread.settings, seen), done));
    const applicants = this.recordApplicant(address);
    const find = () => findReplacedMembers(others(), address, peers, isPresent, applicants);
    // Wait for the replaced member to be recognized as absent: the link to a vanished machine closes only after a
    // timeout.
    if (peers.length > 0 && others().length >= peers.length) await this.until(() => find().length > 0);
    const former = find();
    if (typeof former === 'string') throw new Error(former);
    for (const { id, isVoter } of former) if (!isVoter) await finished((done) => first.removeMember(id, done));
    await finished((done) => first.addMember(node, address, done));
    for (const { id } of former.filter(({ isVoter }) => isVoter)) {
      if (isPresent(id)) throw new Error(`node ${id}, which it was to replace, is back`);
      await finished((done) => first.removeMember(id, done));
      thread.log(`Node ${node} replaces node ${id}`);
    }
  }

  /** Records a join request from `address`, and returns the addresses of all nodes that have recently asked to join. */
  private recordApplicant(address: NodeAddress): string[] {
    const { applicants, thread } = this;
    const nowMs = thread.nowMs();
    for (const [endpoint, untilMs] of applicants) if (untilMs < nowMs) applicants.delete(endpoint);
    applicants.set(endpointOf(address), nowMs + APPLICANT_MS);
    return [...applicants.keys()];
  }

  /** Polls `condition`. Returns false if it does not hold within `elections` election timeouts. */
  async until(condition: () => boolean, elections = TIMEOUT): Promise<boolean> {
    const { nowMs, timing } = this.thread;
    for (const endMs = nowMs() + elections * timing.electionMs; !condition(); await this.thread.host.pause(POLL_MS))
      if (nowMs() > endMs) return false;
    return true;
  }
}
