/**
 * The requests of a client that have no reply yet, oldest first. A request is a command with its steps, or a whole
 * transaction.
 */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { Args } from '../../../resp/args.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { InputBuffers } from '../../../server/net/input-buffers.ts';
import { UnparsedInput } from '../../../server/net/unparsed-input.ts';

/** Bits that describe a request. */
export const REQUEST = {
  /** The request must not run twice. */
  writes: 1,
  /** The client does not get its reply. */
  silent: 2,
  blocks: 4,
  /** The request is an EXEC that depends on a WATCH made on the current link. */
  watched: 8,
  once: 16,
  /** The request is a command that waits for keys, and has a timeout argument. */
  hasTimeout: 32,
} as const;

const KEPT_BYTES = 4096;
const MAX_UNUSED_ENTRIES = 1024;

/** Keeps a copy of each request until `shift`, so that it can be resent on a new link after `markUnsent`. */
export class RequestQueue {
  /** The number of requests, starting with the oldest, that have been sent on the current link. */
  sent = 0;
  /** The number of requests that may block. */
  blocking = 0;
  private readonly frames: UnparsedInput;
  private readonly lengths: number[] = [];
  private readonly bits: number[] = [];
  private first = 0;
  private sentBytes = 0;
  /** The length so far of the request that is being written. */
  private openBytes = 0;

  constructor(buffers: InputBuffers) {
    this.frames = new UnparsedInput(buffers);
  }

  get count(): number {
    return this.lengths.length - this.first;
  }

  get bytes(): number {
    return this.frames.bytes;
  }

  bitsOf(request: number): number {
    return this.bits[this.first + request];
  }

  /** Returns how many of the oldest `count` requests there are up to and including the last one that may write. */
  countToLastWrite(count: number): number {
    let left = count;
    while (left > 0 && (this.bitsOf(left - 1) & REQUEST.writes) === 0) left--;
    return left;
  }

  writeCommand(args: Args): void {
    if (args.frameStart >= 0) return this.write(args.buf, args.frameStart, args.frameEnd);
    this.writeText(`*${args.count}\r\n`);
    for (let i = 0; i < args.count; i++) {
      this.writeText(`$${args.length(i)}\r\n`);
      this.write(args.buf, args.starts[i], args.ends[i]);
      this.writeText('\r\n');
    }
  }

  private writeText(text: string): void {
    this.write(Buffer.from(text, 'latin1'), 0, text.length);
  }

  writeStrings(words: readonly string[]): void {
    const frame = frameOf(words);
    this.write(frame, 0, frame.length);
  }

  private write(buf: Buffer, start: number, end: number): void {
    this.frames.append(buf, start, end, 0);
    this.openBytes += end - start;
  }

  /** Completes a request, which consists of everything written since the previous call. */
  add(bits: number): void {
    this.lengths.push(this.openBytes);
    this.bits.push(bits);
    this.openBytes = 0;
    if ((bits & REQUEST.blocks) !== 0) this.blocking++;
  }

  /** Replaces the command of the oldest request with the result of `change`. No request may be sent or incomplete. */
  changeFirstCommand(change: (args: Args) => Args): void {
    const { frames, lengths, first } = this;
    const all = copyOf(frames.buf!, frames.start, frames.end);
    const length = lengths[first];
    const reader = new RequestReader();
    reader.maxBulkBytes = length;
    const args = new Args();
    // The command is the last frame of the request, after its steps.
    let commandAt = 0;
    for (let next = 0; next >= 0 && next < length; next = reader.read(all, commandAt, length, args)) commandAt = next;
    const changed = change(args);
    frames.drop();
    this.write(all, 0, commandAt);
    this.writeCommand(changed);
    lengths[first] = this.openBytes;
    this.write(all, length, all.length);
    this.openBytes = 0;
  }

  /** Returns a copy of the unsent requests, which count as sent from now on. */
  takeUnsent(): Buffer {
    const { buf, start, end } = this.frames;
    const unsent = copyOf(buf!, start + this.sentBytes, end);
    this.sent = this.count;
    this.sentBytes = this.bytes;
    return unsent;
  }

  markUnsent(): void {
    this.sent = this.sentBytes = 0;
  }

  /** Removes the oldest request, and returns its bits. */
  shift(): number {
    const { frames, lengths } = this;
    const length = lengths[this.first];
    const bits = this.bits[this.first++];
    frames.start += length;
    if ((bits & REQUEST.blocks) !== 0) this.blocking--;
    if (this.sent > 0) {
      this.sent--;
      this.sentBytes -= length;
    }
    if (this.first > MAX_UNUSED_ENTRIES && this.first > this.count) {
      lengths.splice(0, this.first);
      this.bits.splice(0, this.first);
      this.first = 0;
    }
    if (frames.bytes === 0 && frames.freeBytes > KEPT_BYTES) frames.drop();
    return bits;
  }
}
