/**
 * One client connection: parses its input, runs its commands through the dispatcher, gives the replies to the outbox.
 *
 *   read buffer ──► onBytes ──► run ──► runCommands ──► endBatch ──► outbox ──► socket
 *                      │         │                         │
 *                      ▼         ▼                         ▼
 *                  UnparsedInput: partial frame, or commands that must wait ──► resume ──► run
 *
 * Input is parsed in the worker's read buffer. Only what cannot run yet is copied
 * (rule "waiting clients own their input").
 *
 * A batch ends after `limits.batchBytes` of replies or when its timer says so, and continues in a later event loop
 * iteration. No command runs while one is parked, or while the client is throttled by much unsent output (`isPaused`).
 *
 * Many clients send a whole pipeline before they read the first reply. So a paused connection still reads input
 * whenever the client may have to finish sending first (`acceptsInput`), up to client-query-buffer-limit.
 *
 * A connection that is to move to another worker pauses as soon as it is neutral, and leaves when its output has left
 * (`isLeaving`).
 *
 * Invariant 1: once the output is backed up, commands add no more of it than there is unparsed input, plus a batch and
 *              one reply.
 * Invariant 2: something always resumes a paused connection: the reply of the parked command, more input, or output
 *              that leaves the outbox or the kernel's queue. With a backlog alone, `resume` is scheduled.
 */

import { ERR } from '../../engine/api/errors.ts';
import type { Peer, Session } from '../../engine/api/session/session.ts';
import { ANSWERED, LATER } from '../../engine/api/session/verdict.ts';
import { NOT_EXPECTED, type PipelineReader } from '../../engine/dispatch/pipeline-reader.ts';
import type { SharedPushes } from '../../engine/pubsub/push-listener.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import type { Args } from '../../resp/args.ts';
import { NEED_MORE, PROTOCOL_ERROR, RequestReader } from '../../resp/request-reader.ts';
import { BatchTimer } from './batch-timer.ts';
import { MAX_ANONYMOUS_INPUT_BYTES, MAX_CLIENT_ARGUMENTS } from './connection-limits.ts';
import { ConnectionOutput, type OutputOwner } from './connection-output.ts';
import type { ConnectionThread } from './connection-thread.ts';
import { LocalSocket } from './local-socket.ts';
import type { ClientSocket } from './transport.ts';
import { UnparsedInput } from './unparsed-input.ts';

/** The number of commands between two readings of the clock within a batch (rule "time per shard"). */
const COMMANDS_PER_CLOCK = 64;

/** The destination of a connection that does not move. */
const STAYS = -2;

/** Serves one client on a worker: runs its commands in order, and enforces its input and output limits. */
export class Connection implements Peer, OutputOwner {
  readonly session: Session;
  private readonly socket: ClientSocket | LocalSocket;
  private readonly thread: ConnectionThread;
  private readonly reader = new RequestReader(MAX_CLIENT_ARGUMENTS);
  private readonly input: UnparsedInput;
  readonly output: ConnectionOutput;
  /** True if the connection closes as soon as its output has been sent. */
  private ending = false;
  /** True if the client will send nothing more. */
  private inputEnded = false;
  private resuming = false;
  private resumeScheduled = false;
  /** True while the output is backed up. */
  private draining = false;
  /** True if the unparsed input may begin with a whole command. */
  private hasBacklog = false;
  /** The size of the parked command's arguments. */
  private parkedBytes = 0;
  /** True while CLIENT LIST shows buffer sizes other than 0 for this client. */
  private showsSizes = false;
  private readonly timer: BatchTimer;
  /** True if this kind of socket cannot move to another thread. */
  readonly isFixed: boolean;
  /** The worker that the connection is to move to, or STAYS. */
  private destination = STAYS;
  private hasLoggedIn = false;
  /** The last result of PipelineReader.expect. */
  private expected = NOT_EXPECTED;

