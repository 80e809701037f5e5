/** Answers FEED READ for the clients of one thread, and tracks the clients that are blocked waiting for changes. */

import type { Session } from '../../../engine/api/session/session.ts';
import type { BlockedCommand } from '../../../engine/api/session/waiting.ts';
import { refuseByRights } from '../../../engine/dispatch/admit/rights.ts';
import type { ReplyDependencies } from '../../../engine/dispatch/reply/reply-dependencies.ts';
import type { BlockedClients } from '../../../engine/dispatch/waiting/blocked-clients.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { FeedRead } from './feed-read.ts';

/** Runs the FeedReads of one worker. The worker must call `continue` whenever it is woken. */
export class FeedReaders {
  private readonly blocked: BlockedClients;
  private readonly dependencies: ReplyDependencies;
  private readonly worker: number;
  /**
   * The waiting clients. Those that have disconnected stay until the next `continue`, or until the map has grown to
   * `purgeAt`.
   */
  private readonly waiting = new Map<BlockedCommand, FeedRead>();
  private purgeAt = 1;

  constructor(blocked: BlockedClients, dependencies: ReplyDependencies, worker: number) {
    this.blocked = blocked;
    this.dependencies = dependencies;
    this.worker = worker;
  }

  /**
   * Replies, or blocks the client until `read` finds something. With `timeoutMs` 0 it has no timeout; with null it does
   * not block.
   */
  read(session: Session, args: Args, read: FeedRead, timeoutMs: number | null, reply: ReplyWriter): void {
    if (read.advance() || timeoutMs === null) return this.answer(session, read, reply);
    const { replication } = session.server;
    // Read again after registering, to find changes that arrived before the registration
    // (rule "register, then check again").
    replication.countFeeder(this.worker, 1);
    let isBlocked = false;
    try {
      if (read.advance()) return this.answer(session, read, reply);
      // This throws if there is no memory for a copy of the arguments.
      this.blocked.blockUntil(session, args, timeoutMs, (to) => this.answerLate(blocked, read, to), null, reply);
      isBlocked = true;
    } finally {
      if (!isBlocked) replication.countFeeder(this.worker, -1);
    }
    const blocked = session.blocked!;
    this.waiting.set(blocked, read);
    if (this.waiting.size < this.purgeAt) return;
    for (const other of this.waiting.keys()) if (other.session.blocked !== other) this.forget(other);
    this.purgeAt = 2 * this.waiting.size;
  }

  /**
   * Retries the reads of all blocked clients, because the replication stream may have grown or its history may have
   * ended.
   */
  continue(): void {
    if (this.waiting.size === 0) return;
    // The loop runs over a copy: a client that gets its reply may wait again at once.
    for (const [blocked, read] of [...this.waiting]) {
      const isWaiting = blocked.session.blocked === blocked;
      if (isWaiting && !read.advance()) continue;
      this.forget(blocked);
      if (isWaiting) this.blocked.endNow(blocked);
    }
  }

  private forget(blocked: BlockedCommand): void {
    if (this.waiting.delete(blocked)) blocked.session.server.replication.countFeeder(this.worker, -1);
  }

  private answerLate(blocked: BlockedCommand, read: FeedRead, reply: ReplyWriter): void {
    const { session, command, args } = blocked;
    this.forget(blocked);
    session.server.users.sync();
    const refusal = session.user.isUnrestricted ? null : refuseByRights(session, command, args);
    if (refusal === null) this.answer(session, read, reply);
    else reply.error(refusal);
  }

  private answer(session: Session, read: FeedRead, reply: ReplyWriter): void {
    // Delay the reply until all journals are as durable as required. That covers the returned changes, because a record
    // is journaled before it enters the replication stream (rule "durable before visible").
    for (let shard = 0; shard < session.server.shards; shard++) this.dependencies.touch(shard);
    read.answer(reply);
  }
}
