/**
 * The driver of one region: connects the Raft core to storage, peers and the state machine. Events only update the
 * core; a subsequent *turn* (one pass of the driver, like handling a Ready in etcd) performs all resulting work.
 */

import Denque from 'denque';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
import type { Leadership } from './core/leadership.ts';
import { isVoter, memberOf } from './core/members.ts';
import { RaftCore } from './core/raft-core.ts';
import {
  type Members,
  type Message,
  NOBODY,
  type NodeAddress,
  type NodeId,
  type SnapshotOffer,
} from './core/raft-types.ts';
import { DataDriver } from './driver/data-driver.ts';
import { DiskWatch } from './driver/disk-watch.ts';
import type { DriverContext } from './driver/driver-context.ts';
import { LeaderTasks } from './driver/leader-tasks.ts';
import { LogWriter } from './driver/log-writer.ts';
import { ReadConfirmations } from './driver/read-confirmations.ts';
import { RegionSnapshots } from './driver/region-snapshots.ts';
import { restoreLog } from './driver/restore-log.ts';
import { StaleMembers } from './driver/stale-members.ts';
import { StatusPublisher } from './driver/status-publisher.ts';
import { firstShardOf, nextChildOf, parentOfRegion } from './region-layout.ts';
import type { Done, Peers, RegionData, RegionHost, RegionStatus, RegionStore } from './region-ports.ts';

/**
 * Up to this many batches of persisted log entries are cached in memory for lagging followers and a lagging state
 * machine.
 */
const CACHED_BATCHES = 4;
const TAKE_OVER_ELECTIONS = 10;

/** All regions of the node. */
export interface RegionFamily {
  readonly all: readonly Region[];
  add(region: Region): void;
}

/**
 * Drives one Raft group. Events schedule a turn, which persists, sends and applies whatever is pending. Errors in a
 * turn are passed to `host.fatal`.
 */
export class Region implements DriverContext {
  readonly number: number;
  readonly host: RegionHost;
  readonly store: RegionStore;
  readonly peers: Peers;
  readonly data: RegionData;
  readonly core: RaftCore;
  readonly batchBytes: number;
  readonly disks: DiskWatch;
  readonly stale = new StaleMembers(this);
  shards: ShardRange;
  nextChild: number;
  private readonly family: RegionFamily;
  private readonly writer: LogWriter;
  private readonly driver: DataDriver;
  private readonly reads: ReadConfirmations;
  private readonly snapshots: RegionSnapshots;
  private readonly tasks: LeaderTasks;
  private readonly publisher: StatusPublisher;
  private readonly takeOvers = new Denque<{ untilMs: number; done: Done }>();
  private askAtMs = -Infinity;
  private isTurnDue = false;
  private isStopped = false;

  /**
   * `forkIndex` is the index of the split log entry up to which the region's data is already in memory, or 0 if the
   * data must be loaded.
   */
  constructor(host: RegionHost, family: RegionFamily, number: number, shards: ShardRange, forkIndex: number) {
    this.host = host;
    this.family = family;
    this.number = number;
    this.shards = shards;
    this.nextChild = nextChildOf(number, shards, host.shardCount);
    this.batchBytes = host.limits.batchBytes ?? FEATURE_THRESHOLDS.raftBatchBytes;
    ({ store: this.store, peers: this.peers, data: this.data } = host.open(number, shards));
    this.writer = new LogWriter(this);
    this.disks = new DiskWatch(this, this.writer);
    const log = restoreLog(this.store, (entry) => this.writer.count(entry));
    log.commit(forkIndex);
    const options = { id: host.id, timing: host.timing, messageBytes: this.batchBytes, random: () => host.random() };
    this.core = new RaftCore(options, this.store.vote, log, host.nowMs());
    this.driver = new DataDriver(this, this.writer, forkIndex);
    this.reads = new ReadConfirmations(this);
    this.snapshots = new RegionSnapshots(this, this.writer, this.driver);
    this.tasks = new LeaderTasks(this, this.driver);
    this.publisher = new StatusPublisher(this, this.driver, this.reads);
  }

  get status(): Readonly<RegionStatus> {
    return this.publisher.status;
  }

  /** True if this node leads the region and could start a membership change or a split immediately. */
  get isReadyForTask(): boolean {
    return this.driver.serves && this.tasks.isIdle && this.isSettled;
  }

  /**
   * False until this region and its child regions have each committed a log entry after their split. Until then, a
   * majority may store a new region's data only in the parent's files, so no snapshot may replace those files.
   */
  get isSettled(): boolean {
    if (this.driver.applied <= this.birthIndex) return false;
    const children = this.family.all.filter(({ number }) => number > 0 && parentOfRegion(number) === this.number);
    return children.every((child) => child.core.log.committed > child.birthIndex);
  }

  get isNodeSaving(): boolean {
    return this.family.all.some((region) => region.driver.isSaving);
  }

  get wantsSplit(): boolean {
    return this.nextChild < this.host.wantedRegions();
  }