  constructor(socket: ClientSocket | LocalSocket, session: Session, thread: ConnectionThread, isFixed: boolean) {
    this.isFixed = isFixed;
    this.socket = socket;
    this.input = new UnparsedInput(thread.inputs);
    this.output = new ConnectionOutput(socket, this, thread);
    this.timer = new BatchTimer(thread, session);
    this.session = session;
    this.thread = thread;
    session.peer = this;
  }

  /** RESET does not make a client anonymous again, because it may still have long replies to read. */
  get isAnonymous(): boolean {
    return !(this.hasLoggedIn ||= this.session.authenticated || this.session.server.users.isOpen);
  }

  // ---- input

  /** Handles newly read bytes, see ByteSink. Returns false if the socket must not be read until it is resumed. */
  onBytes(buf: Buffer, start: number, end: number, freeFrom = 0): boolean {
    const { counters } = this.thread;
    counters[COUNTER.netInputBytes] += end - start;
    counters[COUNTER.readsProcessed]++;
    if (this.ending || this.closed) return false;
    this.thread.clientRecords.countRead(this.session.record, end - start);
    const { input } = this;
    if (this.isPaused) {
      this.append(buf, start, end);
      this.hasBacklog = true;
      // A client that sends is not idle.
      this.session.nowMs = this.thread.readClock();
      this.recordSizes();
      if (!this.isPaused) this.runInput();
      else if (this.isLeaving) this.scheduleResume();
    } else if (input.buf === null) this.run(buf, start, end);
    else if (input.mayComplete(this.reader.needBytes, end - start, start - freeFrom))
      this.run(buf, input.moveInFrontOf(buf, start), end);
    else {
      this.append(buf, start, end);
      this.runInput();
    }
    this.endIfDone();
    return this.acceptsInput;
  }

  lookAhead(buf: Buffer, start: number, end: number): void {
    if (this.input.buf === null && !this.isAnonymous)
      this.expected = this.thread.pipeline.expect(buf, start, end, this.session.db);
  }

  /** True if input is buffered: a partial frame, or commands that wait. */
  get hasInput(): boolean {
    return this.input.buf !== null;
  }

  /** True while no command may run. */
  private get isPaused(): boolean {
    return this.session.parked || this.isThrottled || this.ending || this.closed || this.isLeaving;
  }

  /**
   * True while commands wait because much output is unsent. They run nevertheless if the client does not read and has
   * sent more than this output: then their replies take no more memory than their input would. The input may use half
   * of client-query-buffer-limit for this; the other half is for a frame that is not complete.
   */
  private get isThrottled(): boolean {
    if (!this.draining) return false;
    const { bytes, pendingBytes } = this.output;
    return pendingBytes === 0 || this.input.bytes <= Math.min(bytes, this.thread.limits.queryBytes / 2);
  }

  /**
   * True if the socket should be read, even if no command can run. That is necessary where the client may have to send
   * more before anything else happens: while it does not read its output, and while its command blocks, because another
   * connection of the same program may have to unblock it. Also, a blocked client that disconnects must be noticed, or
   * it would be served an element that is then lost. All other pauses end by themselves.
   */
  private get acceptsInput(): boolean {
    if (this.ending || this.closed) return false;
    const { session } = this;
    if (session.isBlocked) return true;
    // The replies of another node wait for the client to read.
    if (session.parked) return session.isProxied && this.output.pendingBytes > 0;
    return this.isThrottled ? this.output.pendingBytes > 0 : !this.hasBacklog;
  }

  /** Keeps the rest of a batch. If there is no memory for it, the connection ends; with `answers` after an error. */
  private keep(buf: Buffer, start: number, end: number, answers = false): void {
    const isBrief = this.hasBacklog && !this.thread.limits.isFrugal;
    try {
      this.input.keep(buf, start, end, this.frameBytes, isBrief);
      this.checkInput(0);
    } catch (error) {
      this.refuseInput(error, answers);
    }
  }

