/** A stand-in for a client's socket where the client is this process itself. The HTTP port runs commands through it. */
import type { Session } from '../../engine/api/session.ts';

export interface ReplySink {
  /** Receives buf[start, end), which are whole replies. Returns true if it is done with the bytes, or false if it keeps them until `taken`. */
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

/** Passes the output of a connection to a ReplySink instead of the network. */
export class LocalSocket implements OutputWriter {
  pendingBytes = 0;
  /** Called when no bytes are pending any more. */
  private onDrain: () => void = () => {};
  private readonly sink: ReplySink;
  private isOpen = true;

  constructor(sink: ReplySink) {
    this.sink = sink;
  }

  get unsentBytes(): number {
    return this.pendingBytes;
  }

  /** See ClientSocket. */
  createWriter(onDrain: () => void): OutputWriter {
    this.onDrain = onDrain;
    return this;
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

  flush(): void {}

  checkForEnd(): void {}

  sweep(): void {}

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.sink.onClosed();
  }
}
