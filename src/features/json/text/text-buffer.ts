import { newPooledBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Text } from './compact-text.ts';

const FIRST_BYTES = 256;

/** A destination to which the bytes of a text are written in order. */
export interface TextSink {
  raw(buf: Buffer, start: number, end: number): void;
  byte(value: number): void;
}

/**
 * A growable byte buffer outside the JavaScript heap. Its contents are buf[0, end). If an allocation fails, it throws
 * like `newBuffer`.
 */
export class TextBuffer implements TextSink, Text {
  buf: Buffer;
  readonly start = 0;
  end = 0;
  private readonly allow: ((bytes: number) => void) | undefined;

  /** `allow` is called with the required length before the buffer grows, and may throw. */
  constructor(capacity: number = FIRST_BYTES, allow?: (bytes: number) => void) {
    this.allow = allow;
    this.buf = capacity === FIRST_BYTES ? Buffer.allocUnsafe(FIRST_BYTES) : newPooledBuffer(capacity);
  }

  raw(buf: Buffer, start: number, end: number): void {
    this.reserve(end - start);
    copyInto(this.buf, this.end, buf, start, end - start);
    this.end += end - start;
  }

  add({ buf, start, end }: Text): void {
    this.raw(buf, start, end);
  }

  byte(value: number): void {
    this.reserve(1);
    this.buf[this.end++] = value;
  }

  /** Adds a text that has only ASCII characters. */
  ascii(text: string): void {
    this.reserve(text.length);
    for (let i = 0; i < text.length; i++) this.buf[this.end++] = text.charCodeAt(i);
  }

  /** The last byte, or undefined if there is none. */
  get last(): number | undefined {
    return this.end === 0 ? undefined : this.buf[this.end - 1];
  }

  private reserve(bytes: number): void {
    if (this.end + bytes <= this.buf.length) return;
    this.allow?.(this.end + bytes);
    const next = newPooledBuffer(Math.max(this.buf.length * 2, this.end + bytes));
    this.buf.copy(next, 0, 0, this.end);
    this.buf = next;
  }
}

/**
 * The output buffer of an incremental conversion. It also accumulates the work of the current step, in budget work
 * units.
 */
export class ConvertedText extends TextBuffer {
  private work = 0;

  /** Counts more work, and returns true if the step should end now. */
  endsStep(work: number): boolean {
    this.work += work;
    return this.work >= THRESHOLDS.workPerStep;
  }

  /** Returns the work done in the current step, and resets the counter for the next step. */
  takeWork(): number {
    const { work } = this;
    this.work = 0;
    return work;
  }
}

/** Runs the steps of a conversion, and passes the work of each to `spend`. */
export function* chargedSteps<Result>(
  steps: Generator<number, Result>,
  spend: (work: number) => void,
): Generator<void, Result> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    spend(step.value);
    yield;
  }
}