  private append(buf: Buffer, start: number, end: number): void {
    this.checkInput(end - start);
    try {
      if (!this.closed) this.input.append(buf, start, end, this.frameBytes);
    } catch (error) {
      this.refuseInput(error, false);
    }
  }

  private refuseInput(error: unknown, answers: boolean): void {
    if (!isAllocationFailure(error)) throw error;
    this.input.drop();
    if (answers && !this.isPaused) this.endWithError(ERR.NO_BUFFER);
    else this.closeOverLimit(COUNTER.inputLimitDisconnections, 'Closing client whose input gets no memory: ', '');
  }

  /** The length of the partial frame, as far as it is known and allowed. */
  private get frameBytes(): number {
    return Math.min(this.reader.needBytes, this.thread.limits.queryBytes);
  }

  /** Closes the connection if `more` bytes would exceed client-query-buffer-limit. */
  private checkInput(more: number): void {
    const maxBytes = this.isAnonymous ? MAX_ANONYMOUS_INPUT_BYTES : this.thread.limits.queryBytes;
    if (this.input.bytes + more + this.parkedBytes > maxBytes) this.closeOverInput();
  }

  // ---- commands

  private runInput(): void {
    const { buf, start, end } = this.input;
    if (buf !== null) this.run(buf, start, end);
  }

  /** Runs a batch: the commands of buf[pos, end). Keeps what is left over. */
  private run(buf: Buffer, pos: number, end: number): void {
    const { thread, session } = this;
    // Earlier pushes leave before the replies of these commands.
    if (session.isSubscriber || session.tracking !== null) {
      thread.pushes.catchUp();
      thread.batchClock.expire();
    }
    if (this.closed) return;
    // CLIENT KILL has already answered, but its wake-up may reach this worker later than the input.
    if (thread.clientRecords.killWanted(session.record)) return this.close();
    const start = thread.reply.pos;
    this.hasBacklog = false;
    this.timer.begin();
    const pipeline = thread.pipeline.take();
    const next = this.runCommands(buf, pos, end, pipeline);
    thread.reply.max = Number.POSITIVE_INFINITY;
    pipeline.release();
    thread.loadMeter.recordBatch(this, this.timer.end(next === end));
    thread.clientRecords.touch(session.record, session.nowMs, session.lastCommand, session.db);
    if (next < end) this.keep(buf, next, end, true);
    else if (buf === this.input.buf) this.input.drop();
    // Commands queued by MULTI count as input.
    if (session.multi !== null && session.multi.bytes + this.input.bytes > thread.limits.queryBytes)
      this.closeOverInput();
    this.endBatch(start);
    thread.dispatcher.publish();
  }

