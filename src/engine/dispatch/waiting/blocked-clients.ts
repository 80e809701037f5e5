/**
 * The clients of one thread that are waiting in a blocking command (rule "serve before release").
 *
 *   the handler finds nothing ──► block: a ticket, and requests in the queues of the keys' shards ──► the session is parked
 *
 * A client is unblocked by whichever thread first takes its claim word: for a command on any thread that serves the
 * client, a timeout, CLIENT UNBLOCK, or a disconnect. If that is not the client's own thread, it sends a SERVED
 * message.
 *
 * Invariant 1: a blocked session is parked, and no other component is responsible for it.
 * Invariant 2: a thread takes the claim word before it replies. If that fails, another thread has unblocked the client.
 *              Each claim by another thread is followed by a SERVED message, even if the client has disconnected,
 *              because the message says which requests still have to be removed.
 * Invariant 3: the requests of an unblocked client have no effect, and are removed later under the latch of their
 *              shard.
 */

import { tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import {
  type CleanupSteps,
  type DeferredCleanup,
  latchFor,
} from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { REQUEST_OPTION, type WaiterQueues, type WaiterRequest } from '../../../storage/shard/waiter-queues.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { type Command, withHandlers } from '../../api/command.ts';
import { areSynced } from '../../api/records/journal-positions.ts';
import type { Operation } from '../../api/records/operation.ts';
import type { Session } from '../../api/session/session.ts';
import type { AwaitedJournals, BlockedCommand, ShardRequest, WaitingClients } from '../../api/session/waiting.ts';
import { resumedAfter } from '../../api/spec/blocking-timeout.ts';
import { CLIENT_FLAG, type ClientRecords } from '../../stats/client-records.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { CallStatistics } from '../account/call-statistics.ts';
import { CALLER } from '../account/command-timing.ts';
import { refuseByRights } from '../admit/rights.ts';
import type { CommandReplies } from '../reply/command-replies.ts';
import { NO_RECORDS } from '../reply/reply-ledger.ts';
import { SERVED_KIND, type Served } from '../rings/ring-transport.ts';
import type { Executor } from '../run/executor.ts';

const UNBLOCKED = 'UNBLOCKED client unblocked via CLIENT UNBLOCK';
/** How the reply begins if the client's user lost the right to run the command while it waited. */
const DENIED = Buffer.from('-NOPERM');
export const ROLE_CHANGED =
  'UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)';
/** No timeout. */
const NEVER_MS = Number.POSITIVE_INFINITY;

export interface BlockedClientsDeps {
  queues: readonly WaiterQueues[];
  latches: readonly Latch[];
  clients: ClientRecords;
  /** This thread's worker number. */
  worker: number;
  nowMs: () => number;
  /** Schedules a call of `expire` at this monotonic ms or somewhat later; replaces the previous schedule. */
  schedule: (atMs: number) => void;
  cleanup: DeferredCleanup;
}

/** The dependencies that are constructed after BlockedClients, and are passed in through `attach`. */
export interface BlockedAnswers {
  readonly executor: Executor;
  readonly reply: ReplyWriter;
  readonly calls: CallStatistics;
  readonly replies: CommandReplies;
  /** Runs a command of a parked session as soon as its latches are free. */
  runAgain(session: Session, command: Command, args: Args): void;
}

type CommandOutcome = Pick<Served, 'shards' | 'wrote' | 'recordShard' | 'recordEnd' | 'ranMs'>;

/** The result for a client that was unblocked without running its command, for example by a timeout. */
const NO_COMMAND: CommandOutcome = { shards: [], wrote: false, recordShard: NO_RECORDS, recordEnd: 0, ranMs: 0 };

const nothing = (reply: ReplyWriter): void => reply.nullArray();

/** Tracks one worker's blocked clients and their timeouts, and sends each client's reply when it is unblocked. */
export class BlockedClients implements WaitingClients {
  /** The waiter queues of each shard. */
  readonly queues: readonly WaiterQueues[];
  /** SERVED messages for clients that this thread has unblocked. They are sent at the end of the quantum. */
  readonly outgoing: Served[] = [];
  private readonly deps: BlockedClientsDeps;
  private answers: BlockedAnswers | null = null;
  /**
   * The blocked commands by session id. This includes clients that have disconnected, until their SERVED message
   * arrives.
   */
  private readonly blocked = new Map<number, BlockedCommand>();
  private readonly deadlines = new DeadlineQueue<BlockedCommand>();
  /** When `expire` will be called, monotonic ms. */
  private scheduledMs = NEVER_MS;
  /** The blocked commands that wait for journal positions (`awaited`). */
  private readonly awaitingJournals = new Set<BlockedCommand>();

  constructor(deps: BlockedClientsDeps) {
    this.deps = deps;
    this.queues = deps.queues;
  }

  attach(answers: BlockedAnswers): void {
    this.answers = answers;
  }

  /** True if no client of this worker is blocked and no SERVED message is waiting to be sent. */
  get isEmpty(): boolean {
    return this.blocked.size === 0 && this.outgoing.length === 0;
  }

  // ---- statistics for INFO, over all workers

  /** Returns the number of keys that clients wait for. */
  keyCount(): number {
    return this.queues.reduce((sum, queues) => sum + queues.keyCount(), 0);
  }

  /** Returns the number of keys whose deletion would unblock a client. */
  endCount(): number {
    return this.queues.reduce((sum, queues) => sum + queues.endCount(), 0);
  }

  // ---- begin

  /**
   * Blocks the session of the running command on the `keys` key arguments from `first` on. The command later runs again
   * with `args`. A `timeoutMs` of 0 means no timeout; with `runsAgain` the command runs again after the timeout.
   * Returns false if there is no memory.
   */
  block(
    ctx: Operation,
    session: Session,
    args: Args,
    first: number,
    keys: number,
    kind: number,
    timeoutMs: number,
    runsAgain: boolean,
  ): boolean {
    // A failed copy must not throw, because XREADGROUP may have created its consumer.
    let ownArgs = args;
    if (!tryAllocate(() => (ownArgs = args.copyOwned()))) return false;
    const ticket = this.deps.clients.newClaimTicket(session.record);
    const requests: ShardRequest[] = [];
    const who = this.requestOf(ctx, session, ticket);
    for (let arg = first; arg < first + keys; arg++) {
      if (this.waitFor(ctx, args, arg, kind, who, requests)) continue;
      this.deps.clients.claim(who.claimIndex, ticket);
      for (const { shard, request } of requests) this.queues[shard].drop(request);
      return false;
    }
    this.deps.cleanup.expect(requests.length + Math.floor(keys / THRESHOLDS.waitersPerStep));
    this.enter(session, ownArgs, ticket, requests, timeoutMs, nothing, null, runsAgain);
    return true;
  }

  private requestOf(ctx: Operation, session: Session, ticket: number): WaiterRequest {
    const { record, id, resp, noTouch, lastCommand: lastRow } = session;
    const options =
      (resp === 3 ? REQUEST_OPTION.resp3 : 0) |
      (noTouch ? REQUEST_OPTION.noTouch : 0) |
      (ctx.reads !== null && ctx.reads.readerWorker >= 0 ? REQUEST_OPTION.tracks : 0);
    const index = this.deps.clients.claimIndex(record);
    const { executor, reply } = this.answers!;
    return {
      claimIndex: index,
      ticket,
      worker: this.deps.worker,
      rowId: lastRow,
      db: ctx.db,
      options,
      record,
      sessionId: id,
      replyTag: executor.ctx.placement?.replyTagOf(session, reply) ?? '',
    };
  }

  private waitFor(
    ctx: Operation,
    args: Args,
    arg: number,
    kind: number,
    who: WaiterRequest,
    requests: ShardRequest[],
  ): boolean {
    const shard = ctx.shardOfArg[arg];
    const queues = this.queues[shard];
    let own = requests.find((request) => request.shard === shard);
    if (own === undefined) {
      const request = queues.request(who, args);
      if (request === 0) return false;
      own = { shard, request };
      requests.push(own);
    }
    return queues.wait(own.request, ctx.db, ctx.hashes[arg], args.buf, args.starts[arg], args.ends[arg], kind);
  }

  /** Blocks a command that waits for durable positions of journals, or only for its timeout (WAIT, WAITAOF). */
  blockUntil(
    session: Session,
    args: Args,
    timeoutMs: number,
    answer: (reply: ReplyWriter) => void,
    awaited: AwaitedJournals | null,
    reply: ReplyWriter,
  ): void {
    if (awaited !== null) {
      // Request the sync before checking durability (rule "register, then check again").
      this.awaitSync(session, awaited.positions);
      if (awaited.areDurable()) return answer(reply);
    }
    const ticket = this.deps.clients.newClaimTicket(session.record);
    this.enter(session, args.copyOwned(), ticket, [], timeoutMs, answer, awaited);
  }

  runAgainAfter(
    session: Session,
    args: Args,
    ms: number,
    unblocked: (session: Session, args: Args, reply: ReplyWriter) => void,
  ): void {
    const ownArgs = args.copyOwned();
    const ticket = this.deps.clients.newClaimTicket(session.record);
    this.enter(session, ownArgs, ticket, [], ms, (reply) => unblocked(session, ownArgs, reply), null, true);
  }

  private enter(
    session: Session,
    args: Args,
    ticket: number,
    requests: ShardRequest[],
    timeoutMs: number,
    timedOut: (reply: ReplyWriter) => void,
    awaited: AwaitedJournals | null,
    runsAgain = false,
  ): void {
    const nowMs = this.deps.nowMs();
    const deadlineMs = timeoutMs === 0 ? NEVER_MS : nowMs + timeoutMs;
    const command = this.answers!.executor.commands.byId[session.lastCommand];
    const blocked = {
      session,
      command,
      args,
      ticket,
      requests,
      timedOut,
      runsAgain,
      awaited,
      sinceMs: runsAgain ? deadlineMs : nowMs,
      deadlineMs,
      heapIndex: -1,
    };
    session.blocked = blocked;
    session.park();
    this.deps.clients.setFlag(session.record, CLIENT_FLAG.blocked, true);
    this.blocked.set(session.id, blocked);
    if (awaited !== null) this.awaitingJournals.add(blocked);
    if (deadlineMs === NEVER_MS) return;
    this.deadlines.add(blocked);
    this.reschedule();
  }

  private reschedule(): void {
    const { first } = this.deadlines;
    if (first === undefined || first.deadlineMs >= this.scheduledMs) return;
    this.scheduledMs = first.deadlineMs;
    this.deps.schedule(first.deadlineMs);
  }

  // ---- unblocking by this thread

  /** Unblocks the clients whose timeout has elapsed. */
  expire(): void {
    const now = this.deps.nowMs();
    this.scheduledMs = NEVER_MS;
    for (let due = this.deadlines.first; due !== undefined && due.deadlineMs <= now; due = this.deadlines.first) {
      this.deadlines.remove(due);
      if (!this.claim(due)) continue;
      if (due.awaited?.areDurable() === false) due.session.server.ownCounters[COUNTER.waitTimeouts]++;
      if (due.runsAgain) this.runAgain(due);
      else this.answer(due, due.timedOut);
    }
    this.reschedule();
  }

  /** Runs the command again with the rest of its timeout. The client stays parked meanwhile, and may block anew. */
  private runAgain(blocked: BlockedCommand): void {
    const { session, command, args } = blocked;
    if (!this.end(blocked)) return;
    this.answers!.runAgain(
      session,
      withHandlers(command),
      resumedAfter(command, args, this.deps.nowMs() - blocked.sinceMs),
    );
  }

  /** Unblocks the clients whose awaited journal positions are now durable. */
  checkJournals(): void {
    if (this.awaitingJournals.size === 0) return;
    this.endDurable();
    if (this.awaitingJournals.size === 0) return;
    // Request the syncs, and only then check durability again (rule "register, then check again").
    for (const { session, awaited } of this.awaitingJournals) this.awaitSync(session, awaited!.positions);
    this.endDurable();
  }

  /**
   * Requests a sync of `positions` unless they are already synced, as when the client only waits for replicas.
   * Otherwise each sync would wake this thread, which would request another sync, in an endless loop.
   */
  private awaitSync({ server }: Session, positions: readonly number[]): void {
    if (!areSynced(server.journals, positions)) this.answers!.executor.latching.awaitJournal(positions);
  }

  private endDurable(): void {
    for (const blocked of this.awaitingJournals) if (blocked.awaited!.areDurable()) this.endNow(blocked);
  }

  /** Unblocks a client that `blockUntil` blocked, without waiting for its timeout. */
  endNow(blocked: BlockedCommand): void {
    if (this.claim(blocked)) this.answer(blocked, blocked.timedOut);
  }

  /**
   * Takes the client's claim word. Returns false if another thread has already unblocked the client, in which case a
   * SERVED message will arrive.
   */
  private claim({ session, ticket }: BlockedCommand): boolean {
    return this.deps.clients.claim(this.deps.clients.claimIndex(session.record), ticket);
  }

  /** Unblocks a client without sending a reply, on RESET or disconnect. */
  leave(session: Session): void {
    const { blocked } = session;
    if (blocked !== null && !this.cancel(blocked)) this.detach(blocked);
  }

  cancel(blocked: BlockedCommand): boolean {
    if (!this.claim(blocked)) return false;
    this.detach(blocked);
    this.forget(blocked);
    return true;
  }

  /** Ends the wait of a client that has been claimed. Returns false if the client has disconnected. */
  private end(blocked: BlockedCommand): boolean {
    const { peer, record } = blocked.session;
    this.detach(blocked);
    this.forget(blocked);
    if (peer !== null) this.deps.clients.setFlag(record, CLIENT_FLAG.blocked, false);
    return peer !== null;
  }

  private detach(blocked: BlockedCommand): void {
    blocked.session.blocked = null;
    this.deadlines.remove(blocked);
    this.awaitingJournals.delete(blocked);
  }

  private forget(blocked: BlockedCommand): void {
    this.blocked.delete(blocked.session.id);
    if (blocked.requests.length > 0) this.deps.cleanup.add(this.removeRequests(blocked.requests));
  }

  private *removeRequests(requests: readonly ShardRequest[]): CleanupSteps {
    for (const { shard, request } of requests) {
      const latch = this.deps.latches[shard];
      for (let isGone = false; !isGone;) {
        while (!latchFor(latch)) yield false;
        isGone = this.queues[shard].drop(request, THRESHOLDS.waitersPerStep);
        latch.release();
        yield true;
      }
    }
  }

  // ---- unblocking by another thread, or by a command on this thread

  /**
   * Implements CLIENT UNBLOCK for a client of any thread. Returns false if client `id`, whose shared record is
   * `record`, is not blocked.
   */
  unblock(record: number, id: number, withError: boolean): boolean {
    const { clients } = this.deps;
    const ticket = clients.claimTicket(record);
    // The ticket is read before the id, so if the record is reused in between, the ticket is stale and cannot claim the
    // new client.
    if ((ticket & 1) !== 0 || clients.read(record)?.id !== id) return false;
    if (!clients.claim(clients.claimIndex(record), ticket)) return false;
    const kind = withError ? SERVED_KIND.error : SERVED_KIND.timeout;
    const worker = clients.workerOf(record);
    const reply = Buffer.alloc(0);
    this.outgoing.push({ ...NO_COMMAND, worker, sessionId: id, ticket, kind, droppedShard: -1, reply });
    return true;
  }

  /**
   * Unblocks blocked writes with an error after this server has become a replica, because only the master may pop
   * elements. WAIT and WAITAOF are also unblocked: a resynchronization may discard their writes, and the offsets of the
   * new replication history would wrongly confirm them.
   */
  endWrites(): void {
    for (const blocked of [...this.blocked.values()])
      if ((blocked.command.isWrite || blocked.awaited !== null) && this.claim(blocked))
        this.answer(blocked, (to) => to.error(ROLE_CHANGED));
  }

  /**
   * Runs the blocked commands that `isAffected` selects again, so that the placement can send them to the node
   * that serves their shards now. Returns false if another thread has claimed such a client and its SERVED message is
   * still outstanding.
   */
  retry(isAffected: (blocked: BlockedCommand) => boolean): boolean {
    let hasEnded = true;
    for (const blocked of [...this.blocked.values()]) {
      if (!isAffected(blocked)) continue;
      if (this.claim(blocked)) this.runAgain(blocked);
      else hasEnded = false;
    }
    return hasEnded;
  }

  /**
   * Unblocks each client that waits for keys and for which `refuse` returns an error, with that error as the reply.
   * Called by a placement when this node loses slots.
   */
  endRefused(refuse: (blocked: BlockedCommand) => string | null): void {
    for (const blocked of [...this.blocked.values()]) {
      const error = blocked.requests.length === 0 ? null : refuse(blocked);
      if (error !== null && this.claim(blocked)) this.answer(blocked, (to) => to.error(error));
    }
  }

  /** Handles a SERVED message. */
  deliver(served: Served): void {
    const blocked = this.blocked.get(served.sessionId);
    if (blocked === undefined || blocked.ticket !== served.ticket) {
      throw new Error(`received a SERVED message for client ${served.sessionId}, which is not blocked`);
    }
    blocked.requests = blocked.requests.filter(({ shard }) => shard !== served.droppedShard);
    const { reply } = served;
    if (reply[0] === DENIED[0] && reply.subarray(0, DENIED.length).equals(DENIED)) this.logDenial(blocked);
    if (served.kind === SERVED_KIND.again) this.runAgain(blocked);
    else if (served.kind === SERVED_KIND.timeout) this.answer(blocked, blocked.timedOut);
    else if (served.kind === SERVED_KIND.error) this.answer(blocked, (to) => to.error(UNBLOCKED));
    else this.answer(blocked, (to) => (reply.length === 0 ? to.truncate(1) : to.raw(reply, 0, reply.length)), served);
  }

  /** Adds an entry to ACL LOG for a command that another thread has refused. */
  private logDenial({ session, command, args }: BlockedCommand): void {
    session.server.users.sync();
    refuseByRights(session, command, args);
  }

  /**
   * Unblocks the client and sends the reply that `write` produces. The third parameter describes the command that
   * served the client, so that the reply can wait for its changes (rule "durable before visible").
   */
  private answer(
    blocked: BlockedCommand,
    write: (reply: ReplyWriter) => void,
    { shards, wrote, recordShard, recordEnd, ranMs }: CommandOutcome = NO_COMMAND,
  ): void {
    const { session, command, args } = blocked;
    const { executor, reply, calls, replies } = this.answers!;
    if (!this.end(blocked)) return;
    for (const shard of shards) executor.dependencies.touch(shard);
    // Even a timeout reveals that the keys were empty, so the reply must wait for their shards.
    for (const { shard } of blocked.requests) {
      executor.dependencies.touch(shard);
      executor.dependencies.ledger?.use(shard);
    }
    const start = reply.mark();
    if (wrote) executor.dependencies.markWrite(command, start);
    const kept = reply.resp;
    reply.resp = session.resp;
    try {
      write(reply);
    } catch (error) {
      if (!isAllocationFailure(error)) throw error;
      reply.truncate(1);
    }
    calls.endParkedCall(session, command, args, reply, start, ranMs, CALLER.unblocked);
    const late = { recordShard, recordEnd, waitedMs: this.deps.nowMs() - blocked.sinceMs };
    replies.finish(session, command, start, args, late, shards[0] ?? blocked.requests[0]?.shard ?? 0);
    reply.resp = kept;
    replies.complete(session, start);
  }
}

// ---- deadlines
//
// A priority queue by deadline.

export interface Due {
  /** The deadline, in monotonic ms. */
  deadlineMs: number;
  /** The item's index in the heap, or -1 if it is not queued. Maintained by the queue. */
  heapIndex: number;
}

/**
 * A binary min-heap ordered by deadline. Each item stores its heap index, so that any item can be removed. `heapIndex`
 * must be -1 while an item is not in a queue.
 */
class DeadlineQueue<T extends Due> {
  private readonly heap: T[] = [];

  /** The item with the earliest deadline. */
  get first(): T | undefined {
    return this.heap[0];
  }

  add(item: T): void {
    item.heapIndex = this.heap.push(item) - 1;
    this.siftUp(item);
  }

  /** Does nothing if the item is not in the queue. */
  remove(item: T): void {
    const { heapIndex } = item;
    if (heapIndex < 0) return;
    const last = this.heap.pop()!;
    item.heapIndex = -1;
    if (last === item) return;
    this.put(last, heapIndex);
    this.siftUp(last);
    this.siftDown(last);
  }

  private put(item: T, heapIndex: number): void {
    this.heap[heapIndex] = item;
    item.heapIndex = heapIndex;
  }

  private siftUp(item: T): void {
    while (item.heapIndex > 0) {
      const { heapIndex } = item;
      const parent = this.heap[(heapIndex - 1) >> 1];
      if (parent.deadlineMs <= item.deadlineMs) return;
      this.put(item, parent.heapIndex);
      this.put(parent, heapIndex);
    }
  }

  private siftDown(item: T): void {
    for (;;) {
      const { heapIndex } = item;
      const left = this.heap[heapIndex * 2 + 1];
      const right = this.heap[heapIndex * 2 + 2];
      if (left === undefined) return;
      const child = right !== undefined && right.deadlineMs < left.deadlineMs ? right : left;
      if (item.deadlineMs <= child.deadlineMs) return;
      this.put(item, child.heapIndex);
      this.put(child, heapIndex);
    }
  }
}
