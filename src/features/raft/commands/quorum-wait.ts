/**
 * WAIT and WAITAOF with Raft: followers count as replicas, in addition to ordinary replicas. A follower syncs a log
 * entry before acknowledging it.
 */

import type { SessionHandler } from '../../../engine/api/command-spec.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { BlockedCommand } from '../../../engine/api/session/waiting.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { WaitOptions, waitOptions } from '../../replication/wait.ts';
import { type RaftClient, raftClient } from '../raft-client.ts';
import { MODE, type SharedRegionState, STATUS } from '../raft-memory.ts';

export const NOT_LEADER = 'UNBLOCKED This node does not lead the region of the last write';
/**
 * A journal position that never becomes durable. Waiting for it keeps the worker registered for every wake-up from the
 * Raft thread.
 */
const NEVER_DURABLE = [0, Number.POSITIVE_INFINITY];

type LastWrite = Pick<RaftClient, 'lastWriteRegion' | 'lastWriteTerm'>;

/**
 * Returns true if a WAIT may run again at the next leader, where it covers that leader's whole log. That log can lack
 * the connection's last write if there are several regions, or if a durability rule acknowledges uncommitted writes.
 */
export function mayRepeatWait(session: Session): boolean {
  return session.server.features.raft!.count === 1 && !hasRules(session);
}

/** Returns true if a blocked command is a WAIT or WAITAOF that continues at the next leader. */
export function waitsAcrossLeaders({ awaited, session }: BlockedCommand): boolean {
  return awaited?.positions === NEVER_DURABLE && mayRepeatWait(session);
}

/** Returns true if a durability rule may have acknowledged the last write, and its leader has lost it afterwards. */
export function mayHaveLostLastWrite(
  session: Session,
  { lastWriteRegion, lastWriteTerm }: LastWrite = raftClient(session),
): boolean {
  if (lastWriteRegion < 0 || !hasRules(session)) return false;
  return session.server.features.raft!.regions[lastWriteRegion].status[STATUS.term] !== lastWriteTerm;
}

/** Returns true if the group has a durability rule. */
export function hasRules({ server }: Session): boolean {
  return server.settings.text('durability-rule') !== '';
}

/** Counts the nodes that have persisted some writes of one region. */
class RegionAcks {
  private readonly region: SharedRegionState;
  private readonly term: number;
  private readonly areCommitted: () => boolean;
  /** The index of a log entry at or after the writes, or Infinity until they are committed. */
  private index = Number.POSITIVE_INFINITY;

  constructor(region: SharedRegionState, areCommitted: () => boolean) {
    this.region = region;
    this.term = region.status[STATUS.term];
    this.areCommitted = areCommitted;
  }

  get isDeposed(): boolean {
    return this.region.mode < MODE.paused || this.region.status[STATUS.term] !== this.term;
  }

  get local(): number {
    return this.region.status[STATUS.stored] >= this.findIndex() ? 1 : 0;
  }

  get followers(): number {
    return this.region.followersWith(this.findIndex());
  }

  private findIndex(): number {
    if (this.areCommitted()) this.index = Math.min(this.index, this.region.status[STATUS.committed]);
    return this.index;
  }
}

/**
 * Returns the counters that cover a connection's last write. If that write has not run in this session, or the
 * connection has written in other regions too, they cover all acknowledged writes of the regions that this node leads.
 * Those can be uncommitted under a durability rule, and so can the connection's own writes in the same pipeline.
 */
function acksOf(session: Session): RegionAcks[] {
  const { journals, features } = session.server;
  const raft = features.raft!;
  const { lastWriteShard, lastWritePosition, spansRegions } = raftClient(session);
  if (lastWriteShard >= 0 && !spansRegions)
    return [
      new RegionAcks(raft.regionOf(lastWriteShard), () => journals[lastWriteShard].durable() >= lastWritePosition),
    ];
  const led = raft.regions.filter(({ mode }) => mode >= MODE.paused);
  return (led.length > 0 ? led : [raft.regions[0]]).map((region) => {
    const uncommitted =
      spansRegions || hasRules(session) ? journals.filter(({ shard }) => raft.regionOf(shard) === region) : [];
    const heads = uncommitted.map((journal) => journal.head());
    return new RegionAcks(region, () => uncommitted.every((journal, i) => journal.durable() >= heads[i]));
  });
}

/** Returns the handler of WAIT or WAITAOF, whose arguments `readOptions` reads. */
export function waitingForCopies(readOptions: typeof waitOptions): SessionHandler {
  return (session, args, reply) => {
    const options = readOptions(session, args, reply);
    if (options !== null) waitForCopies(session, args, options, reply);
  };
}

function waitForCopies(
  session: Session,
  args: Args,
  { local, replicas, timeoutMs }: WaitOptions,
  reply: ReplyWriter,
): void {
  if (mayHaveLostLastWrite(session)) return reply.error(NOT_LEADER);
  const acks = acksOf(session);
  const least = (kind: 'local' | 'followers'): number => Math.min(...acks.map((region) => region[kind]));
  const isDeposed = (): boolean => acks.some((region) => region.isDeposed);
  const stream = session.server.replication;
  // All writes of this connection precede this replication offset, or are in the snapshot of a replica that connects
  // later.
  const offset = stream.changedNow();
  const count = (): number =>
    least('followers') + (stream.isOpen ? stream.replicas.countCopies(offset, local !== null) : 0);
  const answer = (to: ReplyWriter): void => {
    if (isDeposed()) return to.error(NOT_LEADER);
    if (local !== null) {
      to.array(2);
      to.integer(least('local'));
    }
    to.integer(count());
  };
  const areDurable = (): boolean =>
    isDeposed() ? !mayRepeatWait(session) : count() >= replicas && least('local') >= (local ?? 0);
  if (areDurable() || session.isExecuting) return answer(reply);
  if (stream.isOpen && stream.replicas.candidates().length > 0) stream.requestAck(offset);
  session.server.blocked.blockUntil(session, args, timeoutMs, answer, { positions: NEVER_DURABLE, areDurable }, reply);
}