  /** Parses and dispatches until the input is used up or the batch must end. Returns where the rest begins. */
  private runCommands(buf: Buffer, pos: number, end: number, pipeline: PipelineReader): number {
    const { thread, session, reader } = this;
    const { dispatcher, reply, limits } = thread;
    const { pipelineBatch } = dispatcher;
    const { ctx } = thread.executor;
    const { settings, users } = session.server;
    const open = users.isOpen;
    const { isAnonymous } = this;
    const capacity = this.output.hardCapacity();
    let endsAt = reply.pos + Math.min(limits.batchBytes, capacity);
    reply.max = reply.pos + capacity;
    let untilClock = COMMANDS_PER_CLOCK;
    reader.maxBulkBytes = limits.bulkBytes;
    reader.authenticated = open || session.authenticated;
    reply.resp = session.resp;
    while (pos < end) {
      let next: number;
      try {
        next = pipeline.read(reader, buf, pos, end, session.db, this.expected);
      } catch (error) {
        this.refuseInput(error, true);
        return end;
      }
      if (next < 0) {
        if (next === PROTOCOL_ERROR) this.protocolError();
        return next === NEED_MORE ? pos : end;
      }
      for (let i = 0; i < pipeline.count; i++) {
        if (untilClock <= 0) {
          if (this.timer.nextSegment()) endsAt = -1;
          untilClock = COMMANDS_PER_CLOCK;
        }
        const ran = i + 1 < pipeline.count ? pipelineBatch.run(session, pipeline, i, endsAt) : 0;
        if (ran > 1) i += ran - 1;
        const args = pipeline.args[i];
        pos = pipeline.ends[i];
        if (args.count === 0) continue;
        untilClock -= ran === 0 ? 1 : ran;
        this.timer.lastArgs = args;
        if (ran === 0 && dispatcher.dispatchCommand(session, pipeline.commands[i], args) !== ANSWERED) {
          this.parkedBytes = args.ends[args.count - 1] - args.starts[0];
          return pos;
        }
        // A new reading of the clock also brings the settings that CONFIG SET has changed.
        if (ctx.hasWorkedLong || settings.needsRefresh) {
          if (settings.needsRefresh) thread.batchClock.expire();
          ctx.openBudget = null;
          untilClock = 0;
        }
        if (session.tracking !== null && thread.pushes.log.hasNews()) {
          this.takeInvalidations();
          if (this.closed) return end;
        }
        if (session.closeAfterReply) {
          this.ending = true;
          return end;
        }
        if (reply.pos > endsAt) {
          this.hasBacklog = pos < end;
          return pos;
        }
      }
      reader.authenticated = open || session.authenticated;
      // After a login the rest of the batch has the limits of a user.
      if (isAnonymous && !this.isAnonymous) return this.runCommands(buf, pos, end, pipeline);
    }
    return pos;
  }

  private protocolError(): void {
    this.thread.counters[COUNTER.protocolErrors]++;
    this.endWithError(`ERR ${this.reader.error}`);
  }

  private endWithError(error: string): void {
    const { busyState } = this.session;
    if (busyState !== undefined) busyState.failLast(error);
    else this.thread.reply.error(error);
    this.ending = true;
  }

  /**
   * Called while a slow script of another client runs on this thread: reads the socket, and sends the replies at once.
   * A command that has to wait for the end of the script is kept, with all input after it.
   */
  serveInScript(buf: Buffer, args: Args): void {
    const { session, thread, output, socket } = this;
    // The connection cannot move before the script ends, and it may bring SCRIPT KILL.
    if (this.isLeaving) this.moveTo(STAYS);
    const isIdle = !this.isPaused && !this.hasBacklog && this.input.buf === null && output.bytes === 0;
    if (!isIdle || session.isExecuting || this.inputEnded || session.busyState !== undefined) return;
    const end = socket.readNow(buf);
    if (end === 0) return;
    thread.counters[COUNTER.netInputBytes] += end;
    thread.clientRecords.countRead(session.record, end);
    let pos = 0;
    const answer = thread.reply.writeAside(output.hardCapacity(), () => {
      pos = this.runInScript(buf, end, args);
    });
    if (answer === null) return this.closeOverOutput();
    if (answer.length > 0) output.send(answer, 0, answer.length);
    if (this.ending) return this.endIfDone();
    if (pos === end || this.closed) return;
    this.keep(buf, pos, end);
    this.hasBacklog = true;
    this.scheduleResume();
  }

  /** Runs the commands of buf[0, end) that need not wait for the script. Returns where the rest begins. */
  private runInScript(buf: Buffer, end: number, args: Args): number {
    const { session, thread, reader } = this;
    reader.maxBulkBytes = thread.limits.bulkBytes;
    let pos = 0;
    for (let waits = false; pos < end && !waits; ) {
      reader.authenticated = session.server.users.isOpen || session.authenticated;
      thread.reply.resp = session.resp;
      const next = reader.read(buf, pos, end, args);
      if (next === PROTOCOL_ERROR) this.protocolError();
      if (next < 0) break;
      const outcome = args.count === 0 ? ANSWERED : thread.dispatcher.dispatchInScript(session, args);
      if (outcome !== LATER) pos = next;
      if (session.closeAfterReply) this.ending = true;
      waits = outcome !== ANSWERED || this.ending;
    }
    return pos;
  }

