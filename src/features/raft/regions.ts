/** All regions of a node. Region 0 sets the members and which nodes lead; the others follow it. */
import { memberOf, votersOf } from './core/members.ts';
import { type Member, NOBODY } from './core/raft-types.ts';
import { Region, type RegionFamily } from './region.ts';
import { shardsOfRegion } from './region-layout.ts';
import type { RegionHost } from './region-ports.ts';

/** A split or a hand-over pauses writes, so one that fails is repeated only after this many election timeouts. */
const RETRY_ELECTIONS = 4;

/**
 * Opens and ticks the regions of a node. It starts splits, copies the members of region 0 to the others, and
 * distributes the leaders.
 */
export class Regions implements RegionFamily {
  /** The regions in the order of their numbers. On a node that lags, some may be missing. */
  all: readonly Region[] = [];
  private readonly host: RegionHost;
  private readonly byNumber: (Region | undefined)[] = [];
  /** The regions that make no new attempt in the given term before the given time. */
  private readonly delays = new Map<Region, { term: number; untilMs: number }>();
  /** The time since which each region that does not exist yet has been wanted, by its number. */
  private readonly wantedSinceMs: number[] = [];
  /** True after `retire`. A shutdown that fails resets it. */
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

  /** Hands over the regions that this node leads before a shutdown, as far as others can take them. */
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
      if (region.wantsSplit && region.isReadyForTask) region.split(this.delayOnFailure(region, 'split'));
      else if (followsFirst && region.isReadyForTask) this.copyMembers(region);
    } else if (region.core.leader !== NOBODY && region.isFresh(nowMs)) {
      if (!this.isSplitOverdue(region, nowMs) && !(followsFirst && this.shouldLead(region))) return;
      region.core.askForTransfer();
      this.delay(region);
    }
  }

  /**
   * Returns true if the leader seems to want fewer regions than this node does. Then this node takes over, and splits.
   */
  private isSplitOverdue(region: Region, nowMs: number): boolean {
    if (!region.wantsSplit) return false;
    const sinceMs = (this.wantedSinceMs[region.nextChild] ??= nowMs);
    return nowMs - sinceMs > RETRY_ELECTIONS * this.host.timing.electionMs;
  }

  private shouldLead(region: Region): boolean {
    const { id } = this.host;
    const { leader, members } = this.all[0].status;
    if (leader === NOBODY || !memberOf(members, id)) return false;
    // A removed node no longer hears of region 0, so it cannot follow it.
    if (!memberOf(members, region.core.leader)) return true;
    if (this.host.gathersLeaders()) return leader === id;
    const voters = votersOf(members);
    return voters[(voters.indexOf(leader) + region.number) % voters.length] === id;
  }

  /** Makes one step towards the committed members of region 0. Each region promotes its learners itself. */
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

function hasAddress(member: Member | undefined, { host, port, raftPort }: Member): boolean {
  return member?.host === host && member.port === port && member.raftPort === raftPort;
}
