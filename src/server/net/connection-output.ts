/**
 * Tracks a client's unsent output (in the outbox, in the socket's write queue, and pending pushes), and checks the
 * limits on it.
 */

import type { Session } from '../../engine/api/session/session.ts';
import type { ClientRecords } from '../../engine/stats/client-records.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Host } from '../../env/host.ts';
import {
  type ConnectionLimits,
  MAX_ANONYMOUS_OUTPUT_BYTES,
  OUTPUT_CLASS,
  type OutputLimit,
} from './connection-limits.ts';
import type { LocalSocket, OutputWriter } from './local-socket.ts';
import type { HeldOutput, OutputSink } from './outbox.ts';
import { PendingPushes } from './pending-pushes.ts';
import type { ClientSocket } from './transport.ts';

const PAUSE_BYTES = 1 << 20;
const MIN_SHOWN_BYTES = 8 * 1024;
const NO_LIMIT: OutputLimit = { hardBytes: Number.POSITIVE_INFINITY, softBytes: Number.POSITIVE_INFINITY, softMs: 0 };
const NULL_WRITER: OutputWriter = { pendingBytes: 0, unsentBytes: 0, write: () => true, sweep() {}, end() {} };

export interface OutputOwner {
  readonly session: Session;
  /** True if the client has never been authenticated, explicitly or as a default user without a password. */
  readonly isAnonymous: boolean;
  /** Called when output has left the outbox or the socket's write queue. Must not write to the reply buffer. */
  onOutputSent(): void;
  close(): void;
}

export interface OutputThread {
  readonly host: Pick<Host, 'guard'>;
  readonly counters: Float64Array;
  readonly clientRecords: ClientRecords;
  readonly limits: ConnectionLimits;
}

/** The OutputSink of one connection. Sizes are in bytes, and times are monotonic ms. */
export class ConnectionOutput implements OutputSink {
  readonly heldOutputs: HeldOutput[] = [];
  owedBytes = 0;
  closed = false;
  readonly pushes = new PendingPushes();
  private readonly owner: OutputOwner;
  /** It starts as NULL_WRITER, or the first `discard` would change its type, and deoptimize the request path. */
  private writer = NULL_WRITER;
  private readonly counters: Float64Array;
  private readonly clientRecords: ClientRecords;
  private readonly limits: ConnectionLimits;
  /** The monotonic time at which the output went over the soft limit, or 0 while it is within the limit. */
  private overSoftSinceMs = 0;
  private lastUnsentBytes = 0;

  constructor(socket: ClientSocket | LocalSocket, owner: OutputOwner, thread: OutputThread) {
    const { host, counters, limits } = thread;
    this.owner = owner;
    this.writer = socket.createWriter(host.guard(() => this.released(), undefined));
    this.counters = counters;
    this.clientRecords = thread.clientRecords;
    this.limits = limits;
  }

  get session(): Session {
    return this.owner.session;
  }

  /** The total size of the output that the kernel has not accepted yet. */
  get bytes(): number {
    return this.writer.pendingBytes + this.owedBytes + this.pushes.bytes;
  }

  /** The bytes that were written to the socket but not accepted by the kernel, because the client is not reading. */
  get pendingBytes(): number {
    return this.writer.pendingBytes;
  }

  /** True if CLIENT LIST should show the output size. False for a short reply that is sent in this event loop turn. */
  get isWorthShowing(): boolean {
    return this.bytes > this.owedBytes || this.owedBytes >= MIN_SHOWN_BYTES || this.heldOutputs.length > 0;
  }

  /**
   * True if backpressure should pause the client's commands: more than PAUSE_BYTES are unsent in total, or more than
   * one quantum of output is pending on the socket.
   */
  get isBackedUp(): boolean {
    if (this.bytes > PAUSE_BYTES) return true;
    // Exempt a connection that reads the replication stream: its output would not shrink if its acknowledgements were
    // paused.
    return this.pendingBytes > this.limits.quantumBytes && !this.owner.session.readsStream;
  }

  private get limit(): OutputLimit {
    const { isSubscriber, readsStream } = this.owner.session;
    // A replica's unsent output stays in the stream log, and its feed enforces the limit there.
    if (readsStream) return NO_LIMIT;
    return this.limits.output[isSubscriber ? OUTPUT_CLASS.pubsub : OUTPUT_CLASS.normal];
  }

  /** Returns how many bytes may be added before the hard limit disconnects the client. The result may be negative. */
  hardCapacity(): number {
    const { hardBytes } = this.limit;
    const { replyBytes } = this.limits;
    if (this.owner.isAnonymous) return Math.min(hardBytes, MAX_ANONYMOUS_OUTPUT_BYTES) - this.bytes;
    if (hardBytes === Number.POSITIVE_INFINITY) return replyBytes - this.bytes;
    return Math.min(hardBytes - this.bytes, replyBytes);
  }

  /** Returns true if the output has been over the soft limit for too long. */
  exceedsSoftLimit(nowMs: number): boolean {
    const { softBytes, softMs } = this.limit;
    if (this.bytes <= softBytes) this.overSoftSinceMs = 0;
    else if (this.overSoftSinceMs === 0) this.overSoftSinceMs = nowMs;
    else return nowMs - this.overSoftSinceMs > softMs;
    return false;
  }

  /** Returns true if the number of unsent bytes in the socket's write queue has changed since the last call. */
  hasMoved(): boolean {
    const last = this.lastUnsentBytes;
    return last !== (this.lastUnsentBytes = this.writer.unsentBytes);
  }

  /**
   * Sends an error about the exceeded output limit, if the client's state defines one (`outputLimitError`). Sends
   * nothing if other output is unsent, because the error must not overtake it.
   */
  reportLimit(): void {
    const error = this.owner.session.stateList.find((state) => state.outputLimitError !== null)?.outputLimitError;
    if (error === undefined || this.bytes > 0 || this.closed) return;
    const line = Buffer.from(`-${error}\r\n`);
    this.send(line, 0, line.length);
  }

  send(buf: Buffer, start: number, end: number): boolean {
    this.counters[COUNTER.netOutputBytes] += end - start;
    this.counters[COUNTER.writesProcessed]++;
    // The client record of a closed connection may already have been reused by another connection.
    if (!this.closed) this.clientRecords.countSent(this.owner.session.record, end - start);
    return this.writer.write(buf, start, end);
  }

  released(): void {
    this.owner.onOutputSent();
  }

  close(): void {
    this.owner.close();
  }

  /** Lets the writer check for a lost write. Called every second. */
  sweep(): void {
    this.writer.sweep();
  }

  /** Discards the pending output and all later output. Call it when the socket has closed. */
  discard(): void {
    this.writer = NULL_WRITER;
  }

  /** Closes the socket. All output must have been sent. */
  end(): void {
    this.writer.end();
  }
}