  // ---- output

  /** Ends a batch whose output begins at `start` of the reply buffer. See Outbox.endBatch for `isLate`. */
  private endBatch(start: number, isLate = false): void {
    const { reply, outbox, pushes } = this.thread;
    const made = reply.pos - start;
    if (reply.isCut || (made > 0 && made > this.output.hardCapacity())) {
      reply.rewind(start);
      this.closeOverOutput();
    }
    // Other clients may cache the same keys: their invalidations leave before this reply.
    const pushesFirst = this.session.tracking !== null && pushes.isGathered;
    outbox.endBatch(this.output, start, isLate, pushesFirst ? pushes : null);
    this.recordOutput();
    if (!this.closed) this.thread.clientRecords.countCommands(this.session.record, this.session.takeNewCommands());
    // MULTI, WATCH and subscriptions use memory, too.
    this.thread.clientMemory.enforce(this.session.nowMs);
    if (this.hasBacklog || this.isLeaving) this.scheduleResume();
  }

  /** Called after the amount of output has changed. */
  private recordOutput(): void {
    const { bytes } = this.output;
    if (bytes > this.thread.limits.batchBytes && this.output.isBackedUp) this.draining = true;
    if (this.draining && this.session.isProxied && this.acceptsInput) this.socket.resume();
    if (this.output.exceedsSoftLimit(this.session.nowMs)) this.closeOverOutput();
    if (this.output.isWorthShowing || this.input.buf !== null || this.parkedBytes > 0 || this.showsSizes)
      this.recordSizes();
  }

  /** Shows the sizes of the buffers in CLIENT LIST. */
  private recordSizes(): void {
    if (this.closed) return;
    const { bytes: queryBytes, freeBytes: queryFreeBytes } = this.input;
    const { bytes: outputBytes } = this.output;
    const sizes = { queryBytes, queryFreeBytes, argumentBytes: this.parkedBytes, outputBytes };
    this.thread.clientRecords.buffers(this.session.record, sizes, this.isAnonymous);
    this.showsSizes = queryBytes + queryFreeBytes + this.parkedBytes + outputBytes > 0;
    this.thread.clientMemory.enforce(this.session.nowMs);
  }

  // ---- Peer

  complete(answer: Buffer): void {
    if (this.closed) return;
    const { session } = this;
    const { spliced } = session;
    const replyBytes = spliced === null ? answer : spliced.fill(answer);
    if (replyBytes === null) return;
    session.spliced = null;
    const { reply, batchClock } = this.thread;
    batchClock.expire();
    const start = reply.pos;
    spliced?.show(start);
    reply.rawOrCut(replyBytes);
    session.parked = false;
    this.parkedBytes = 0;
    if (session.closeAfterReply) this.ending = true;
    const tracks = session.tracking !== null;
    if (tracks) this.takeInvalidations();
    else this.takePushes();
    this.endBatch(start, !tracks);
    // If this reply throttles the client, the commands behind it must still run before the connection ends.
    if (this.input.buf !== null) this.hasBacklog = true;
    this.resume();
  }

  passOn(buf: Buffer, start: number, end: number): void {
    const { reply } = this.thread;
    const at = reply.pos;
    this.session.nowMs = this.thread.readClock();
    reply.rawOrCut(buf, start, end);
    this.endBatch(at);
  }

  waits(): void {
    this.socket.checkForEnd();
    this.endIfDone();
    // Pushes waited for the command's reply, which may now take long.
    this.flushPushes();
    if (this.acceptsInput) this.socket.resume();
  }

  push(bytes: Buffer, start: number, end: number, shard: number): void {
    if (this.closed || this.ending) return;
    if (end - start > this.output.hardCapacity()) this.closeOverOutput();
    else this.output.pushes.add(bytes, start, end, shard);
  }

