/**
 * All regions of a node. Region 0 determines the membership and the placement of leaders; the other regions follow it.
 */
import { hasAddress, memberOf, votersOf } from './core/members.ts';
import { NOBODY } from './core/raft-types.ts';
import { Region, type RegionFamily } from './region.ts';
import { shardsOfRegion } from './region-layout.ts';
import type { RegionHost } from './region-ports.ts';

/**
 * A split or a leadership transfer pauses writes, so a failed attempt is retried only after this many election
 * timeouts.
 */
const RETRY_ELECTIONS = 4;

/**
 * Opens and ticks the regions of a node. Starts splits, copies the membership of region 0 to the other regions, and
 * distributes the leaders.
 */
export class Regions implements RegionFamily {
  /** The regions in the order of their numbers. On a node that lags, some may be missing. */
  all: readonly Region[] = [];
  private readonly host: RegionHost;
  private readonly byNumber: (Region | undefined)[] = [];
  /** Retry backoff per region: no new attempt is made in `term` before `untilMs`. */
  private readonly delays = new Map<Region, { term: number; untilMs: number }>();
  /** Indexed by region number: the time since which this node has wanted a region that does not exist yet. */
  private readonly wantedSinceMs: number[] = [];
  /** True after `retire`. Reset if the shutdown fails. */
  isRetiring = false;

  constructor(host: RegionHost) {
    this.host = host;
  }

  /** Opens the regions. `numbers` lists those that have a directory, and is [0] on a new node. */
  start(numbers: readonly number[]): void {
    for (const number of numbers.toSorted((a, b) => a - b))
      this.add(new Region(this.host, this, number, shardsOfRegion(number, numbers, this.host.shardCount), 0));
  }

  get(number: number): Region | undefined {
    return this.byNumber[number];
  }

  add(region: Region): void {
    this.byNumber[region.number] = region;
    this.all = this.byNumber.filter((one) => one !== undefined);
    region.tick();
  }

  /** Advances the timers of all regions. It must be called several times per heartbeat. */
  tick(): void {
    const nowMs = this.host.nowMs();
    for (const region of this.all) {
      region.tick();
      const delay = this.delays.get(region);
      const isDelayed = delay?.term === region.core.term && nowMs < delay.untilMs;
      if (!this.isRetiring && !isDelayed) this.arrange(region, nowMs);
    }
  }

  /** Schedules a turn of each region, because there are new writes, or reads that wait. */
  wake(): void {
    for (const region of this.all) region.wake();
  }

  /**
   * Before a shutdown, transfers the leadership of all regions that this node leads, where another voter can take over.
   */
  retire(done: () => void): void {
    this.isRetiring = true;
    let open = this.all.length;
    for (const region of this.all) {
      region.handOver(NOBODY, () => {
        if (--open === 0) done();
      });
    }
  }

  stop(): void {
    for (const region of this.all) region.stop();
  }

  private arrange(region: Region, nowMs: number): void {
    const followsFirst = region.number > 0 && this.all[0].isFresh(nowMs);
    if (region.core.role === 'leader') {
      if (region.wantsSplit && region.isReadyForTask) this.split(region, followsFirst);
      else if (followsFirst && region.isReadyForTask) this.copyMembers(region);
    } else if (region.core.leader !== NOBODY && region.isFresh(nowMs)) {
      const isOverdue = this.isSplitOverdue(region, nowMs);
      if (followsFirst && this.shouldLead(region)) region.core.askForTransfer();
      else if (isOverdue) region.checkSplit((error) => this.takeOverSplit(region, error));
      else return;
      this.delay(region);
    }
  }

  /**
   * Returns true if a wanted split has not happened in time, so the leader seems to be configured for fewer regions.
   * This node then requests leadership and performs the split itself.
   */
  private isSplitOverdue(region: Region, nowMs: number): boolean {
    if (!region.wantsSplit) return false;
    const sinceMs = (this.wantedSinceMs[region.nextChild] ??= nowMs);
    return nowMs - sinceMs > RETRY_ELECTIONS * this.host.timing.electionMs;
  }

  /** A split can be refused for a long time, during which the region must still follow the membership of region 0. */
  private split(region: Region, followsFirst: boolean): void {
    region.split((error) => {
      this.delayOnFailure(region, 'split')(error);
      if (error !== null && followsFirst && region.isReadyForTask) this.copyMembers(region);
    });
  }

  /** A split that the data does not allow is no reason to change the leader. */
  private takeOverSplit(region: Region, obstacle: Error | null): void {
    if (obstacle !== null) region.reportFailure('split')(obstacle);
    else if (!this.isRetiring && region.core.role !== 'leader' && region.core.leader !== NOBODY)
      region.core.askForTransfer();
  }

  private shouldLead(region: Region): boolean {
    const { id } = this.host;
    const { leader, members } = this.all[0].status;
    if (leader === NOBODY || !memberOf(members, id)) return false;
    // Take over from a leader that was removed from region 0: it no longer receives that region's log, so it cannot
    // copy the membership.
    if (!memberOf(members, region.core.leader)) return true;
    if (this.host.gathersLeaders()) return leader === id;
    const voters = votersOf(members);
    return voters[(voters.indexOf(leader) + region.number) % voters.length] === id;
  }

  /**
   * Makes one membership change towards the committed membership of region 0. Each region promotes its own learners.
   */
  private copyMembers(region: Region): void {
    const { log } = this.all[0].core;
    if (log.membersIndex > log.committed) return;
    const present = region.core.log.members;
    const missing = log.members.nodes.find((node) => !hasAddress(memberOf(present, node.id), node));
    const surplus = present.nodes.find((node) => !memberOf(log.members, node.id));
    if (missing) region.addMember(missing.id, missing, this.delayOnFailure(region, `add node ${missing.id}`));
    else if (surplus) region.removeMember(surplus.id, this.delayOnFailure(region, `remove node ${surplus.id}`));
  }

  private delayOnFailure(region: Region, action: string): (error: Error | null) => void {
    return (error) => {
      region.reportFailure(action)(error);
      if (error) this.delay(region);
    };
  }

  private delay(region: Region): void {
    const untilMs = this.host.nowMs() + RETRY_ELECTIONS * this.host.timing.electionMs;
    this.delays.set(region, { term: region.core.term, untilMs });
  }
}
