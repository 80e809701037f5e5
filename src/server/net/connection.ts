/**
 * One client connection: parses its input, runs its commands through the dispatcher, and passes the replies to the
 * outbox.
 *
 *   read buffer ──► onBytes ──► run ──► runCommands ──► endQuantum ──► outbox ──► socket
 *                      │         │                         │
 *                      ▼         ▼                         ▼
 *                  UnparsedInput: partial frame, or commands that must wait ──► resume ──► run
 *
 * Input is parsed in place in the worker's read buffer. Only input that cannot run yet is copied
 * (rule "waiting clients own their input").
 *
 * A quantum ends after `limits.quantumBytes` of replies or when its time limit expires, and the remaining input runs in
 * a later event loop iteration. No command runs while an earlier command is parked, or while the client is throttled
 * because of unsent output (`isPaused`).
 *
 * Many clients send a whole pipeline before they read the first reply. So a paused connection keeps reading, up to
 * client-query-buffer-limit, whenever the client may need to finish sending first (`acceptsInput`).
 *
 * A connection that is to move to another worker pauses as soon as its session is neutral (`Session.isNeutral`), and
 * moves once its output has been sent (`isLeaving`).
 *
 * Invariant 1: once the output is backed up, commands add at most as much output as there is unparsed input, plus one
 *              quantum and one reply.
 * Invariant 2: a paused connection is always resumed by some event: the reply to the parked command, more input, or
 *              output leaving the outbox or the socket's write queue. If there is only a backlog of commands, `resume`
 *              is scheduled.
 */

import type { Command } from '../../engine/api/command.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Peer, Session } from '../../engine/api/session/session.ts';
import { ANSWERED, LATER } from '../../engine/api/session/verdict.ts';
import { isBlockingPop } from '../../engine/dispatch/admit/gate.ts';
import type { PipelineReader } from '../../engine/dispatch/pipeline/pipeline-reader.ts';
import type { SharedPushes } from '../../engine/pubsub/push-listener.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import type { Args } from '../../resp/args.ts';
import { NEED_MORE, PROTOCOL_ERROR, RequestReader } from '../../resp/request-reader.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { MAX_ANONYMOUS_INPUT_BYTES, MAX_CLIENT_ARGUMENTS } from './connection-limits.ts';
import { ConnectionOutput, type OutputOwner } from './connection-output.ts';
import type { ConnectionThread } from './connection-thread.ts';
import { LocalSocket } from './local-socket.ts';
import { QuantumTimer } from './quantum-timer.ts';
import type { ClientSocket } from './transport.ts';
import { UnparsedInput } from './unparsed-input.ts';

