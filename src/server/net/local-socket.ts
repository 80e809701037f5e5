/**
 * Receives the replies of an in-process client, which has no socket: a feature's port, or the host program of an
 * embedded server.
 */
import type { Session } from '../../engine/api/session/session.ts';

/** The maximum time for which an embedded server that stops waits until its application has read the last replies. */
export const MAX_DELIVERY_MS = 5000;

export interface ReplySink {
  /**
   * Receives buf[start, end), which contains complete replies. Returns true if the buffer may be reused, or false if
   * the sink retains the bytes until it calls `CommandConnection.taken`.
   */
  onReplies(buf: Buffer, start: number, end: number): boolean;
  /** Called when the server has closed the connection. No more replies will come. */
  onClosed(): void;
}

export interface CommandConnection {
  readonly session: Session;
  /**
   * Runs the commands in buf[start, end), which must be complete frames. Their replies may arrive synchronously or
   * later.
   */
  run(buf: Buffer, start: number, end: number): void;
  /** Reports that the sink has consumed `bytes` of the bytes that it retained. */
  taken(bytes: number): void;
  /**
   * Reports that the client will send nothing more. A blocked command is cancelled, the other commands are still
   * answered, and the connection then closes.
   */
  onEnd(): void;
  /** Reports that the client has disconnected. See Connection.onClose. */
  onClose(): void;
  /** Closes the connection now, and discards the commands that have not run. */
  close(): void;
}

/** The destination of a connection's output. */
export interface OutputWriter {
  /** The number of written bytes that the receiver has not accepted yet. */
  readonly pendingBytes: number;
  /**
   * Like `pendingBytes`, but excludes the part of an unfinished write that was already accepted, where that is known.
   */
  readonly unsentBytes: number;
  /** Writes buf[start, end). Returns true if the buffer may be reused. */
  write(buf: Buffer, start: number, end: number): boolean;
  /** Runs periodic checks, such as detecting a lost write. Called every second. */
  sweep(): void;
  /** Closes the connection. The receiver must have accepted all pending bytes. */
  end(): void;
}

/** An in-process replacement for the socket of a connection. See ClientSocket for the methods. */
export abstract class LocalSocket implements OutputWriter {
  pendingBytes = 0;
  /** Called when no bytes are pending any more. */
  protected onDrain: () => void = () => {};

  get unsentBytes(): number {
    return this.pendingBytes;
  }

  createWriter(onDrain: () => void): OutputWriter {
    this.onDrain = onDrain;
    return this;
  }

  abstract write(buf: Buffer, start: number, end: number): boolean;

  abstract resume(): void;

  abstract destroy(): void;

  readNow(_buf: Buffer): number {
    return 0;
  }

  flush(): void {}

  checkForEnd(): void {}

  sweep(): void {}

  end(): void {
    this.destroy();
  }
}

/** Passes the output of a connection to a ReplySink instead of the network. */
export class SinkSocket extends LocalSocket {
  private readonly sink: ReplySink;
  private isOpen = true;

  constructor(sink: ReplySink) {
    super();
    this.sink = sink;
  }

  write(buf: Buffer, start: number, end: number): boolean {
    if (!this.isOpen || this.sink.onReplies(buf, start, end)) return true;
    this.pendingBytes += end - start;
    return false;
  }

  /** See CommandConnection. */
  taken(bytes: number): void {
    this.pendingBytes -= bytes;
    if (this.pendingBytes === 0 && this.isOpen) this.onDrain();
  }

  /** Does nothing: input is never paused, because the connection buffers the commands that cannot run yet. */
  resume(): void {}

  destroy(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.sink.onClosed();
  }
}
