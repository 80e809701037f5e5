/**
 * Tunnels the leader's replication stream to a client of this node: a replica or a backup tool.
 *
 * Invariant: a tunnel uses a single link. When that link closes, the client is disconnected, and its next PSYNC
 *            determines whether it can resume.
 */

import type { StreamTunnel } from '../../../engine/api/session/placement.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { LF, MINUS } from '../../../resp/ascii.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { Member } from '../core/raft-types.ts';
import { isReachable, leaderOf } from '../group-view.ts';
import { stateOf } from './link-protocol.ts';
import { BROKEN, type LinkEnd, type LinkEvents, MemberLink } from './member-link.ts';

const EMPTY_LINE = Buffer.from('\n');

/**
 * Sends `commands` one at a time, and discards the replies of all but the last. From the last command on, the client
 * receives the leader's raw bytes.
 */
export class LeaderTunnel implements StreamTunnel, LinkEvents {
  private readonly session: Session;
  private readonly link: MemberLink;
  /** The commands that have not been sent. */
  private readonly commands: (readonly string[])[];
  /**
   * In `ready`, the tunnel waits until the client's earlier replies have been sent. In `answered`, the client has
   * received more than empty keepalive lines, so an error line can no longer be inserted.
   */
  private phase: 'connecting' | 'ready' | 'asking' | 'answered' | 'ended' = 'connecting';

  constructor(worker: WorkerThread, session: Session, leader: Member, commands: readonly (readonly string[])[]) {
    this.session = session;
    this.commands = [...commands];
    this.link = new MemberLink(worker, leader, session, { ...stateOf(session), tracking: null }, this);
  }

  // ---- StreamTunnel

  send(words: readonly string[]): void {
    if (this.phase !== 'answered' || this.link.unsentBytes > FEATURE_THRESHOLDS.tunnelUnsentBytes) return;
    this.link.send(words.length === 0 ? EMPTY_LINE : frameOf(words));
  }

  continue(): void {
    const unsentBytes = this.session.peer?.unsentBytes;
    if (unsentBytes === undefined) return;
    if (this.phase === 'answered') this.link.setPaused(unsentBytes > FEATURE_THRESHOLDS.tunnelPauseBytes);
    else if (this.phase === 'ready' && unsentBytes === 0) this.askNext();
  }

  /**
   * Closes the tunnel if it leads to a former leader that is frozen or partitioned. A live former leader closes the
   * link itself, or completes a backup.
   */
  check(): void {
    const raft = this.session.server.features.raft!;
    const { id } = this.link.member;
    if (leaderOf(raft)?.id !== id && !isReachable(raft, id)) this.ended(BROKEN);
  }

  close(): void {
    this.phase = 'ended';
    this.link.close();
  }

  // ---- LinkEvents

  ready(): void {
    this.phase = 'ready';
    this.continue();
  }

  reply(buf: Buffer, start: number, end: number): void {
    if (buf[start] === MINUS) this.ended({ ranNothing: true, refusal: buf.toString('latin1', start + 1, end - 2) });
    else this.askNext();
  }

  received(): void {}

  ended({ refusal }: LinkEnd): void {
    const { phase } = this;
    const { peer } = this.session;
    const { host, port } = this.link.member;
    this.close();
    if (phase === 'ended' || peer === null) return;
    if (phase !== 'answered') {
      const error = refusal ?? `NOMASTERLINK Can't SYNC: this member has lost its link to the leader ${host}:${port}`;
      const line = Buffer.from(`-${error}\r\n`, 'latin1');
      peer.passOn(line, 0, line.length);
    }
    peer.endAfterOutput();
  }

  private askNext(): void {
    const words = this.commands.shift()!;
    this.phase = 'asking';
    if (this.commands.length === 0) this.link.endParsing((bytes) => this.passOn(bytes));
    this.link.send(frameOf(words));
  }

  private passOn(bytes: Buffer): void {
    const first = this.phase === 'asking' ? bytes.find((byte) => byte !== LF) : undefined;
    if (first !== undefined) this.phase = 'answered';
    // Copy the bytes, because the socket may retain the buffer while the link reuses its read buffer.
    this.session.peer?.stream(Buffer.from(bytes), 0, bytes.length);
    // Close after an error reply: the leader would keep the connection open, but a tunnel accepts no further commands.
    if (first === MINUS && bytes.at(-1) === LF) this.ended(BROKEN);
    else this.continue();
  }
}