  /**
   * The index up to which the log is inherited from the parent region, or Infinity while this node lacks part of the
   * inherited log.
   */
  private get birthIndex(): number {
    const hasOwnSnapshot = this.store.snapshot?.head.shards.first === this.shards.first;
    return this.number === 0 || hasOwnSnapshot ? 0 : this.writer.splitIndex;
  }

  membersOfDependents(): Members[] | null {
    if (this.number > 0) return [];
    const others = this.family.all.slice(1);
    const hasFollowed = (other: Region): boolean => {
      const { members, membersIndex, committed } = other.core.log;
      const hasNoSurplus = members.nodes.every(({ id }) => memberOf(this.core.log.members, id));
      return hasNoSurplus && membersIndex <= committed && other.isFresh(this.host.nowMs());
    };
    return others.every(hasFollowed) ? others.map((other) => other.core.log.members) : null;
  }

  receive(message: Message): void {
    try {
      this.stale.observe(message);
      if (message.kind !== 'stored') this.core.receive(message, this.host.nowMs());
    } catch (error) {
      this.fail(error as Error);
    }
    this.wake();
  }

  /** Handles a received snapshot, and takes ownership of the file at `path`. */
  receiveSnapshot(offer: SnapshotOffer, path: string): void {
    this.snapshots.receive(offer, path);
    this.wake();
  }

  tick(): void {
    const nowMs = this.host.nowMs();
    // Do not campaign with an incomplete inherited log: its old memberships were never a valid quorum of this region.
    this.core.mayCampaign = this.birthIndex !== Infinity;
    this.core.isLoading = this.driver.needsLoad;
    this.core.tick(nowMs);
    this.disks.tick(nowMs);
    this.driver.repair.step(nowMs);
    this.stale.step(nowMs);
    const { leadership } = this.core;
    if (leadership && this.tasks.isIdle) this.findTask(leadership, nowMs);
    // Pending tasks wait until the leader serves, which a broken disk can prevent: a split needs to write to the disk.
    else if (leadership && !this.driver.serves && this.disks.requiresTransfer(leadership, nowMs))
      this.core.stepDown(nowMs);
    if (this.takeOvers.length > 0) this.pursueTakeOver(nowMs);
    this.wake();
  }

  /**
   * Adds a learner, which is promoted to voter once it has caught up, or changes the address of a member. This node
   * must be the leader.
   */
  addMember(id: NodeId, address: NodeAddress, done: Done): void {
    this.tasks.add(id, address, done);
  }

  /**
   * Changes the users that are stored with the membership. `change` receives the committed membership and must not
   * alter its nodes. This node must be the leader.
   */
  amendMembers(change: (members: Members) => Members, done: Done): void {
    this.tasks.amend(change, done);
  }

  removeMember(id: NodeId, done: Done): void {
    this.tasks.remove(id, done);
  }

  /** Transfers leadership to `to`, or with NOBODY to the most up-to-date voter. This node must be the leader. */
  handOver(to: NodeId, done: Done): void {
    this.tasks.handOver(to, done);
  }

  checkSplit(done: Done): void {
    if (this.data.checkSplit === undefined) done(null);
    else this.data.checkSplit(firstShardOf(this.nextChild, this.host.shardCount), done);
  }

  split(done: Done): void {
    if (this.nextChild === Infinity) done(new Error('the region has too few shards'));
    else this.tasks.split(done);
  }

  /** Asks the leader to transfer leadership to this node, and calls `done` once this node serves commands as leader. */
  takeOver(done: Done): void {
    if (!isVoter(this.core.log.members, this.host.id)) return done(new Error('this node is not a voter'));
    if (this.core.failedIndex > 0) return done(new Error('this node waits for a snapshot that repairs its data'));
    const nowMs = this.host.nowMs();
    this.takeOvers.push({ untilMs: nowMs + TAKE_OVER_ELECTIONS * this.host.timing.electionMs, done });
    this.askAtMs = nowMs;
  }

  saveSnapshot(done: Done): void {
    this.snapshots.request(done);
    this.wake();
  }

  wake(): void {
    if (this.isTurnDue) return;
    this.isTurnDue = true;
    this.host.defer(this.runTurn);
  }

  /** Stops the region: from now on it writes and sends nothing. */
  stop(): void {
    this.isStopped = true;
  }

  publish(): void {
    this.publisher.publish();
  }

  report(text: string): void {
    this.host.log(`Raft region ${this.number}: ${text}`);
  }

  warn(text: string): void {
    this.host.warn(`Raft region ${this.number}: ${text}`);
  }

  fail(error: Error): void {
    this.stop();
    this.host.fatal(error);
  }

