/**
 * Serves blocked clients after a command has changed the keys that they wait for: at the end of that command, under its
 * latches, in FIFO order (rule "serve before release"). Blocked clients are served in a separate command context, under
 * the latches that are already held: the client's command is loaded from the queue, the client is claimed, the handler
 * runs, and the effects are published. That can in turn make keys of other clients ready.
 *
 *   command publishes ──► ready: its keys that clients wait for ──► serve: per key, client after client ──► the latches are released
 *
 * If a client needs another shard (BLMOVE), this thread spins on that shard's latch for a few microseconds. If the
 * latch stays busy, the key's shard is marked as *settling* (INTEREST.settling), and no other command runs in it until
 * this thread has acquired both latches. The event loop calls `settle` for that, and holds no latch while it waits.
 *
 * The alternative would be to acquire, before each write, all latches that a blocked client of the shard might need.
 * The settling bit costs other commands only one test of a word that they read anyway.
 *
 * Invariant 1: no command runs between a change and the serving of the clients that wait for it, so no other command
 *              can take the element.
 * Invariant 2: a client is claimed only once its command is certain to reply, and before anything changes.
 * Invariant 3: the SERVED message for a claimed client is sent after the latches are released
 *              (rule "nothing fails under a latch").
 * Invariant 4: a shard has INTEREST.settling while `SHARD.settlers`, the number of threads with unserved clients in
 *              that shard, is not 0.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { TYPE_LIST, TYPE_SORTED_SET, TYPE_STREAM } from '../../../storage/keyspace/entry.ts';
import type { LatchSet } from '../../../storage/shard/latch-set.ts';
import { ShardList } from '../../../storage/shard/shard-list.ts';
import { INTEREST, PROCESS, SHARD, STATE } from '../../../storage/shard/shared-memory.ts';
import {
  REQUEST_OPTION,
  WAITER_KIND,
  type WaiterQueues,
  type WaiterRequest,
} from '../../../storage/shard/waiter-queues.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Users } from '../../acl/users.ts';
import type { Command } from '../../api/command.ts';
import { NOTHING_PREPARED } from '../../api/command-steps.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { removeExpiredKey } from '../../api/records/expired-keys.ts';
import type { ClientRecords } from '../../stats/client-records.ts';
import { refuseRemotely } from '../admit/rights.ts';
import { NO_RECORDS } from '../reply/reply-ledger.ts';
import { SERVED_KIND, type Served } from '../rings/ring-transport.ts';
import type { Executor } from '../run/executor.ts';
import { ROLE_CHANGED } from './blocked-clients.ts';

const FIRST_REPLY_BYTES = 4096;

/** The type of key that a client waits for, by WAITER_KIND. */
const TYPE_OF_KIND: readonly number[] = [0, TYPE_LIST, TYPE_SORTED_SET, TYPE_STREAM, TYPE_STREAM];
const ABSENT = -1;

// These are the outcomes of serving one client.
const SERVED = 0;
const SKIPPED = 1;
const UNSETTLED = 2;

export interface ReadyKeysDeps {
  /** An executor that runs only the commands of blocked clients. */
  executor: Executor;
  /** The waiter queues of each shard. */
  queues: readonly WaiterQueues[];
  clients: ClientRecords;
  users: Users;
  /** The list to which the SERVED messages are appended (BlockedClients.outgoing). */
  outgoing: Served[];
  uptimeMs: () => number;
  /** Returns the time in unix ms. */
  nowMs: () => number;
}

/**
 * Serves blocked clients for one worker. `changed`, `flushing` and `swapping` only mark keys as ready; `serve` then
 * serves the clients.
 */
export class ReadyKeys {
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly queues: readonly WaiterQueues[];
  private readonly deps: ReadyKeysDeps;
  /** The queue of ready keys (interest table entries) and their shards. Elements before `head` have been processed. */
  private readonly readyShards: number[] = [];
  private readonly readyEntries: Handle[] = [];
  private head = 0;
  private serving = false;
  private readonly latched: LatchSet;
  /**
   * The ready keys (shard and entry) whose next client needs a busy latch. `needed` flags the shards to latch for them.
   */
  private unsettledShards: number[] = [];
  private unsettledEntries: Handle[] = [];
  private readonly needed: Uint8Array;
  /** A flag for each shard: 1 if it is settling because of this thread. */
  private readonly settling: Uint8Array;
  private readonly wanted: ShardList;
  private attempts = 0;
  private readonly args = new Args();
  private readonly reply = new ReplyWriter(FIRST_REPLY_BYTES);
  private readonly who: WaiterRequest = {
    claimIndex: 0,
    ticket: 0,
    worker: 0,
    rowId: 0,
    db: 0,
    options: 0,
    record: 0,
    sessionId: 0,
    replyTag: '',
  };

