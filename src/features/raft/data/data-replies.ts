/**
 * Records which replies of the running quantum expose data and which acknowledge a write. If the leader is deposed
 * before it has sent them, each reply is resolved individually (rule "a deposed leader answers exactly").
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
import {
  type LateReply,
  NO_RECORDS,
  PUSHES,
  type ReplyLedger,
  UNKNOWN_RECORDS,
} from '../../../engine/dispatch/reply/reply-ledger.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { mayHaveLostLastWrite } from '../commands/quorum-wait.ts';
import { Deposals } from '../failover/deposals.ts';
import { tagOfSession } from '../failover/fatal-requests.ts';
import { writeEmptyReceipt, writeServedReceipt } from '../failover/receipt-writer.ts';
import { NOT_KEPT, RequestRing } from '../failover/request-ring.ts';
import { mayChange } from '../proxy/command-routes.ts';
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

export const UNKNOWN_OUTCOME = Buffer.from(
  '-UNKNOWN The leader changed before the write was committed. It may or may not take effect\r\n',
);

/** The reply ledger of one worker, reused for each quantum. */
export class DataReplies implements ReplyLedger {
  /** The setting raft-reads, as a READ_MODE number. */
  standardMode: number = READ_MODE.index;
  /**
   * The strictest read mode used in the quantum. A leader treats the follower read modes (`stale`, `after`) as `lease`.
   */
  readMode: number = READ_MODE.lease;
  /** The sequence number of the current quantum. */
  quantum = 1;
  /**
   * `ledIn`, indexed by shard: the last quantum that accessed the shard as leader. `provedIn`, indexed by region: the
   * last quantum that needs no further confirmation of leadership.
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
  /** The client that the marks belong to, or null between quanta. */
  private session: Session | null = null;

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
   * Records that the quantum accesses a shard. Must run under the shard's latch, because the node's role may change
   * before the quantum ends.
   */
  use(shard: number): void {
    if (this.raft.regionOf(shard).mode >= MODE.deposed) this.ledIn[shard] = this.quantum;
  }

  /** Shows the Raft thread whose request this worker is executing. A slow script serves other clients meanwhile. */
  showRunning(session: Session | null): void {
    if (!this.ctx.inScript) this.runningTag[0] = session === null ? 0 : tagOfSession(session);
  }

  beginQuantum(session: Session, start: number): void {
    this.showRunning(session);
    session.states.raft?.receipts?.beginQuantum(start);
  }

  /** Works like `keepRequest` for any command that has arrived. Only a data command that runs now is kept. */
  recordArrival(session: Session, command: CommandInfo, args: Args): void {
    if (command.usesData && command.runsTransaction === (session.multi !== null)) this.keepRequest(session, args, 0);
    else raftClient(session).requestAt = NOT_KEPT;
  }

  /** Keeps the request of a leader's own client. The member at the other end of a relay link keeps its own copy. */
  private keepRequest(session: Session, args: Args, waitedMs: number): void {
    const { raft } = this;
    const client = raftClient(session);
    const isKept = client.linkState === LINK_STATE.none && (raft.count > 1 || raft.regions[0].mode >= MODE.deposed);
    client.requestAt = isKept ? this.requests.add(session, args, this.ctx.monotonicMs - waitedMs) : NOT_KEPT;
  }

  /**
   * Marks the request as a write, and adds a receipt to the records of a relay link. The position must be read before
   * publishing: the blocked clients that a request serves may end up in the next log entry.
   */
  beforePublish(
    ctx: OperationContext,
    command: CommandInfo,
    reply: ReplyWriter,
    firstAt: number,
    start: number,
    replyTag: string,
  ): void {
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
    if (session === null) return;
    if (shard < 0) return this.recordNoChange(ctx, session, command);
    receipts?.write(ctx, shard, this.raft.regionOfShard[shard], reply, firstAt, start);
    // A read publishes records only when it deletes an expired key, which does not count as a write by the client.
    if (isBlocked || !(command.isWrite || command.isScript || command.runsTransaction)) return;
    // Tracking one shard of the records is enough, because a transaction is never split across log entries.
    const isWide = this.raft.count > 1 && command.reach === REACH.all;
    this.openMark(session, start, shard);
    this.markWrites(session, firstAt, isWide ? WIDE_WRITE : shard, this.server.journals[shard].latchedHead() + 1);
  }

