/**
 * Records which replies of the running batch expose data and which acknowledge a write. If the leader is deposed before
 * it has sent them, each reply is resolved individually (rule "a deposed leader answers exactly").
 *
 * Each reply has a *mark* of four numbers. The marks ascend by `start`, the offset in the reply buffer. `request` is
 * the position of the request in the RequestRing.
 *
 *   a write    start, shard, a journal position within its records, request
 *   a read     start, READ, a shard that it has read, request
 *   pushes     start, PUSHES, end, NOT_KEPT
 */

import type { OperationContext } from '../../../engine/api/operation-context.ts';
import type { ServerContext, Session } from '../../../engine/api/session/session.ts';
import { type CommandInfo, REACH } from '../../../engine/api/spec/command-info.ts';
import type { Engine } from '../../../engine/dispatch/create-worker.ts';
import type { ReplyLedger } from '../../../engine/dispatch/replies/reply-ledger.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { Deposals } from '../failover/deposals.ts';
import { tagOfSession } from '../failover/fatal-requests.ts';
import { writeEmptyReceipt, writeServedReceipt } from '../failover/receipt-writer.ts';
import { NOT_KEPT, RequestRing } from '../failover/request-ring.ts';
import { VERSION_WITH_RECEIPTS } from '../group-version.ts';
import { groupVersion } from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import { MODE, READ_MODE, type SharedRaftState } from '../raft-memory.ts';
import { LINK_STATE } from '../relayed.ts';

export const MARK_WORDS = 4;
/**
 * Sentinel values for the shard field of a mark. WIDE_WRITE marks a write whose commit cannot be determined from a
 * single journal position.
 */
export const READ = -1;
export const WIDE_WRITE = -2;
export const PUSHES = -3;

export const UNKNOWN_OUTCOME = Buffer.from(
  '-UNKNOWN The leader changed before the write was committed. It may or may not take effect\r\n',
);

/**
 * The reply ledger of one worker, reused for each batch. `endBatch` clears the marks, so `copyOffsets` must be called
 * before it.
 */
export class DataReplies implements ReplyLedger {
  readonly unknownOutcome = UNKNOWN_OUTCOME;
  /** The setting raft-reads, as a READ_MODE number. */
  standardMode: number = READ_MODE.index;
  /**
   * The strictest read mode used in the batch. A leader treats the follower read modes (`stale`, `after`) as `lease`.
   */
  readMode: number = READ_MODE.lease;
  /** How many times this worker has failed the pending replies of a region. */
  failures = 0;
  /** The sequence number of the current batch. */
  batch = 1;
  /**
   * `ledIn`, indexed by shard: the last batch that accessed the shard as leader. `provedIn`, indexed by region: the
   * last batch that needs no further confirmation of leadership.
   */
  readonly ledIn: Float64Array;
  readonly provedIn: Float64Array;
  readonly requests = new RequestRing();
  readonly deposals: Deposals;
  private readonly server: ServerContext;
  private readonly raft: SharedRaftState;
  private readonly ctx: OperationContext;
  private readonly runningTag: Float64Array;
  private readonly marks: number[] = [];
  private count = 0;
  /** The shard and position of the running command's write, or READ. */
  private shard = READ;
  private position = 0;
  /** The same for the records that the last request had staged. */
  private stagedShard = READ;
  private stagedPosition = 0;
  /** From `joinWrites` until `beforePublish`: the start of the first reply. Otherwise -1. */
  private joinedAt = -1;

  constructor(raft: SharedRaftState, { ctx, server }: Pick<Engine, 'ctx' | 'server'>) {
    this.server = server;
    this.deposals = new Deposals(server.journals);
    this.raft = raft;
    this.ctx = ctx;
    this.runningTag = raft.runningTag(server.thread);
    this.ledIn = new Float64Array(raft.regionOfShard.length);
    this.provedIn = new Float64Array(raft.regions.length);
  }

  /**
   * Records that the batch accesses a shard. Must run under the shard's latch, because the node's role may change
   * before the batch ends.
   */
  recordUse(shard: number): void {
    if (this.raft.regionOf(shard).mode >= MODE.deposed) this.ledIn[shard] = this.batch;
  }

  /** Shows the Raft thread whose request this worker is executing. A slow script serves other clients meanwhile. */
  showRunning(session: Session | null): void {
    if (!this.ctx.inScript) this.runningTag[0] = session === null ? 0 : tagOfSession(session);
  }

  beginBatch(session: Session, start: number): void {
    this.showRunning(session);
    session.states.raft?.receipts?.beginBatch(start);
  }

  recordOutput({ states }: Session, buf: Buffer, start: number, end: number): void {
    states.raft?.receipts?.endOutput(buf, start, end);
  }

  /** Works like `recordRequest` for any command that has arrived. Only a data command that runs now is kept. */
  recordArrival(session: Session, command: CommandInfo, args: Args): void {
    if (command.usesData && command.runsTransaction === (session.multi !== null)) this.recordRequest(session, args, 0);
    else raftClient(session).requestAt = NOT_KEPT;
  }

