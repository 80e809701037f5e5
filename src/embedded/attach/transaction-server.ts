/**
 * Serves the transactions of callers on other threads (transaction-messages.ts). No latch may be held across an event
 * loop iteration, so the server's thread blocks on the caller's ring from BEGIN until the commit, the rollback, the
 * caller's termination, or the deadline.
 *
 * Invariant 1: the channel listeners only buffer their input, because the rings are also polled inside a transaction.
 * Invariant 2: at most one transaction begins per event loop iteration, so other clients are served in between.
 */

import { tryAllocate } from '../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { systemScheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { OpenTransaction } from '../../engine/api/session/open-transaction.ts';
import { Args } from '../../resp/args.ts';
import { ReplySplitter } from '../../resp/reply-splitter.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import type { Connection } from '../../server/net/connection.ts';
import { MAX_CLIENT_ARGUMENTS } from '../../server/net/connection-limits.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import { TOO_MANY } from '../../server/net/refused-connections.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { timeoutReason } from '../db/transactions/transaction.ts';
import { realUptime } from '../shared-clock.ts';
import { type Channel, type ChannelListener, Channels } from './channels.ts';
import { bellOf, SLOT, type SlotMemory } from './link-memory.ts';
import { BEGUN, controlWords, endMessage, isControlMessage } from './transaction-messages.ts';

/**
 * The interval at which an open transaction that is waiting for input checks whether the caller's thread has
 * terminated.
 */
const LIVENESS_CHECK_MS = 10;
const MULTI_EXEC = '*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nEXEC\r\n';
const NO_MEMORY = 'the server could not allocate memory for a command or its reply';

/** The server's state of one channel. */
class Caller implements ChannelListener {
  readonly channel: Channel;
  readonly input = new ReplySplitter();
  /** The client that runs MULTI and EXEC, or null before the first BEGIN. */
  connection: Connection | null = null;
  /** The number of replies to MULTI and EXEC that are still outstanding on `connection`. */
  owedReplies = 0;
  /** True after input was dropped for lack of memory. */
  hasGap = false;
  private readonly onChange: (caller: Caller) => void;

  constructor(channel: Channel, onChange: (caller: Caller) => void) {
    this.channel = channel;
    this.onChange = onChange;
  }

  get isClosed(): boolean {
    return this.channel.listener === null || this.hasGap;
  }

  onBytes(buf: Buffer, start: number, end: number): void {
    this.hasGap ||= !tryAllocate(() => this.input.add(copyOf(buf, start, end)));
    this.onChange(this);
  }

  onSent(): void {}

  onClosed(): void {
    this.onChange(this);
  }
}

/**
 * The server end of one slot's transaction rings. Call `close` when the slot's thread terminates or the server stops.
 */
export class TransactionServer {
  private readonly worker: WorkerThread;
  private readonly name: string;
  private readonly mayBegin: () => boolean;
  private readonly words: Int32Array;
  private readonly beginBell: Doorbell;
  private readonly transactionBell: Doorbell;
  private readonly channels: Channels;
  /** The callers with new input or a closed channel, oldest first. */
  private readonly ready = new Set<Caller>();
  private readonly reader = new RequestReader(MAX_CLIENT_ARGUMENTS);

  /**
   * `name` is the client name in CLIENT LIST. While `mayBegin` returns false, a BEGIN is answered by closing its
   * channel.
   */
  constructor(worker: WorkerThread, slot: SlotMemory, name: string, mayBegin = (): boolean => true) {
    this.worker = worker;
    this.name = name;
    this.mayBegin = mayBegin;
    this.words = new Int32Array(slot.words);
    this.beginBell = new Doorbell(this.words, SLOT.beginBell);
    this.transactionBell = new Doorbell(this.words, SLOT.transactionBell);
    this.channels = new Channels({
      input: slot.transactionRequests,
      output: slot.transactionReplies,
      bell: bellOf(slot),
      accept: (channel) => (channel.listener = new Caller(channel, (caller) => this.ready.add(caller))),
    });
    this.reader.authenticated = true;
    this.beginBell.listen(
      worker.host.guard(() => this.poll(), false),
      systemScheduler,
    );
  }

  /** Stops serving. With `isServerRunning` it also closes the callers' connections. */
  close(isServerRunning: boolean): void {
    this.beginBell.close();
    this.channels.end();
    if (isServerRunning) for (const caller of this.ready) caller.connection?.close();
  }

  /** Reads the rings, and begins at most one transaction. Returns true if more work is pending. */
  private poll(): boolean {
    const hasMore = this.channels.poll();
    for (const caller of this.ready) {
      this.ready.delete(caller);
      if (this.serve(caller)) break;
    }
    return hasMore || this.ready.size > 0;
  }

