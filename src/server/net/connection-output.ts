/** The unsent output of a client (in the outbox, in the kernel's queue, pending pushes), and the limits on it. */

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

export interface OutputOwner {
  readonly session: Session;
  /** True if the client has never been allowed to run commands. */
  readonly isAnonymous: boolean;
  /** Called when output has left the outbox or the kernel's queue. Must not write into the reply buffer. */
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
  private readonly writer: OutputWriter;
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

  /** The size of all output that the kernel has not taken. */
  get bytes(): number {
    return this.writer.pendingBytes + this.owedBytes + this.pushes.bytes;
  }

  /** The bytes that were written to the socket but not taken by the kernel, because the client does not read. */
  get pendingBytes(): number {
    return this.writer.pendingBytes;
  }

  /** False for a short reply that leaves with this turn, which CLIENT LIST need not show. */
  get isWorthShowing(): boolean {
    return this.bytes > this.owedBytes || this.owedBytes >= MIN_SHOWN_BYTES || this.heldOutputs.length > 0;
  }

  /**
   * True if so much is unsent that the client's commands should wait: PAUSE_BYTES in all, or more than a batch that it
   * has not read.
   */
  get isBackedUp(): boolean {
    if (this.bytes > PAUSE_BYTES) return true;
    // The output of a replica is the stream, which does not shrink if its acknowledgements wait.
    return this.pendingBytes > this.limits.batchBytes && !this.owner.session.readsStream;
  }

  private get limit(): OutputLimit {
    const { isSubscriber, readsStream } = this.owner.session;
    // The output of a replica waits in the stream, where its feed checks the limit.
    if (readsStream) return NO_LIMIT;
    return this.limits.output[isSubscriber ? OUTPUT_CLASS.pubsub : OUTPUT_CLASS.normal];
  }

  /** Returns how many bytes may be added before the hard limit closes the client. The result may be negative. */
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

  /** Returns true if the kernel's queue has changed since the last call. */
  hasMoved(): boolean {
    const last = this.lastUnsentBytes;
    return last !== (this.lastUnsentBytes = this.writer.unsentBytes);
  }

  /** Tells a client that expects it that the limit is exceeded. The line cannot overtake unsent output. */
  reportLimit(): void {
    const error = this.owner.session.stateList.find((state) => state.outputLimitError !== null)?.outputLimitError;
    if (error === undefined || this.bytes > 0 || this.closed) return;
    const line = Buffer.from(`-${error}\r\n`);
    this.send(line, 0, line.length);
  }

  send(buf: Buffer, start: number, end: number): boolean {
    this.counters[COUNTER.netOutputBytes] += end - start;
    this.counters[COUNTER.writesProcessed]++;
    // The record of a closed connection may be that of another one already.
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

  /** Closes the socket. All output must have been sent. */
  end(): void {
    this.writer.end();
  }
}