  /** Keeps the request of a leader's own client. The member at the other end of a relay link keeps its own copy. */
  recordRequest(session: Session, args: Args, waitedMs: number): void {
    const { raft } = this;
    const client = raftClient(session);
    const isKept = client.linkState === LINK_STATE.none && (raft.count > 1 || raft.regions[0].mode >= MODE.deposed);
    client.requestAt = isKept ? this.requests.add(session, args, this.ctx.monotonicMs - waitedMs) : NOT_KEPT;
  }

  /** Joins the writes of a relay link, so that they share one receipt. A receipt is as large as a short write. */
  joinWrites({ states }: Session, start: number): boolean {
    this.joinedAt = this.raft.count === 1 && states.raft?.receipts ? start : -1;
    return this.joinedAt >= 0;
  }

  replyTagOf({ states }: Session, reply: ReplyWriter): string {
    return states.raft?.receipts?.tagOfNext(reply) ?? '';
  }

  /** Notes where the request's records are, and adds a receipt to the records of a relay link. */
  beforePublish(ctx: OperationContext, reply: ReplyWriter, start: number, replyTag: string): void {
    const { session } = ctx;
    let shard = ctx.records.stagedShard;
    if (ctx.servesWaiter) {
      if (shard >= 0 && replyTag !== '') writeServedReceipt(ctx, shard, replyTag, reply);
      return;
    }
    const receipts = session?.states.raft?.receipts ?? null;
    const isBlocked = session !== null && session.blocked !== null;
    // The thread that serves a blocked write cannot log the replies before that write, so they are logged now. A
    // request that only publishes messages needs a record too, because it must not run twice.
    if (shard < 0 && (isBlocked ? ctx.writes && receipts?.hasUnlogged : this.hasMessages)) {
      shard = [...ctx.commandShards].find((one) => ctx.mayUse(one) && ctx.leads(one)) ?? -1;
      if (shard >= 0 && receipts === null) writeEmptyReceipt(ctx, shard);
    }
    const firstAt = this.joinedAt < 0 ? start : this.joinedAt;
    this.joinedAt = -1;
    if (shard >= 0) receipts?.write(ctx, shard, this.raft.regionOfShard[shard], reply, firstAt, start);
    this.noteStaged(isBlocked ? -1 : shard);
  }

  /** Must run before publishing: the blocked clients that a request serves may end up in the next log entry. */
  private noteStaged(shard: number): void {
    this.stagedShard = shard >= 0 ? shard : READ;
    if (shard >= 0) this.stagedPosition = this.server.journals[shard].latchedHead() + 1;
  }

  /** True if the running transaction or script has published messages, and the log may contain receipts. */
  private get hasMessages(): boolean {
    return this.server.pushes.transactionMessages.bytes > 0 && groupVersion(this.raft) >= VERSION_WITH_RECEIPTS;
  }

  /**
   * Records that the running command has just published records. Tracking one of their shards is enough, because a
   * transaction is never split across log entries.
   */
  markWrite(command: CommandInfo): void {
    if (this.joinedAt >= 0) this.noteStaged(this.ctx.records.stagedShard);
    this.shard = this.raft.count > 1 && command.reach === REACH.all ? WIDE_WRITE : this.stagedShard;
    this.position = this.stagedPosition;
  }

  recordServed(shard: number, position: number): void {
    this.shard = shard < 0 ? READ : shard;
    this.position = position;
  }

  /** Records a finished data command. Its reply occupies [start, end) of the reply buffer. */
  add(session: Session, start: number, end: number): void {
    const { shard, position } = this;
    this.shard = READ;
    this.readMode = Math.min(this.readMode, session.states.raft?.readMode || this.standardMode);
    const client = raftClient(session);
    if (end > start)
      this.addMark(start, shard, shard === READ ? this.ctx.commandShards.ids[0] : position, client.requestAt);
    client.requestAt = NOT_KEPT;
    if (shard < 0) return;
    if (end === start) (client.silentWrites ??= [])[shard] = position;
    client.lastWriteShard = shard;
    client.lastWritePosition = position;
    // The commit of this write proves that the node was still leader after the batch arrived. This does not apply with
    // durability rules, under which the reply might not wait for the commit.
    if (this.ctx.rules === null) this.provedIn[this.raft.regionOfShard[shard]] = this.batch;
  }

  addLateExec(start: number): void {
    this.readMode = READ_MODE.index;
    this.addMark(start, WIDE_WRITE, 0);
  }

  addPushes(start: number, end: number): void {
    this.addMark(start, PUSHES, end);
  }

  private addMark(start: number, shard: number, position: number, request = NOT_KEPT): void {
    const { marks, count } = this;
    marks[count] = start;
    marks[count + 1] = shard;
    marks[count + 2] = position;
    marks[count + 3] = request;
    this.count = count + MARK_WORDS;
  }

  takeBack(start: number): void {
    while (this.count > 0 && this.marks[this.count - MARK_WORDS] >= start) this.count -= MARK_WORDS;
  }

  copyOffsets(): number[] {
    return this.marks.slice(0, this.count);
  }

  endBatch(): void {
    this.showRunning(null);
    this.batch++;
    this.count = 0;
    this.readMode = READ_MODE.lease;
  }
}
