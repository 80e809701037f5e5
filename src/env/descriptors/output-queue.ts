/**
 * Writes lines to standard output or standard error without blocking the thread. Node.js makes a pipe non-blocking, so
 * a write fails or is short while the reader pauses. `process.stdout` queues such writes too, but without a limit, and
 * it cannot be flushed when the process exits.
 */
import { writeSync } from 'node:fs';
import { sleep } from '../pauses.ts';
import { setTimeout } from '../real-time.ts';

const MAX_QUEUED_BYTES = 16 * 2 ** 20;
const RETRY_MS = 5;

/** The lines that a file descriptor has not accepted yet, in order. */
export class OutputQueue {
  private readonly fd: number;
  /** The unwritten lines are lines[first…]. Each is written separately, so that other writers cannot split it. */
  private lines: Buffer[] = [];
  private first = 0;
  private bytes = 0;
  private isRetryDue = false;

  constructor(fd: number) {
    this.fd = fd;
  }

  /** Writes or queues a line. Throws if the queue is full or the write fails, and the line is then lost. */
  write(line: string): void {
    this.writeQueued();
    if (this.bytes >= MAX_QUEUED_BYTES) throw new Error('the reader of the output has fallen behind by 16 MiB');
    const bytes = Buffer.from(line);
    this.lines.push(bytes);
    this.bytes += bytes.length;
    if (this.lines.length === 1) this.writeQueued();
    this.retryLater();
  }

  get isEmpty(): boolean {
    return this.bytes === 0;
  }

  /** Blocks until the queue is written, for at most `ms`. Discards the remaining lines, and returns their number. */
  flush(ms: number): number {
    const untilMs = performance.now() + ms;
    for (this.retry(); !this.isEmpty && performance.now() < untilMs; this.retry()) sleep(RETRY_MS);
    const lost = this.lines.length - this.first;
    this.clear();
    return lost;
  }

  private retryLater(): void {
    if (this.isEmpty || this.isRetryDue) return;
    this.isRetryDue = true;
    setTimeout(() => {
      this.isRetryDue = false;
      this.retry();
      this.retryLater();
    }, RETRY_MS).unref();
  }

  private retry(): void {
    try {
      this.writeQueued();
    } catch {
      // The reader has closed the pipe, so nobody is waiting for these lines.
    }
  }

  /** Writes until the descriptor is full. After any other error, empties the queue and throws. */
  private writeQueued(): void {
    try {
      while (!this.isEmpty) {
        const line = this.lines[this.first];
        const written = writeSync(this.fd, line);
        this.bytes -= written;
        if (written < line.length) this.lines[this.first] = line.subarray(written);
        else this.first++;
      }
      this.clear();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') {
        this.clear();
        throw error;
      }
      if (this.first > this.lines.length / 2) [this.lines, this.first] = [this.lines.slice(this.first), 0];
    }
  }

  private clear(): void {
    this.lines.length = this.first = this.bytes = 0;
  }
}
