/** Publishes the status of a region to the state machine, the peer transport and the server log. */
import { NO_MEMBERS } from '../core/members.ts';
import { NOBODY } from '../core/raft-types.ts';
import type { RegionStatus } from '../region-ports.ts';
import type { DataDriver } from './data-driver.ts';
import type { DriverContext } from './driver-context.ts';
import type { ReadConfirmations } from './read-confirmations.ts';

const NO_FOLLOWERS: RegionStatus['followers'] = [];

/** The status before the first turn of a region. */
export const NO_STATUS: Readonly<RegionStatus> = {
  role: 'follower',
  term: 0,
  leader: NOBODY,
  members: NO_MEMBERS,
  serves: false,
  lastIndex: 0,
  stored: 0,
  committed: 0,
  applied: 0,
  snapshotIndex: 0,
  indexReadsConfirmed: 0,
  logReadsConfirmed: 0,
  leaseUntilMs: -Infinity,
  freshAtMs: -Infinity,
  disk: 'ok',
  isGroupFull: false,
  failure: null,
  repairs: 0,
  followers: NO_FOLLOWERS,
};

/** Collects the RegionStatus from the parts of the driver, and logs changes of the leader and the members. */
export class StatusPublisher {
  readonly status: RegionStatus = { ...NO_STATUS };
  private readonly region: DriverContext;
  private readonly driver: DataDriver;
  private readonly reads: ReadConfirmations;

  constructor(region: DriverContext, driver: DataDriver, reads: ReadConfirmations) {
    this.region = region;
    this.driver = driver;
    this.reads = reads;
  }

  publish(): void {
    const { status, driver } = this;
    const { core, store, data } = this.region;
    const { log } = core;
    const serving = driver.serves ? core.leadership : null;
    if (status.leader !== core.leader) this.announceLeader();
    if (status.members !== log.members) this.announceMembers();
    status.role = core.role;
    status.term = core.term;
    status.serves = serving !== null;
    status.lastIndex = log.lastIndex;
    status.stored = log.stored;
    status.committed = log.committed;
    status.applied = driver.isValid ? driver.applied : 0;
    status.snapshotIndex = store.snapshot?.head.index ?? 0;
    status.indexReadsConfirmed = this.reads.byIndex.confirmed;
    status.logReadsConfirmed = this.reads.byLog.confirmed;
    status.leaseUntilMs = serving ? serving.leaseUntilMs : -Infinity;
    if (serving) status.freshAtMs = serving.confirmedAtMs;
    else status.freshAtMs = driver.isValid ? core.freshness.at(driver.applied) : -Infinity;
    status.followers = serving?.followers ?? NO_FOLLOWERS;
    status.disk = this.region.disks.shownState;
    status.isGroupFull = this.region.disks.isGroupFull;
    status.failure = driver.repair.failure;
    status.repairs = driver.repair.count;
    data.publish(status);
  }

  private announceLeader(): void {
    const { leader, id, term } = this.region.core;
    this.status.leader = leader;
    if (leader === NOBODY) this.region.report('no leader is known');
    else this.region.report(`${leader === id ? 'this node' : `node ${leader}`} leads in term ${term}`);
  }

  private announceMembers(): void {
    const { members } = this.region.core.log;
    const hasSameNodes = JSON.stringify(members.nodes) === JSON.stringify(this.status.members.nodes);
    this.status.members = members;
    this.region.peers.setMembers(members);
    if (hasSameNodes) return;
    const names = members.nodes.map(
      (node) => `${node.id} at ${node.host}:${node.port}${node.isVoter ? '' : ' (learner)'}`,
    );
    this.region.report(`the members are ${names.join(', ')}`);
  }
}