  /**
   * Lets a write that has changed nothing replace a last write that may be lost. A client repeats such a write after
   * WAIT has failed, and if the first attempt has survived, WAIT would otherwise fail for ever.
   */
  private recordNoChange({ commandShards }: OperationContext, session: Session, command: CommandInfo): void {
    if (commandShards.count > 0 && mayChange(session, command) && mayHaveLostLastWrite(session))
      raftClient(session).recordWrite(this.raft.regionOf(commandShards.ids[0]));
  }

  /** True if the running transaction or script has published messages. */
  private get hasMessages(): boolean {
    return this.server.pushes.transactionMessages.bytes > 0;
  }

  add(session: Session, start: number, end: number, shard: number, request: Args | null, late: LateReply | null): void {
    // The clients that a slow script serves get no data, and the marks belong to the script's client.
    if (this.ctx.inScript) return;
    const { marks } = this;
    const at = this.openMark(session, start, shard);
    if (shard === PUSHES) {
      marks[at + 1] = PUSHES;
      marks[at + 2] = end;
      return;
    }
    const client = raftClient(session);
    if (request !== null) this.keepRequest(session, request, late?.waitedMs ?? 0);
    marks[at + 3] = client.requestAt;
    client.requestAt = NOT_KEPT;
    this.readMode = Math.min(this.readMode, client.readMode || this.standardMode);
    if (late?.recordShard === UNKNOWN_RECORDS) {
      this.readMode = READ_MODE.index;
      this.markWrites(session, start, WIDE_WRITE, 0);
    } else if (late !== null && late.recordShard !== NO_RECORDS)
      this.markWrites(session, start, late.recordShard, late.recordEnd);
    if (end > start) return;
    this.count = at;
    if (marks[at + 1] >= 0) (client.silentWrites ??= [])[marks[at + 1]] = marks[at + 2];
  }

  /**
   * Returns the index of the mark of the last reply. Adds it as a read of `shard`, unless `beforePublish` has added it.
   */
  private openMark(session: Session, start: number, shard: number): number {
    this.switchTo(session);
    const { marks, count } = this;
    if (count > 0 && marks[count - MARK_WORDS] === start) return count - MARK_WORDS;
    marks[count] = start;
    marks[count + 1] = READ;
    marks[count + 2] = shard;
    marks[count + 3] = NOT_KEPT;
    this.count = count + MARK_WORDS;
    return count;
  }

  /**
   * Discards what is left of a request that has not ended its quantum, because it has no reply yet or its client left.
   */
  private switchTo(session: Session): void {
    if (this.session !== null && this.session !== session) {
      this.count = 0;
      this.provedIn.fill(0);
    }
    this.session = session;
  }

  /** Turns the marks of the replies from offset `firstAt` on into writes, which are committed with `position`. */
  private markWrites(session: Session, firstAt: number, shard: number, position: number): void {
    const { marks } = this;
    for (let at = this.count - MARK_WORDS; at >= 0 && marks[at] >= firstAt; at -= MARK_WORDS) {
      marks[at + 1] = shard;
      marks[at + 2] = position;
    }
    if (shard === WIDE_WRITE) {
      raftClient(session).spansRegions = true;
      return;
    }
    raftClient(session).recordWrite(this.raft.regionOf(shard), shard, position);
    // The commit of this write proves that the node was still leader after the quantum arrived. This does not apply
    // with durability rules, under which the reply might not wait for the commit.
    if (this.ctx.rules === null) this.provedIn[this.raft.regionOfShard[shard]] = this.quantum;
  }

  endQuantum(session: Session, buf: Buffer, start: number, end: number, mayWait: boolean): number[] | null {
    session.states.raft?.receipts?.endOutput(buf, start, end);
    if (this.ctx.inScript) return null;
    this.switchTo(session);
    // A command that has published records and then parked its client has no reply yet.
    while (this.count > 0 && this.marks[this.count - MARK_WORDS] >= end) this.count -= MARK_WORDS;
    const entries = mayWait ? this.marks.slice(0, this.count) : null;
    this.showRunning(null);
    this.session = null;
    this.quantum++;
    this.count = 0;
    this.readMode = READ_MODE.lease;
    return entries;
  }
}
