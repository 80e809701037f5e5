/** Stands in the place of a client's socket where the client is this process itself: the HTTP port runs commands through it. */
import type { Session } from '../../engine/api/session.ts';

export interface ReplySink {
  /** Takes buf[start, end), which are whole replies. True: it does not need the bytes any more. False: it keeps them until `taken`. */
  onReplies(buf: Buffer, start: number, end: number): boolean;
  /** The server has closed the connection: no reply comes any more. */
  onClosed(): void;
}

export interface CommandConnection {
  readonly session: Session;
  /** Runs the commands of buf[start, end), which are whole frames. Their replies may come at once, or later. */
  run(buf: Buffer, start: number, end: number): void;
  /** The sink has used `bytes` of the bytes that it kept. */
  taken(bytes: number): void;
  close(): void;
}

/** What a connection writes its output to. */
export interface OutputWriter {
  /** Bytes that the other side has not taken yet. */
  readonly pendingBytes: number;
  /** As pendingBytes, as exactly as possible. */
  readonly unsentBytes: number;
  /** Writes buf[start, end). True: the buffer may be reused. */
  write(buf: Buffer, start: number, end: number): boolean;
  /** Called every second. */
  sweep(): void;
  /** Closes the connection. The other side has taken all pending bytes. */
  end(): void;
}

export class LocalSocket implements OutputWriter {
  pendingBytes = 0;
  /** Called when no bytes are pending any more. */
  onDrain: () => void = () => {};
  private readonly sink: ReplySink;
  private isOpen = true;

  constructor(sink: ReplySink) {
    this.sink = sink;
  }

  get unsentBytes(): number {
    return this.pendingBytes;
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

  /** Commands can always be sent: the connection keeps those that cannot run yet. */
  resume(): void {}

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