  constructor(deps: ReadyKeysDeps) {
    this.deps = deps;
    this.executor = deps.executor;
    this.ctx = deps.executor.ctx;
    this.queues = deps.queues;
    this.latched = deps.executor.latched;
    this.needed = new Uint8Array(this.ctx.shards);
    this.settling = new Uint8Array(this.ctx.shards);
    this.wanted = new ShardList(this.ctx.shards);
  }

  // ---- ready keys

  /** Marks a changed key of a held shard as ready if clients wait for it. They are served at the end of the command. */
  changed(shard: number, db: number, hash: number, buf: Buffer, start: number, end: number): void {
    const queues = this.queues[shard];
    const entry = queues.entryOf(db, hash, buf, start, end);
    if (entry !== 0) this.ready(shard, entry);
  }

  private ready(shard: number, entry: Handle): void {
    if (!this.queues[shard].markReady(entry)) return;
    this.readyShards.push(shard);
    this.readyEntries.push(entry);
  }

  /**
   * Call before a database is flushed. Marks the keys whose deletion unblocks a client, and returns true if there are
   * any.
   */
  flushing(shard: number, db: number): boolean {
    return this.queues[shard].endCount() > 0 && this.changedAll(shard, db, -1);
  }

  /**
   * Call before database `db` is swapped with `other`. Marks the keys in `db` whose clients the swap may unblock, and
   * returns true if there are any.
   */
  swapping(shard: number, db: number, other: number): boolean {
    return this.changedAll(shard, db, other);
  }

  private changedAll(shard: number, db: number, other: number): boolean {
    const queues = this.queues[shard];
    const { table } = queues;
    table.collect(db);
    let any = false;
    for (const entry of table.found) {
      if (queues.first(entry) === 0) continue;
      const comes = other >= 0 && table.keyOf(entry, other) !== 0;
      if (!comes && !queues.isEndAwaited(entry)) continue;
      this.ready(shard, entry);
      any = true;
    }
    return any;
  }

  // ---- serving

  /** Serves the clients of all ready keys, under the latches of the operation that has just published its effects. */
  serve(): void {
    if (!this.serving && this.head < this.readyEntries.length) this.ctx.reads!.preserving(this.serveReady);
  }

  private readonly serveReady = (): void => {
    const { executor } = this;
    this.serving = true;
    // Reread the clock, because the command may have been slow. As in Redis, a key that has expired meanwhile is not
    // served.
    executor.time.quantumClockMs = this.deps.nowMs();
    const latchedBefore = this.latched.shards.count;
    while (this.head < this.readyEntries.length) {
      const at = this.head++;
      const nowMs = executor.time.advance(this.readyShards[at], executor.time.quantumClockMs);
      this.serveKey(this.readyShards[at], this.readyEntries[at], nowMs);
    }
    this.head = this.readyShards.length = this.readyEntries.length = 0;
    this.updateSettling();
    this.latched.release(latchedBefore);
    this.serving = false;
  };

  private serveKey(shard: number, entry: Handle, nowMs: number): void {
    const queues = this.queues[shard];
    const { ks } = queues.table;
    for (let waiter = queues.first(entry); waiter !== 0;) {
      const h = queues.keyOf(entry, nowMs);
      const type = h === 0 ? ABSENT : ks.typeOf(h);
      if (h === 0) this.removeIfExpired(shard, entry, nowMs);
      if (type === ABSENT && !queues.isEndAwaited(entry)) break;
      const next = queues.next(waiter);
      const kind = queues.kindOf(waiter);
      if (kind === WAITER_KIND.group || TYPE_OF_KIND[kind] === type) {
        if (this.serveWaiter(shard, waiter) === UNSETTLED) {
          // Stop here, because later clients must not overtake this client.
          this.unsettledShards.push(shard);
          this.unsettledEntries.push(entry);
          return;
        }
      }
      waiter = next;
    }
    queues.unmarkReady(entry);
  }