  pushShared(pushes: SharedPushes, start: number, end: number): void {
    if (this.closed || this.ending) return;
    if (end - start > this.output.hardCapacity()) this.closeOverOutput();
    else this.output.pushes.addShared(pushes, start, end);
  }

  flushPushes(): void {
    const { pushes } = this.output;
    // The pending reply may contain the old value of an invalidated key, so it leaves first
    // (rule "durable before visible").
    if (this.session.parked && !this.session.waitsUnserved) return pushes.copyShared();
    const { shared, sharedStart, bytes } = pushes;
    if (this.closed || bytes === 0) return;
    this.session.nowMs = this.thread.readClock();
    if (shared === null) {
      const start = this.thread.reply.pos;
      this.takePushes();
      this.endBatch(start);
      return;
    }
    pushes.clear();
    this.thread.outbox.endShared(this.output, shared, sharedStart, sharedStart + bytes);
    this.recordOutput();
    if (this.hasBacklog) this.scheduleResume();
  }

  private takePushes(): void {
    this.output.pushes.moveTo(this.thread.reply, this.thread.executor.batch);
  }

  /**
   * Client-side caching: puts the latest invalidations after the last reply. So they leave with the first reply that
   * can show the change, no matter which client made it. Before the reply, they might overtake a value that the same
   * command has read.
   */
  private takeInvalidations(): void {
    this.thread.pushes.gather();
    this.takePushes();
  }

  stream(buf: Buffer, start: number, end: number): boolean {
    return this.closed || this.output.send(buf, start, end);
  }

  get unsentBytes(): number {
    this.socket.flush();
    return this.output.bytes;
  }

  get outputCapacity(): number {
    return this.output.hardCapacity();
  }

  // ---- pause and resume

  /** Runs the unparsed input, then reads the socket again. */
  resume(): void {
    if (this.resuming || this.closed) return;
    this.resuming = true;
    if (!this.isPaused) this.runInput();
    this.resuming = false;
    if (this.closed) return;
    this.endIfDone();
    if (this.acceptsInput) this.socket.resume();
  }

  onOutputSent(): void {
    if (this.closed) return;
    for (const state of this.session.stateList) state.onOutputSent();
    this.recordOutput();
    if (this.ending) return this.endAfterOutput();
    if (this.destination !== STAYS) this.scheduleResume();
    if (this.closed || !this.draining) return;
    // A client that reads is not idle.
    this.session.nowMs = this.thread.readClock();
    if (!this.output.isBackedUp) this.draining = false;
    // Resume later, because the caller still has output of other connections to send.
    this.scheduleResume();
  }

  private scheduleResume(): void {
    if (this.resumeScheduled) return;
    this.resumeScheduled = true;
    this.thread.host.soon(this.resumeNextIteration);
  }

  /** An immediate that is set during a read runs before other sockets are read, so this waits for a second one. */
  private readonly resumeNextIteration = (): void => {
    this.thread.host.soon(this.resumeNow);
  };

  private readonly resumeNow = (): void => {
    this.resumeScheduled = false;
    if (this.destination !== STAYS) this.socket.flush();
    if (this.isLeaving && this.output.bytes === 0) this.leave();
    this.resume();
  };

  // ---- moving to another worker

  /** True if the connection can move now, or when its command or transaction has ended. */
  get canMove(): boolean {
    const { session } = this;
    return (
      !this.isFixed && !this.closed && !session.isBoundToWorker && !this.thread.clientRecords.isPinned(session.record)
    );
  }

  /** Has the connection move to `worker` as soon as its session is neutral. */
  moveTo(worker: number): void {
    if (!this.canMove) return;
    this.destination = worker;
    this.scheduleResume();
  }