/** The value of `destination` while no move is requested. */
const NO_DESTINATION = -2;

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
  /** True once the client has closed its sending side (EOF), or the socket has closed. */
  inputEnded = false;
  private resuming = false;
  private resumeScheduled = false;
  /** True while the output is backed up (see ConnectionOutput.isBackedUp). */
  private draining = false;
  /** True if the unparsed input may begin with a complete command. */
  private hasBacklog = false;
  /** The size of the parked command's arguments. */
  private parkedBytes = 0;
  /** True while CLIENT LIST shows buffer sizes other than 0 for this client. */
  private showsSizes = false;
  private readonly timer: QuantumTimer;
  /** True if this kind of socket cannot move to another thread. */
  readonly isFixed: boolean;
  /** The worker that the connection is to move to, or STAYS. */
  private destination = NO_DESTINATION;
  private hasLoggedIn = false;

  constructor(socket: ClientSocket | LocalSocket, session: Session, thread: ConnectionThread, isFixed: boolean) {
    this.isFixed = isFixed;
    this.socket = socket;
    this.input = new UnparsedInput(thread.inputs);
    this.output = new ConnectionOutput(socket, this, thread);
    this.timer = new QuantumTimer(thread, session);
    this.session = session;
    this.thread = thread;
    session.peer = this;
  }

  /**
   * True until the client is first authenticated. RESET does not make it anonymous again, because it may still have
   * long replies to read.
   */
  get isAnonymous(): boolean {
    return !(this.hasLoggedIn ||= this.session.authenticated || this.session.server.users.isOpen);
  }

  // ---- input

  /** Handles newly read bytes, see ByteSink. Returns false if the socket must not be read until it is resumed. */
  onBytes(buf: Buffer, start: number, end: number, freeFrom = 0): boolean {
    const { counters } = this.thread;
    counters[COUNTER.netInputBytes] += end - start;
    counters[COUNTER.readsProcessed]++;
    if (this.ending || this.closed) return this.acceptsInput;
    this.thread.clientRecords.countRead(this.session.record, end - start);
    const { input } = this;
    if (this.isPaused) {
      this.append(buf, start, end);
      this.hasBacklog = true;
      // Update the last-activity time, so that a client that is sending does not hit the idle timeout.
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

  /** True if input is buffered: a partial frame, or commands that wait. */
  get hasInput(): boolean {
    return this.input.buf !== null;
  }

  /** True while no command may run. */
  private get isPaused(): boolean {
    return this.session.parked || this.isThrottled || this.ending || this.closed || this.isLeaving;
  }

  /**
   * True while commands are paused because of unsent output (backpressure). Exception: they run if the client is not
   * reading and its buffered input exceeds its unsent output, because the replies then take no more memory than the
   * input would. They also run once the input exceeds half of client-query-buffer-limit; the other half is reserved for
   * an incomplete frame.
   */
  private get isThrottled(): boolean {
    if (!this.draining) return false;
    const { bytes, pendingBytes } = this.output;
    return pendingBytes === 0 || this.input.bytes <= Math.min(bytes, this.thread.limits.queryBytes / 2);
  }

  /**
   * True if the socket should be read, even if no command can run. This avoids deadlocks with clients that must finish
   * sending before anything else happens: while the client is not reading its output, and while its command is blocked,
   * because another connection of the same program may have to unblock it. Reading also detects that a blocked client
   * has disconnected; otherwise it would be served an element that is then lost. All other pauses end without further
   * input.
   */
  private get acceptsInput(): boolean {
    const { session } = this;
    if (this.ending || this.closed) return !this.closed && session.isBlocked;
    // A local socket reports a disconnect without being read, so backpressure still applies to a postponed command.
    if (session.isBlocked && !(session.isPostponed && this.isLocal)) return true;
    if (session.parked && this.input.bytes + this.parkedBytes < THRESHOLDS.readAheadBytes) return true;
    // Replies proxied from another node are stalled until the client reads, so keep reading its input.
    if (session.parked) return session.isProxied && this.output.pendingBytes > 0;
    return this.isThrottled ? this.output.pendingBytes > 0 : !this.hasBacklog;
  }

  /**
   * Stores the unprocessed rest of a quantum as unparsed input. If the allocation fails, closes the connection, after
   * sending an error reply if `answers` is set.
   */
  private keep(buf: Buffer, start: number, end: number, answers = false): void {
    const isBrief = this.hasBacklog && !this.thread.limits.conservesMemory;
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
    else
      this.closeOverLimit(COUNTER.inputLimitDisconnections, 'Closing client, out of memory for its query buffer: ', '');
  }

  /** The known length of the partial frame, capped at client-query-buffer-limit. */
  private get frameBytes(): number {
    return Math.min(this.reader.needBytes, this.thread.limits.queryBytes);
  }

  /** Closes the connection if `more` additional input bytes would exceed client-query-buffer-limit. */
  private checkInput(more: number): void {
    const maxBytes = this.isAnonymous ? MAX_ANONYMOUS_INPUT_BYTES : this.thread.limits.queryBytes;
    if (this.input.bytes + more + this.parkedBytes > maxBytes) this.closeOverInput();
  }

  // ---- commands

  private runInput(): void {
    const { buf, start, end } = this.input;
    if (buf !== null) this.run(buf, start, end);
  }

  /** Runs the commands in buf[pos, end) as one quantum, and stores any remainder as unparsed input. */
  private run(buf: Buffer, pos: number, end: number): void {
    const { thread, session } = this;
    // Deliver pending pushes first, so that they precede the replies to these commands.
    if (session.isSubscriber || session.tracking !== null) {
      thread.pushes.catchUp();
      thread.quantumClock.expire();
    }
    if (this.closed) return;
    // CLIENT KILL may already have replied while its wake-up has not reached this worker yet, so check the flag before
    // running input.
    if (thread.clientRecords.killWanted(session.record)) return this.close();
    const start = thread.reply.pos;
    thread.executor.dependencies.ledger?.beginQuantum(session, start);
    this.hasBacklog = false;
    this.timer.begin();
    const pipeline = thread.pipeline.take();
    const next = this.runCommands(buf, pos, end, pipeline);
    thread.reply.max = Number.POSITIVE_INFINITY;
    pipeline.release();
    // A parked command is timed when it runs, and must not enter SLOWLOG twice.
    thread.loadMeter.recordQuantum(this, this.timer.end(next === end && !session.parked));
    thread.clientRecords.touch(session.record, session.nowMs, session.lastCommand, session.db);
    if (next < end) this.keep(buf, next, end, true);
    else if (buf === this.input.buf) this.input.drop();
    // Commands queued by MULTI count towards client-query-buffer-limit.
    if (session.multi !== null && session.multi.bytes + this.input.bytes > thread.limits.queryBytes)
      this.closeOverInput();
    const isPipeline = pipeline.count > 1;
    this.endQuantum(start);
    thread.dispatcher.notifyThreads();
    if (thread.outbox.limitDelay(isPipeline, thread.quantumClock.uptimeMs)) thread.quantumClock.expire();
  }

  /**
   * Parses and dispatches commands until the input is consumed or the quantum must end. Returns the offset of the
   * remaining input.
   */
  private runCommands(buf: Buffer, pos: number, end: number, pipeline: PipelineReader): number {
    const { thread, session, reader } = this;
    const { dispatcher, reply, limits } = thread;
    const { ctx } = thread.executor;
    const { settings, users } = session.server;
    const open = users.isOpen;
    const { isAnonymous } = this;
    const capacity = this.output.hardCapacity();
    let endsAt = reply.pos + Math.min(limits.quantumBytes, capacity);
    reply.max = reply.pos + capacity;
    let untilClock = THRESHOLDS.commandsPerClockRead;
    reader.maxBulkBytes = limits.bulkBytes;
    reader.authenticated = open || session.authenticated;
    reply.resp = session.resp;
    while (pos < end) {
      let next: number;
      try {
        next = pipeline.read(reader, buf, pos, end, session.db);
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
          untilClock = THRESHOLDS.commandsPerClockRead;
        }
        const ran = dispatcher.dispatchBatch(session, pipeline, i, endsAt);
        if (ran > 1) i += ran - 1;
        const args = pipeline.args[i];
        pos = pipeline.ends[i];
        if (args.count === 0) continue;
        untilClock -= ran === 0 ? 1 : ran;
        this.timer.lastArgs = args;
        if (ran === 0 && this.inputEnded && this.endsBefore(pipeline.commands[i])) return end;
        if (ran === 0 && dispatcher.dispatchCommand(session, pipeline.commands[i], args) !== ANSWERED) {
          this.parkedBytes = args.ends[args.count - 1] - args.starts[0];
          return pos;
        }
        // Force a clock reading before the next command. The reading also picks up settings that CONFIG SET has
        // changed.
        if (ctx.takeLongWork() || settings.needsRefresh) {
          if (settings.needsRefresh) thread.quantumClock.expire();
          untilClock = 0;
        }
        if (session.tracking !== null && thread.pushes.log.hasNewRecords()) {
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
      // The client has just authenticated: restart, so that the rest of the quantum runs with the normal limits.
      if (isAnonymous && !this.isAnonymous) return this.runCommands(buf, pos, end, pipeline);
    }
    return pos;
  }

  private protocolError(): void {
    this.thread.counters[COUNTER.protocolErrors]++;
    this.endWithError(`ERR ${this.reader.error}`);
  }

  private endWithError(error: string): void {
    const { busyState, readsStream } = this.session;
    // The client would take the error for one of the changes that it reads.
    if (readsStream) return this.close();
    if (busyState !== undefined) busyState.failLast(error);
    else this.thread.reply.error(error);
    this.ending = true;
  }

  /**
   * Serves this connection while another client's slow script blocks this thread: reads the socket, and sends the
   * replies immediately. A command that must wait for the script to finish is buffered, together with all input after
   * it.
   */
  serveInScript(buf: Buffer, args: Args): void {
    const { session, thread, output, socket } = this;
    // Cancel a pending move: it cannot complete before the script ends, and this connection may send SCRIPT KILL.
    if (this.isLeaving) this.moveTo(NO_DESTINATION);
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
    thread.executor.dependencies.ledger?.endQuantum(session, answer, 0, answer.length, false);
    if (answer.length > 0) output.send(answer, 0, answer.length);
    if (this.ending) return this.endIfDone();
    if (pos === end || this.closed) return;
    this.keep(buf, pos, end);
    this.hasBacklog = true;
    this.scheduleResume();
  }

  /** Runs the commands in buf[0, end) that need not wait for the script. Returns the offset of the remaining input. */
  private runInScript(buf: Buffer, end: number, args: Args): number {
    const { session, thread, reader } = this;
    reader.maxBulkBytes = thread.limits.bulkBytes;
    let pos = 0;
    for (let waits = false; pos < end && !waits;) {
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

  /** Ends a quantum whose output begins at `start` of the reply buffer. See Outbox.endQuantum for `isLate`. */
  private endQuantum(start: number, isLate = false): void {
    const { reply, outbox, pushes } = this.thread;
    const made = reply.pos - start;
    if (reply.isTruncated || (made > 0 && made > this.output.hardCapacity())) {
      reply.rewind(start);
      this.closeOverOutput();
    }
    // Other clients may cache the same keys, so send their invalidation messages before this reply.
    const pushesFirst = this.session.tracking !== null && pushes.isGathered;
    outbox.endQuantum(this.output, start, isLate, pushesFirst ? pushes : null);
    this.recordOutput();
    if (!this.closed) this.thread.clientRecords.countCommands(this.session.record, this.session.takeNewCommands());
    // Enforce maxmemory-clients after every quantum, because MULTI, WATCH and subscriptions also use client memory.
    this.thread.clientMemory.enforce(this.session.nowMs);
    if (this.hasBacklog || this.isLeaving) this.scheduleResume();
  }

  /**
   * Updates the backpressure state, the soft limit and the reported buffer sizes. Call it after the amount of output
   * has changed.
   */
  private recordOutput(): void {
    const { bytes } = this.output;
    if (bytes > this.thread.limits.quantumBytes && this.output.isBackedUp) this.draining = true;
    if (this.draining && this.session.isProxied && this.acceptsInput) this.socket.resume();
    if (this.output.exceedsSoftLimit(this.session.nowMs)) this.closeOverOutput();
    if (this.output.isWorthShowing || this.input.buf !== null || this.parkedBytes > 0 || this.showsSizes)
      this.recordSizes();
  }

  /** Publishes the buffer sizes for CLIENT LIST, and enforces maxmemory-clients. */
  private recordSizes(): void {
    if (this.closed) return;
    const { bytes: queryBytes, freeBytes: queryFreeBytes } = this.input;
    const { bytes: outputBytes } = this.output;
    const sizes = { queryBytes, queryFreeBytes, argumentBytes: this.parkedBytes, outputBytes };
    const { session, thread } = this;
    // No key is evicted for a stranger, or for output that leaves in this event loop turn: another worker could
    // otherwise evict keys for the invalidation messages of earlier evictions.
    const stagedBytes = this.output.heldOutputs.length === 0 ? this.output.owedBytes : 0;
    thread.clientRecords.buffers(session.record, sizes, this.isAnonymous ? Number.POSITIVE_INFINITY : stagedBytes);
    thread.clientRecords.setFlag(session.record, CLIENT_FLAG.inputBlocked, session.isInBlockingCommand);
    this.showsSizes = queryBytes + queryFreeBytes + this.parkedBytes + outputBytes > 0;
    thread.clientMemory.enforce(session.nowMs);
  }

  // ---- Peer

  complete(answer: Buffer): void {
    if (this.closed) return;
    const { session } = this;
    const { spliced } = session;
    const replyBytes = spliced === null ? answer : spliced.fill(answer);
    if (replyBytes === null) return;
    session.spliced = null;
    const { reply } = this.thread;
    const start = reply.pos;
    reply.rawOrTruncate(replyBytes);
    spliced?.show(session, start, reply.pos);
    this.completeInPlace(start);
  }

  completeInPlace(start: number): void {
    const { session } = this;
    if (this.closed) return this.thread.reply.rewind(start);
    this.thread.quantumClock.expire();
    session.parked = false;
    this.parkedBytes = 0;
    if (session.closeAfterReply) this.ending = true;
    const tracks = session.tracking !== null;
    if (tracks) this.takeInvalidations();
    else this.takePushes();
    this.endQuantum(start, !tracks);
    // Mark the buffered input as a backlog: if this reply throttles the client, the commands after it must still run
    // before the connection closes.
    if (this.input.buf !== null) this.hasBacklog = true;
    // `resume` does nothing if the end of this connection's own quantum has served the command, or if the connection is
    // about to move. Nothing else would then run the backlog, or start the move.
    if (this.hasBacklog && (this.resuming || this.isLeaving)) this.scheduleResume();
    this.resume();
  }

  passOn(buf: Buffer, start: number, end: number): void {
    const { reply } = this.thread;
    const at = reply.pos;
    this.session.nowMs = this.thread.readClock();
    reply.rawOrTruncate(buf, start, end);
    this.endQuantum(at);
  }

  waits(): void {
    this.socket.checkForEnd();
    this.endIfDone();
    // Send the pushes that were deferred until the command's reply, because that reply may now take a long time.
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
    // Defer the pushes until after the pending reply, which may contain the old value of an invalidated key
    // (rule "durable before visible").
    if (this.session.parked && !this.session.waitsUnserved) return pushes.copyShared();
    const { shared, sharedStart, bytes } = pushes;
    if (this.closed || bytes === 0) return;
    this.session.nowMs = this.thread.readClock();
    if (shared === null || !this.thread.outbox.share(shared)) {
      const start = this.thread.reply.pos;
      this.takePushes();
      this.endQuantum(start);
      return;
    }
    pushes.clear();
    this.thread.outbox.endShared(this.output, sharedStart, sharedStart + bytes);
    this.recordOutput();
    if (this.hasBacklog) this.scheduleResume();
  }

  private takePushes(): void {
    this.output.pushes.moveTo(this.session, this.thread.reply, this.thread.executor.dependencies);
  }

  /**
   * Client-side caching: appends the latest invalidation messages after the last reply. They are thus sent together
   * with the first reply that can reflect the change, whichever client made it. If they preceded the reply, they could
   * overtake a value that the same command has read.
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

  /** Runs the unparsed input, then resumes reading from the socket. */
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
    if (this.destination !== NO_DESTINATION) this.scheduleResume();
    if (this.closed || !this.draining) return;
    // Update the last-activity time, so that a client that is reading does not hit the idle timeout.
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

  /**
   * Defers `resume` by a second immediate, because an immediate scheduled during a read runs before other sockets are
   * read.
   */
  private readonly resumeNextIteration = (): void => {
    this.thread.host.soon(this.resumeNow);
  };

  private readonly resumeNow = (): void => {
    this.resumeScheduled = false;
    if (this.destination !== NO_DESTINATION) this.socket.flush();
    if (this.isLeaving && this.output.bytes === 0) this.leave();
    this.resume();
  };

  // ---- moving to another worker

  /** True if the connection can move to another worker, either now or after its current command or transaction. */
  get canMove(): boolean {
    const { session } = this;
    return (
      !this.isFixed && !this.closed && !session.isBoundToWorker && !this.thread.clientRecords.isPinned(session.record)
    );
  }

  /**
   * Schedules a move to `worker`, which happens as soon as the session is neutral (`Session.isNeutral`). Does nothing
   * if the connection cannot move.
   */
  moveTo(worker: number): void {
    if (!this.canMove) return;
    this.destination = worker;
    this.scheduleResume();
  }

  /**
   * True if a requested move waits only for the outbox to send the replies. False while output is pending on the
   * socket: a client that is not reading may need to send more first, so its connection must not pause.
   */
  private get isLeaving(): boolean {
    if (this.destination === NO_DESTINATION || !this.session.isNeutral) return false;
    const hasPartialFrame = this.input.buf !== null && !this.hasBacklog;
    return !hasPartialFrame && this.output.pendingBytes === 0 && !this.inputEnded && !this.ending;
  }

  private leave(): void {
    const { destination, input, session } = this;
    const socket = this.socket as ClientSocket;
    this.destination = NO_DESTINATION;
    if (!this.canMove || socket.isDestroyed || !input.canMove) return;
    const released = socket.release();
    const unparsed = input.takeWith(released.input);
    this.recordSizes();
    this.output.closed = true;
    session.peer = null;
    this.thread.transferConnection(session, released, unparsed, destination);
  }

  /** Continues a moved connection with the input that its previous worker has not run. */
  continueWith(unparsed: Buffer): void {
    this.append(unparsed, 0, unparsed.length);
    this.hasBacklog = true;
    this.scheduleResume();
  }

  // ---- closing

  /** Called when the client has closed its side. Its commands are still answered. */
  onEnd(): void {
    this.inputEnded = true;
    this.endIfDone();
  }

  /** Called when the socket has closed or failed. The commands that were received still run, without replies. */
  onClose(): void {
    if (this.closed) return;
    this.output.discard();
    this.onEnd();
    this.onOutputSent();
  }

  /** Ends the connection if no further command will run (rule "a disconnect cancels only blocked commands"). */
  private endIfDone(): void {
    if (this.inputEnded && !this.closed) this.endInput();
    if (this.ending) this.endAfterOutput();
  }

  /** Discards a blocked command, and sets `ending` unless commands are left to run. */
  private endInput(): void {
    const { isBlocked, parked, busyState, blocked, server } = this.session;
    // A command that waits for no key and then runs again is merely delayed, so the commands after it must still run.
    if (blocked?.runsAgain && blocked.requests.length === 0 && this.input.bytes > 0 && !this.ending) return;
    // If another thread has already served the client, wait for the reply: a half-closed client still reads it.
    if (blocked !== null && !server.blocked.cancel(blocked)) return;
    if (!isBlocked && !this.ending && (parked || this.hasBacklog)) return;
    // A session without a peer loses its parked command, while the replies to earlier commands are still sent.
    if (isBlocked && busyState === undefined) this.session.peer = null;
    busyState?.endInput();
    this.ending = true;
  }

  /** Ends the connection, and returns true, if `command` would pop an element for a client that has left. */
  private endsBefore(command: Command | null): boolean {
    this.ending ||= command !== null && this.session.multi === null && isBlockingPop(command.flagBits);
    return this.ending;
  }

  /**
   * Closes the connection as soon as the kernel has accepted all output. Until then, `onOutputSent` calls this method
   * again.
   */
  endAfterOutput(): void {
    this.ending = true;
    this.socket.flush();
    if (this.closed || this.owesOutput || this.output.pendingBytes > 0) return;
    this.unregister();
    this.output.end();
  }

  /** Closes now, without sending the rest of the output. */
  close(): void {
    // Unregister first, so that CLIENT LIST no longer shows the client by the time the client sees the connection
    // close.
    this.unregister();
    this.socket.destroy();
  }

  /** Destroys the socket without updating the server's state. See WorkerClients.dropAll. */
  drop(): void {
    this.socket.destroy();
  }

  private unregister(): void {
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

  /**
   * Periodic check: closes the connection if it is idle or over its output limits, and updates its CLIENT LIST sizes.
   * `timeoutSeconds` is the setting `timeout`.
   */
  sweep(nowMs: number, timeoutSeconds: number): void {
    const { session, output } = this;
    output.sweep();
    this.socket.checkForEnd();
    // A client that is reading its output, however slowly, is not idle.
    if (output.hasMoved()) session.nowMs = Math.max(session.nowMs, nowMs);
    if (timeoutSeconds > 0 && session.mayTimeOut && nowMs - session.nowMs > timeoutSeconds * 1000) return this.close();
    // Check the output limits again, because the settings may have changed.
    if (output.hardCapacity() < 0 || output.exceedsSoftLimit(nowMs)) this.closeOverOutput();
    this.recordSizes();
  }
}
