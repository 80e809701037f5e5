/**
 * What stands for a client's socket where the client is this process itself: the port of a feature, or the program
 * around an embedded server.
 */
import type { Session } from '../../engine/api/session/session.ts';

export interface ReplySink {
  /**
   * Receives buf[start, end), which are whole replies. Returns true if it is done with the bytes, or false if it keeps
   * them until `taken`.
   */
  onReplies(buf: Buffer, start: number, end: number): boolean;
  /** Called when the server has closed the connection. No more replies will come. */
  onClosed(): void;
}

export interface CommandConnection {
  readonly session: Session;
  /** Runs the commands of buf[start, end), which are whole frames. Their replies may come at once, or later. */
  run(buf: Buffer, start: number, end: number): void;
  /** Reports that the sink has used `bytes` of the bytes that it kept. */
  taken(bytes: number): void;
  close(): void;
}

/** What a connection writes its output to. */
export interface OutputWriter {
  /** Bytes that the other side has not taken yet. */
  readonly pendingBytes: number;
  /** The same as `pendingBytes`, but as exact as possible. */
  readonly unsentBytes: number;
  /** Writes buf[start, end). Returns true if the buffer may be reused. */
  write(buf: Buffer, start: number, end: number): boolean;
  /** Called every second. */
  sweep(): void;
  /** Closes the connection. The other side has taken all pending bytes. */
  end(): void;
}

/** The socket of a connection that the kernel does not know. See ClientSocket for the methods. */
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

  /** Does nothing. Commands can always be sent, because the connection keeps those that cannot run yet. */
  resume(): void {}

  destroy(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.sink.onClosed();
  }
}