  /**
   * True if the move waits only for replies to leave the outbox. A client that does not read them may have to send more
   * first, so its connection does not pause.
   */
  private get isLeaving(): boolean {
    if (this.destination === STAYS || !this.session.isNeutral) return false;
    const hasPartialFrame = this.input.buf !== null && !this.hasBacklog;
    return !hasPartialFrame && this.output.pendingBytes === 0 && !this.inputEnded && !this.ending;
  }

  private leave(): void {
    const { destination, input, session } = this;
    const socket = this.socket as ClientSocket;
    this.destination = STAYS;
    if (!this.canMove || socket.isDestroyed || !input.canMove) return;
    const released = socket.release();
    const unparsed = input.takeWith(released.input);
    this.recordSizes();
    this.output.closed = true;
    session.peer = null;
    this.thread.sendAway(session, released, unparsed, destination);
  }

  /** Takes the input that the previous worker has not run. */
  continueWith(unparsed: Buffer): void {
    this.append(unparsed, 0, unparsed.length);
    this.hasBacklog = true;
    this.scheduleResume();
  }

  // ---- end

  /** Called when the client has closed its side. Its commands are still answered. */
  onEnd(): void {
    this.inputEnded = true;
    this.endIfDone();
  }

  private endIfDone(): void {
    // As in Redis, a blocked client that disconnects is not served.
    if (this.inputEnded && this.session.isBlocked) return this.close();
    if (this.ending || (this.inputEnded && !this.session.parked && !this.hasBacklog)) this.endAfterOutput();
  }

  /** Closes as soon as the kernel has taken all output; `onOutputSent` calls this again. */
  endAfterOutput(): void {
    this.ending = true;
    this.socket.flush();
    if (this.closed || this.owesOutput || this.output.pendingBytes > 0) return;
    this.onClose();
    this.output.end();
  }

  /** Closes now, without sending the rest of the output. */
  close(): void {
    // This comes first, so that CLIENT LIST no longer shows the client when it sees the end.
    this.onClose();
    this.socket.destroy();
  }

  /** Destroys the socket without updating the server's state. See WorkerClients.dropAll. */
  drop(): void {
    this.socket.destroy();
  }

  onClose(): void {
    if (this.closed) return;
    this.output.closed = true;
    this.session.peer = null;
    this.input.forget();
    this.thread.forget(this.session);
  }

  /** True if the connection has no socket of its own, so that the acceptor does not count it. */
  get isLocal(): boolean {
    return this.socket instanceof LocalSocket;
  }

  private get closed(): boolean {
    return this.output.closed;
  }

  /** True if output waits in the outbox, or will come from another node. */
  get owesOutput(): boolean {
    return this.output.owedBytes > 0 || this.session.busyState !== undefined;
  }

  private closeOverInput(): void {
    this.closeOverLimit(COUNTER.inputLimitDisconnections, 'Closing client that reached max query buffer length: ', '');
  }

  closeOverOutput(): void {
    const reason = ' closed for overcoming of output buffer limits.';
    this.output.reportLimit();
    this.closeOverLimit(COUNTER.outputLimitDisconnections, 'Client ', reason);
  }

  private closeOverLimit(counter: number, before: string, after: string): void {
    if (this.closed) return;
    this.recordSizes();
    this.thread.counters[counter]++;
    this.thread.logClosing(this.session, before, after);
    this.close();
  }

  /** Periodically closes an idle or slow client, and updates CLIENT LIST. `timeoutSeconds` is the setting. */
  sweep(nowMs: number, timeoutSeconds: number): void {
    const { session, output } = this;
    output.sweep();
    this.socket.checkForEnd();
    // A client that takes its output is not idle, however slow it is.
    if (output.hasMoved()) session.nowMs = Math.max(session.nowMs, nowMs);
    if (timeoutSeconds > 0 && session.mayTimeOut && nowMs - session.nowMs > timeoutSeconds * 1000) return this.close();
    // The settings may have changed.
    if (output.hardCapacity() < 0 || output.exceedsSoftLimit(nowMs)) this.closeOverOutput();
    this.recordSizes();
  }
}
