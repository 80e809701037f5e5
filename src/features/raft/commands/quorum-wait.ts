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
import { raftClient } from '../raft-client.ts';
import { MODE, type SharedRegionState, STATUS } from '../raft-memory.ts';

const NOT_LEADER = 'UNBLOCKED This node does not lead the region of the last write';
/**
 * A journal position that never becomes durable. Waiting for it keeps the worker registered for every wake-up from the
 * Raft thread.
 */
const NEVER_DURABLE = [0, Number.POSITIVE_INFINITY];

/**
 * Returns true if a WAIT may run again at the next leader, where it covers that leader's whole log. That log can lack
 * the connection's last write if there are several regions, or if a durability rule acknowledges uncommitted writes.
 */
export function mayRepeatWait({ server }: Session): boolean {
  return server.features.raft!.count === 1 && server.settings.text('durability-rule') === '';
}

/** Returns true if a blocked command is a WAIT or WAITAOF that continues at the next leader. */
export function waitsAcrossLeaders({ awaited, session }: BlockedCommand): boolean {
  return awaited?.positions === NEVER_DURABLE && mayRepeatWait(session);
}

/** Counts the nodes that have persisted a connection's last write. */
class WriteAcks {
  private readonly session: Session;
  private readonly region: SharedRegionState;
  private readonly term: number;
  /** The index of a log entry at or after the write, or Infinity until the write is committed. */
  private index = Number.POSITIVE_INFINITY;

  constructor(session: Session) {
    this.session = session;
    this.region = session.server.features.raft!.regionOf(Math.max(raftClient(session).lastWriteShard, 0));
    this.term = this.region.status[STATUS.term];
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
    const { server } = this.session;
    const { lastWriteShard, lastWritePosition } = raftClient(this.session);
    if (lastWriteShard < 0 || server.journals[lastWriteShard].durable() >= lastWritePosition)
      this.index = Math.min(this.index, this.region.status[STATUS.committed]);
    return this.index;
  }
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
  const copies = new WriteAcks(session);
  const stream = session.server.replication;
  // All writes of this connection precede this replication offset, or are in the snapshot of a replica that connects
  // later.
  const offset = stream.changedNow();
  const count = (): number =>
    copies.followers + (stream.isOpen ? stream.replicas.countCopies(offset, local !== null) : 0);
  const answer = (to: ReplyWriter): void => {
    if (copies.isDeposed) return to.error(NOT_LEADER);
    if (local !== null) {
      to.array(2);
      to.integer(copies.local);
    }
    to.integer(count());
  };
  const areDurable = (): boolean =>
    copies.isDeposed ? !mayRepeatWait(session) : count() >= replicas && copies.local >= (local ?? 0);
  if (areDurable() || session.isExecuting) return answer(reply);
  if (stream.isOpen && stream.replicas.candidates().length > 0) stream.requestAck(offset);
  session.server.blocked.blockUntil(session, args, timeoutMs, answer, { positions: NEVER_DURABLE, areDurable }, reply);
}