  splitOff(forkIndex: number): void {
    const { host, nextChild: number } = this;
    const given = { first: firstShardOf(number, host.shardCount), end: this.shards.end };
    // Create the child first, so that this region keeps its shards if the child's directory cannot be created.
    const child = new Region(host, this.family, number, given, forkIndex);
    this.shards = { first: this.shards.first, end: given.first };
    this.nextChild = nextChildOf(this.number, this.shards, host.shardCount);
    this.data.narrow(this.shards);
    child.core.beginNewGroup(this.core.role === 'leader', host.nowMs());
    this.report(`split off shards ${given.first} to ${given.end - 1} as region ${number}`);
    this.family.add(child);
  }

  private readonly runTurn = (): void => {
    this.isTurnDue = false;
    try {
      if (!this.isStopped) this.turn(this.host.nowMs());
    } catch (error) {
      this.fail(error as Error);
    }
  };

  /**
   * Performs all pending work. A leader sends log entries before it syncs them, so that all disks write in parallel
   * (dissertation, section 10.2.1). A follower syncs first, so that with a fast disk it sends only one response.
   */
  private turn(nowMs: number): void {
    const { core, driver } = this;
    driver.releaseReplies();
    if (driver.serves) this.serve(core.leadership!);
    this.tasks.step(nowMs);
    this.data.observeLog?.(core.log);
    this.snapshots.step(nowMs);
    if (core.leadership) this.transmit(nowMs);
    // Step the state machine before the log writer, because a split needs the store to be idle between two writes.
    driver.step();
    const { committed } = core.log;
    this.writer.step();
    driver.releaseReplies();
    const hasConfirmed = driver.serves && this.reads.collect(core.leadership!);
    if (hasConfirmed || core.log.committed > committed) this.wake();
    this.transmit(nowMs);
    this.data.observeLog?.(core.log);
    this.releaseEntries();
  }

  private serve(leadership: Leadership): void {
    this.reads.collect(leadership);
    this.reads.askMajority(leadership);
    if (!this.driver.mayCut) return;
    const nextIndex = this.core.log.lastIndex + 1;
    this.driver.cut();
    this.reads.askForEntry(leadership, nextIndex);
  }

  /**
   * Sends the core's outbox. First publishes the status and persists the vote, so that the workers see the end of a
   * lease, and the vote is on disk, before another node can act on either.
   */
  private transmit(nowMs: number): void {
    const { outbox } = this.core;
    this.core.flush(nowMs);
    this.publish();
    if (outbox.length === 0) return;
    const messages = outbox.splice(0);
    if (this.writer.saveVote()) for (const message of messages) this.peers.send(message);
  }

  private releaseEntries(): void {
    const { log, leadership } = this.core;
    let used = this.driver.applied;
    if (leadership) for (const follower of leadership.followers) used = Math.min(used, follower.next - 1);
    log.release(used, CACHED_BATCHES * this.batchBytes);
  }

  private findTask(leadership: Leadership, nowMs: number): void {
    const { transferRequester: applicant } = leadership;
    const learner = leadership.caughtUpLearner(nowMs);
    const stale = this.stale.next(leadership, nowMs);
    leadership.transferRequester = NOBODY;
    if (this.disks.requiresTransfer(leadership, nowMs)) {
      this.handOver(NOBODY, () => {
        if (this.core.leadership === leadership) this.core.stepDown(this.host.nowMs());
      });
    } else if (this.disks.takeHandOver(leadership, nowMs))
      this.handOver(NOBODY, this.reportFailure('transfer leadership to a node with free disk space'));
    else if (stale !== NOBODY && this.isReadyForTask)
      this.tasks.setVoter(stale, false, this.reportFailure(`demote node ${stale} to learner`));
    else if (applicant !== NOBODY && !this.wantsSplit && this.disks.mayLead(leadership, applicant))
      this.handOver(applicant, this.reportFailure(`transfer leadership to node ${applicant}`));
    else if (learner !== NOBODY && this.isReadyForTask)
      this.tasks.setVoter(learner, true, this.reportFailure(`promote node ${learner} to voter`));
  }

  /** Returns a callback that logs the failure of a task that nobody waits for. */
  reportFailure(action: string): Done {
    return (error) => {
      if (error) this.report(`could not ${action}: ${error.message}`);
    };
  }

  /** Returns true if the data is nearly up to date: at most one election timeout plus three heartbeats stale. */
  isFresh(nowMs: number): boolean {
    const { electionMs, heartbeatMs } = this.host.timing;
    return nowMs - this.status.freshAtMs < electionMs + 3 * heartbeatMs;
  }

  /**
   * Advances the pending `takeOver` requests. Asks the leader for a transfer only while the local data is fresh,
   * because clients wait while a new leader catches up.
   */
  private pursueTakeOver(nowMs: number): void {
    if (this.status.serves) for (let left = this.takeOvers.length; left > 0; left--) this.takeOvers.shift()!.done(null);
    else if (nowMs > this.takeOvers.peekFront()!.untilMs)
      this.takeOvers.shift()!.done(new Error('the leader did not transfer leadership in time'));
    else if (nowMs >= this.askAtMs && this.isFresh(nowMs)) {
      this.askAtMs = nowMs + 3 * this.host.timing.electionMs;
      this.core.askForTransfer();
    }
  }
}
