/**
 * The leader's multi-step operations: membership changes, leadership transfer and splits. One task runs at a time. A
 * task is a generator that yields the condition for its next step.
 */

import Denque from 'denque';
import { CallRefusedError } from '../call-refusals.ts';
import type { Leadership } from '../core/leadership.ts';
import { hasMajority, isVoter, memberOf, votersOf, withMember, withoutMember } from '../core/members.ts';
import { type Members, NOBODY, type NodeAddress, type NodeId } from '../core/raft-types.ts';
import { encodeSplit } from '../region-layout.ts';
import type { Done } from '../region-ports.ts';
import type { DataDriver } from './data-driver.ts';
import type { DriverContext } from './driver-context.ts';

type Condition = () => boolean;
/** The steps of a task. The generator returns an error message if the task fails, or undefined on success. */
type Steps = Generator<Condition, string | undefined>;

interface Task {
  readonly leadership: Leadership;
  readonly steps: Steps;
  readonly done: Done;
  condition: Condition;
  waitsSinceMs: number;
}

/** How many election timeouts a step may take. The limit is short while writes are paused, because clients wait. */
const TIMEOUT = 20;
const TIMEOUT_WITH_PAUSE = 2;

/**
 * Queues the tasks of a leader. A task fails if this node loses leadership before the task completes, or if a step
 * times out.
 */
export class LeaderTasks {
  private readonly region: DriverContext;
  private readonly driver: DataDriver;
  private readonly queue = new Denque<Task>();

  constructor(region: DriverContext, driver: DataDriver) {
    this.region = region;
    this.driver = driver;
  }

  get isIdle(): boolean {
    return this.queue.length === 0;
  }

  add(id: NodeId, { host, port, raftPort }: NodeAddress, done: Done): void {
    this.amend((members) => withMember(members, { id, host, port, raftPort, isVoter: isVoter(members, id) }), done);
  }

  setVoter(id: NodeId, isVoter: boolean, done: Done): void {
    const change = (members: Members) => ({
      ...members,
      nodes: members.nodes.map((node) => (node.id === id ? { ...node, isVoter } : node)),
    });
    this.amend(change, done);
  }

  amend(change: (members: Members) => Members, done: Done): void {
    this.enqueue((leadership) => this.changeMembers(leadership, change), done);
  }

  remove(id: NodeId, done: Done): void {
    this.enqueue((leadership) => this.removeMember(leadership, id), done);
  }

  handOver(to: NodeId, done: Done): void {
    this.enqueue((leadership) => this.transfer(leadership, to), done);
  }

  split(done: Done): void {
    this.enqueue((leadership) => this.proposeSplit(leadership), done);
  }

  step(nowMs: number): void {
    while (this.queue.length > 0) {
      const task = this.queue.peekFront()!;
      const outcome = this.advance(task, nowMs);
      if (outcome === 'waits') return;
      this.queue.shift();
      this.driver.wanted = 'serving';
      this.region.publish();
      task.done(outcome);
    }
  }

  private enqueue(begin: (leadership: Leadership) => Steps, done: Done): void {
    const { leadership } = this.region.core;
    if (!leadership) return done(new CallRefusedError('not-leader'));
    const condition = () => this.leads(leadership);
    this.queue.push({ leadership, steps: begin(leadership), done, condition, waitsSinceMs: 0 });
    this.region.wake();
  }

  private advance(task: Task, nowMs: number): Error | null | 'waits' {
    while (task.condition()) {
      const next = task.steps.next();
      if (next.done) return next.value === undefined ? null : new Error(next.value);
      task.condition = next.value;
      task.waitsSinceMs = nowMs;
    }
    if (!this.leads(task.leadership)) return new Error('the leader has changed');
    const timeout = this.driver.wanted === 'serving' ? TIMEOUT : TIMEOUT_WITH_PAUSE;
    const isLate = nowMs - task.waitsSinceMs > timeout * this.region.host.timing.electionMs;
    return isLate ? new Error('the other nodes did not answer in time') : 'waits';
  }

  private leads(leadership: Leadership): boolean {
    return this.region.core.leadership === leadership;
  }

  /**
   * Returns the condition under which a membership change or a split may start. After a split, the membership is frozen
   * until the new region is settled: the new region needs those members, and they learn of it only from this region's
   * log.
   */
  private mayReconfigure(leadership: Leadership): Condition {
    return () => this.leads(leadership) && leadership.mayChangeMembers && this.driver.serves && this.region.isSettled;
  }