  /** Handles the input of a caller outside a transaction. Returns true if a transaction has begun. */
  private serve(caller: Caller): boolean {
    while (!caller.isClosed && caller.input.next()) {
      const message = caller.input.current();
      const [verb, timeoutMs, onceName = '', onceNumber = 0] = isControlMessage(message) ? controlWords(message) : [];
      if (verb !== 'BEGIN') continue;
      if (!this.mayBegin()) this.channels.close(caller.channel);
      else {
        this.begin(caller, Number(timeoutMs), onceName, Number(onceNumber));
        return true;
      }
    }
    if (!caller.isClosed) return false;
    this.channels.close(caller.channel);
    caller.connection?.close();
    return false;
  }

  /**
   * Sends MULTI and EXEC on the caller's connection, with `runBody` as the transaction body. Like any EXEC, this EXEC
   * may be parked, in which case the body runs later.
   */
  private begin(caller: Caller, timeoutMs: number, onceName: string, onceNumber: number): void {
    const connection = (caller.connection ??= this.connect(caller));
    if (connection === null) return this.send(caller, endMessage(Buffer.from(TOO_MANY)));
    const { session } = connection;
    session.transactionBody = (transaction) => this.runBody(caller, transaction, timeoutMs);
    session.onceName = onceName;
    session.onceNumber = onceNumber;
    caller.owedReplies = 2;
    connection.onBytes(Buffer.from(MULTI_EXEC), 0, MULTI_EXEC.length);
  }

  private connect(caller: Caller): Connection | null {
    const replies = new ReplySplitter();
    const socket = new SinkSocket({
      onReplies: (buf, start, end) => {
        replies.add(copyOf(buf, start, end));
        while (replies.next()) if (--caller.owedReplies === 0) this.send(caller, endMessage(replies.current()));
        return true;
      },
      onClosed: () => this.channels.close(caller.channel),
    });
    const connection = this.worker.clients.openInProcess(socket);
    if (connection !== null) makeOwnClient(connection.session, this.name);
    return connection;
  }

  /**
   * The TransactionBody: executes the caller's commands as they arrive. Returns true after COMMIT, and false after
   * ROLLBACK or an abort.
   */
  private runBody(caller: Caller, transaction: OpenTransaction, timeoutMs: number): boolean {
    const deadlineMs = realUptime() + timeoutMs;
    const args = new Args();
    let db = 0;
    this.send(caller, BEGUN);
    while (transaction.abortReason === null) {
      const leftMs = deadlineMs - realUptime();
      if (leftMs <= 0) transaction.abort(timeoutReason(timeoutMs));
      else if (caller.isClosed || Atomics.load(this.words, SLOT.hasDied) !== 0)
        transaction.abort('the caller disconnected');
      else if (!caller.input.next()) this.awaitInput(caller, leftMs);
      else if (!isControlMessage(caller.input.buf, caller.input.start)) this.call(caller, transaction, args, db);
      else {
        const [verb, argument] = controlWords(caller.input.current());
        if (verb !== 'SELECT') return verb === 'COMMIT';
        db = Number(argument);
      }
    }
    return false;
  }

  private awaitInput(caller: Caller, maxMs: number): void {
    this.ready.delete(caller);
    const hasMore = this.channels.poll();
    if (!hasMore && !this.ready.has(caller)) this.transactionBell.waitSync(Math.min(maxMs, LIVENESS_CHECK_MS));
  }

  /** Runs the caller's current message, which is a command, and sends the reply. */
  private call(caller: Caller, transaction: OpenTransaction, args: Args, db: number): void {
    const { reader } = this;
    const { buf, start, end } = caller.input;
    let next = -1;
    reader.maxBulkBytes = this.worker.limits.bulkBytes;
    if (!tryAllocate(() => (next = reader.read(buf, start, end, args)))) return transaction.abort(NO_MEMORY);
    if (next < 0) return transaction.abort(`the server cannot parse a command: ${reader.error}`);
    transaction.call(args, db);
    if (transaction.abortReason !== null) return;
    const { reply } = transaction;
    if (!tryAllocate(() => this.send(caller, copyOf(reply.buf, 0, reply.pos)))) transaction.abort(NO_MEMORY);
  }

  /** Sends `bytes` to the caller. The buffer may be queued, so it must not be modified afterwards. */
  private send({ channel }: Caller, bytes: Buffer): void {
    this.channels.send(channel, bytes, 0, bytes.length);
  }
}