  /** Deletes the key if it still exists but has expired, as any key lookup would. */
  private removeIfExpired(shard: number, entry: Handle, nowMs: number): void {
    const { ctx, executor } = this;
    const queues = this.queues[shard];
    const db = queues.databaseOf(entry);
    const h = queues.table.keyOf(entry, db);
    if (h === 0) return;
    executor.router.selectShard(shard);
    ctx.beginBackground(db, nowMs, false);
    removeExpiredKey(ctx, queues.table.ks, db, h);
    executor.publishBackground();
  }

  private serveWaiter(shard: number, waiter: Handle): number {
    const { executor, ctx, who, args, reply } = this;
    const queues = this.queues[shard];
    const request = queues.requestOf(waiter);
    queues.load(request, who);
    if (!this.deps.clients.isClaimable(who.claimIndex, who.ticket)) {
      queues.unlink(waiter);
      return SKIPPED;
    }
    // The worker of a killed client may not have closed it yet, and the element would be lost.
    if (this.deps.clients.killWanted(who.record)) return SKIPPED;
    const command = executor.commands.byId[who.rowId];
    queues.loadArgs(request, args);
    executor.router.route(command, args, who.db);
    // If this node may no longer change the shard, the client's own thread sends the command to the node that may.
    const isMisplaced = command.isWrite && !ctx.leads(shard);
    const refusal = isMisplaced ? null : this.refuse(command);
    if (isMisplaced || refusal !== null) executor.router.selectShard(shard);
    else if (!this.latchFor(command)) return UNSETTLED;
    this.begin();
    reply.rewind(0);
    reply.max = executor.memory.maxReplyBytes;
    reply.resp = (who.options & REQUEST_OPTION.resp3) !== 0 ? 3 : 2;
    const isReady = command.spec.isReady;
    const cannotRun =
      isMisplaced || (executor.time.isOperationAhead && executor.time.waitsForTime(command.isWrite, ctx.nowMs));
    if (refusal === null && !cannotRun && isReady !== undefined && !isReady(ctx, args)) {
      // `isReady` may have removed expired keys.
      executor.publishBackground();
      return SKIPPED;
    }
    if (!this.deps.clients.claim(who.claimIndex, who.ticket)) {
      queues.unlink(waiter);
      return SKIPPED;
    }
    const began = this.deps.uptimeMs();
    const mustWait =
      cannotRun || ((ctx.listening & INTEREST.locks) !== 0 && executor.locks.blocksCommand(command, args));
    let isRecorded = false;
    if (refusal !== null) reply.error(refusal);
    else if (mustWait) executor.publishBackground();
    else isRecorded = this.run(command);
    const ranMs = this.deps.uptimeMs() - began;
    const own: number[] = [];
    for (let i = 0; i < ctx.commandShards.count; i++) own.push(ctx.commandShards.ids[i]);
    const isGone = queues.drop(request, THRESHOLDS.waitersPerStep);
    this.deps.outgoing.push({
      worker: who.worker,
      sessionId: who.sessionId,
      ticket: who.ticket,
      kind: mustWait && refusal === null ? SERVED_KIND.again : SERVED_KIND.reply,
      droppedShard: isGone ? shard : -1,
      wrote: command.isWrite && refusal === null,
      recordShard: isRecorded && command.isWrite ? ctx.keyChanges.lastShard : NO_RECORDS,
      recordEnd: ctx.keyChanges.lastEnd,
      ranMs,
      shards: own,
      // A truncated reply is sent as an empty reply.
      reply: reply.copyFrom(0) ?? Buffer.alloc(0),
    });
    reply.rewind(0);
    return SERVED;
  }

  /**
   * Returns an error if the client's command may no longer run, because the server or the rights of its user have
   * changed while it waited.
   */
  private refuse(command: Command): string | null {
    if (command.isWrite && (this.ctx.process[PROCESS.state] & STATE.readOnly) !== 0) return ROLE_CHANGED;
    const user = this.deps.users.withNumber(this.deps.clients.userNumber(this.who.record));
    return user === null || user.isUnrestricted ? null : refuseRemotely(user, command, this.args, this.who.db);
  }

