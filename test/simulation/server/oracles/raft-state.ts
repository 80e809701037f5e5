/**
 * Checks the real state of the members of a Raft group. A violation of Raft's safety properties (Raft paper, figure 3)
 * reaches a client only if a crash follows at the right moment, and state that is left over never does.
 */
import { dirname } from 'node:path/posix';
import { votersOf } from '../../../../src/features/raft/core/members.ts';
import type { NodeId } from '../../../../src/features/raft/core/raft-types.ts';
import type { RaftThread } from '../../../../src/features/raft/node/raft-thread.ts';
import { Region } from '../../../../src/features/raft/region.ts';
import type { History } from '../history.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';

/** What the members have shown of one region of one group. */
class RegionHistory {
  private readonly leaders = new Map<number, NodeId>();
  /** The term of each log entry that was some member's last committed one. */
  private readonly committedTerms = new Map<number, number>();
  /** The highest index that each member has ever stored. */
  private readonly stored = new Map<NodeId, number>();
  /** The highest commit index, and the term of the member that has shown it first. */
  private commit = { index: 0, term: 0 };

  /** Records the state of a member. Returns the property that it violates, or null. */
  observe({ core: { id, term, role, log } }: Region): string | null {
    const { committed } = log;
    const committedTerm = log.termAt(committed);
    this.stored.set(id, Math.max(log.stored, this.stored.get(id) ?? 0));
    if (committed > 0 && this.committedTerms.getOrInsert(committed, committedTerm) !== committedTerm)
      return `another member has committed another log entry ${committed}`;
    const isNewCommit = committed > this.commit.index;
    if (isNewCommit) this.commit = { index: committed, term };
    if (role !== 'leader') return null;
    if (this.leaders.getOrInsert(term, id) !== id) return `term ${term} has a second leader`;
    if (term >= this.commit.term && log.lastIndex < this.commit.index)
      return `the leader of term ${term} lacks the committed log entry ${this.commit.index}`;
    if (!isNewCommit || committedTerm !== term) return null;
    // The leader may have changed the members since the commit.
    const voters = Math.min(votersOf(log.members).length, votersOf(log.membersAt(committed)).length);
    const copies = [...this.stored.values()].filter((index) => index >= committed).length;
    return 2 * copies > voters ? null : `log entry ${committed} is committed with ${copies} of ${voters} copies`;
  }
}

const REGIONS = new WeakMap<History, Map<string, RegionHistory>>();
const CHECKS = new WeakMap<object, (region: Region) => void>();

// A region publishes its state before it sends any message.
const { publish } = Region.prototype;
Region.prototype.publish = function (this: Region) {
  publish.call(this);
  CHECKS.get(this.host)?.(this);
};

/** Checks each state of a member against those of all members of the run. */
export function watchMember(thread: RaftThread, name: string, history: History): void {
  const regions = REGIONS.getOrInsertComputed(history, () => new Map());
  const led = new Set<number>();
  CHECKS.set(thread, (region) => {
    if (region.core.role === 'leader') led.add(region.number);
    else if (led.delete(region.number)) history.recordStepDown(name);
    const key = `${thread.data.identity.group.id} ${region.number}`;
    const violation = regions.getOrInsertComputed(key, () => new RegionHistory()).observe(region);
    if (violation !== null) history.fail('Raft', `${name}, region ${region.number}: ${violation}`);
  });
}

/** Returns something that an idle member still holds for its clients or its log, or null. */
export function findRaftLeftover({ network, servers }: Run, server: Server, clientPort: number): string | null {
  const { raft, workers, hadSystemError } = server.life;
  if (raft === null) return null;
  const sockets = network.endpointsOf(server.ip);
  const isMember = (ip: string): boolean => servers.some((one) => one.ip === ip);
  if (!sockets.some(({ local, remote }) => local.port === clientPort && !isMember(remote.ip))) {
    const [expected] = workers[0].server.features.raft!.receiptLinks;
    if (expected !== 0) return `it expects the receipts of ${expected} links`;
    if (sockets.some(({ remote }) => remote.port === clientPort)) return 'a relay link has no client';
  }
  for (const { number, core, status } of raft.regions.all) {
    const followers = core.leadership?.followers ?? [];
    const reached = [status.stored, status.applied, ...followers.map(({ match }) => match)];
    if (reached.some((index) => index < core.log.lastIndex)) continue;
    if (core.log.recentBytes !== 0) return `region ${number} caches ${core.log.recentBytes} bytes of its log`;
    if (followers.some(({ bytesInFlight }) => bytesInFlight !== 0)) return `region ${number} counts bytes in flight`;
  }
  const snapshots = server.machine.disk.files().filter(([path]) => /\/raft\/[^/.]+\/snapshot-[^/]*\.rdb$/.test(path));
  const directories = new Set(snapshots.map(([path]) => dirname(path)));
  return hadSystemError || directories.size === snapshots.length ? null : 'a region has several snapshots';
}