  /**
   * Pauses writes, and returns the condition that all earlier writes are committed. The leader can then step down
   * without leaving the outcome of any write unknown.
   */
  private drain(leadership: Leadership): Condition {
    this.driver.wanted = 'paused';
    return () => this.leads(leadership) && this.driver.isDrained;
  }

  private *changeMembers(leadership: Leadership, change: (members: Members) => Members): Steps {
    const { core, host } = this.region;
    yield this.mayReconfigure(leadership);
    const members = change(core.log.members);
    if (JSON.stringify(members) === JSON.stringify(core.log.members)) return;
    const index = leadership.changeMembers(members, host.nowMs());
    yield () => core.log.committed >= index && core.log.termAt(index) === leadership.term;
  }

  private *removeMember(leadership: Leadership, id: NodeId): Steps {
    const { core, host } = this.region;
    yield this.mayReconfigure(leadership);
    if (!memberOf(core.log.members, id)) return 'the node is not a member';
    const rest = withoutMember(core.log.members, id);
    if (votersOf(rest).length === 0) return 'the last voter cannot be removed';
    let dependents: Members[] | null = null;
    yield () => (dependents = this.region.membersOfDependents()) !== null;
    const goesOn = (members: Members): boolean =>
      hasMajority(withoutMember(members, id), (voter) => leadership.isReachable(voter, host.nowMs()));
    if (![rest, ...dependents!].every(goesOn)) return 'too few of the remaining voters are reachable';
    if (id === core.id) yield () => this.leads(leadership) && !this.isNeededForRepair(leadership);
    // The new majority applies at once, so nothing would commit until its lagging voters have caught up.
    yield () => this.leads(leadership) && hasMajority(rest, (voter) => leadership.hasCaughtUp(voter, host.nowMs()));
    if (id === core.id) yield this.drain(leadership);
    yield* this.changeMembers(leadership, () => rest);
    if (id === core.id) yield () => !this.leads(leadership);
  }

  /**
   * Returns true if this leader may have the only intact copy of the data, which a follower needs for its repair.
   * Returns false if the leader's disk is not working, because it could not save a snapshot.
   */
  private isNeededForRepair(leadership: Leadership): boolean {
    const { core, store, host } = this.region;
    const failedIndex = leadership.highestFailedIndex(host.nowMs());
    if (failedIndex === 0 || !core.canStore) return false;
    return failedIndex > (store.snapshot?.head.index ?? 0) || leadership.bestSuccessor(host.nowMs()) === NOBODY;
  }

  private *transfer(leadership: Leadership, wanted: NodeId): Steps {
    const { core, host } = this.region;
    if (wanted === core.id) return;
    const successor = () => (wanted === NOBODY ? leadership.bestSuccessor(host.nowMs()) : wanted);
    if (leadership.follower(wanted)?.failedIndex) return 'that node waits for a snapshot that repairs its data';
    yield () => this.leads(leadership) && !this.isNeededForRepair(leadership);
    if (!leadership.canTakeOver(successor(), host.nowMs())) return 'no reachable voter can take over';
    yield this.drain(leadership);
    yield () => this.leads(leadership) && leadership.transferTo(successor());
    yield () => !this.leads(leadership);
  }

  private *findSplitObstacle(leadership: Leadership): Steps {
    let outcome: Error | null | undefined;
    this.region.checkSplit((error) => {
      outcome = error;
      this.region.wake();
    });
    yield () => this.leads(leadership) && outcome !== undefined;
    return outcome?.message;
  }

  /**
   * Proposes a split. The state machine stops leading first, because once the log entry is sent, the new region can
   * elect a different leader for its shards.
   */
  private *proposeSplit(leadership: Leadership): Steps {
    // The first check spares clients the pause. The second sees the writes that were made meanwhile.
    let obstacle = yield* this.findSplitObstacle(leadership);
    if (obstacle !== undefined) return obstacle;
    yield this.mayReconfigure(leadership);
    yield () => this.leads(leadership) && !this.isNeededForRepair(leadership);
    yield this.drain(leadership);
    obstacle = yield* this.findSplitObstacle(leadership);
    if (obstacle !== undefined) return obstacle;
    this.driver.wanted = 'following';
    yield () => this.leads(leadership) && this.driver.isIdleFollower;
    leadership.propose('split', encodeSplit(this.region.nextChild));
    return undefined;
  }
}