  /**
   * Removes the unlatched shards from the command's shards, or tries to latch them if the command needs all its keys.
   * If a latch is busy, flags the command's shards in `needed` and returns false.
   */
  private latchFor(command: Command): boolean {
    const { executor, latched, wanted } = this;
    const { commandShards } = this.ctx;
    const before = latched.shards.count;
    wanted.count = 0;
    for (let i = 0; i < commandShards.count; i++) {
      const shard = commandShards.ids[i];
      if (!latched.has(shard)) {
        if (command.spec.needsAllKeys !== true) continue;
        if (!latched.tryAcquire(shard, true) || this.isSettling(shard)) {
          latched.release(before);
          for (const one of commandShards) this.needed[one] = 1;
          return false;
        }
        executor.dependencies.touch(shard);
      }
      wanted.add(shard);
    }
    executor.router.selectShards(wanted);
    return true;
  }

  /** Begins the client's command. Its time is not before that of its shards (rule "time per shard"). */
  private begin(): void {
    const { executor, ctx, args, reply, who } = this;
    ctx.begin(args, reply, who.db, executor.time.enter(), (who.options & REQUEST_OPTION.noTouch) !== 0);
    // `isReady` only reads.
    ctx.writes = false;
    ctx.reads?.beginRemote(who.record, who.worker, (who.options & REQUEST_OPTION.tracks) !== 0);
  }

  /** Runs the client's command. Returns true if it has written records to a journal. */
  private run(command: Command): boolean {
    const { executor, args, reply } = this;
    executor.runCommand(command, args, reply, NOTHING_PREPARED);
    const isRecorded = executor.publishRequest(command, reply, 0, 0, this.who.replyTag);
    if (isRecorded) executor.dependencies.wrote = true;
    if (executor.large.active) executor.finishLarge(reply, 0, command);
    return isRecorded;
  }

  // ---- settling

  private isSettling(shard: number): boolean {
    return this.ctx.isSettling(shard) && this.settling[shard] === 0;
  }

  /** Sets or clears INTEREST.settling of the latched shards. */
  private updateSettling(): void {
    const { unsettledShards, settling, ctx } = this;
    for (let shard = 0; shard < ctx.shards; shard++) {
      if (!this.latched.has(shard)) continue;
      const is = unsettledShards.includes(shard) ? 1 : 0;
      if (is === settling[shard]) continue;
      settling[shard] = is;
      const words = ctx.headerWords[shard];
      words[SHARD.settlers] += is === 1 ? 1 : -1;
      if (words[SHARD.settlers] === 0) words[SHARD.interest] &= ~INTEREST.settling;
      else words[SHARD.interest] |= INTEREST.settling;
    }
  }

  /** True if some blocked clients are waiting for `settle`, because they need a latch that was busy. */
  get isUnsettled(): boolean {
    return this.unsettledEntries.length > 0;
  }

  /**
   * Tries to get all latches that are needed, and serves the clients. Returns false if one was busy; this thread will
   * then be woken. With `mayPrioritize` it may request priority after several failures (rule "wait without latches").
   */
  settle(mayPrioritize: boolean): boolean {
    const { ctx, executor, needed, settling, wanted } = this;
    wanted.select((shard) => needed[shard] !== 0 || settling[shard] !== 0);
    const priority = mayPrioritize && ++this.attempts > THRESHOLDS.attemptsBeforePriority;
    if (!executor.latching.acquireWaiting(wanted, priority)) return false;
    this.attempts = 0;
    for (const shard of wanted) executor.dependencies.touch(shard);
    executor.router.selectShards(wanted);
    executor.time.quantumClockMs = this.deps.nowMs();
    ctx.beginBackground(0, executor.time.enter(), false);
    for (const shard of this.unsettledShards) this.readyShards.push(shard);
    for (const entry of this.unsettledEntries) this.readyEntries.push(entry);
    this.unsettledShards = [];
    this.unsettledEntries = [];
    needed.fill(0);
    this.serve();
    this.latched.release();
    return !this.isUnsettled;
  }
}
