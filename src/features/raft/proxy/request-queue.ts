/**
 * The requests of a client that have no reply yet, oldest first. A request is a command with its steps, or a whole
 * transaction.
 */

import { newPooledBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { Args } from '../../../resp/args.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { InputBuffers } from '../../../server/net/input-buffers.ts';
import { UnparsedInput } from '../../../server/net/unparsed-input.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';

/** Bits that describe a request. */
export const REQUEST = {
  /** The request may change data, so it must not run twice. */
  writes: 1,
  /** The client does not get its reply. */
  silent: 2,
  blocks: 4,
  /** The request is an EXEC that depends on a WATCH made on the current link. */
  watched: 8,
  once: 16,
  /** The request is a blocking command with a timeout argument. */
  hasTimeout: 32,
  /** The request must not run twice, and may have had an effect even if the log has no receipt for it. */
  unlogged: 64,
  /** The request may use other regions than `regionOf` returns. */
  anyRegion: 128,
  /** The request publishes messages and changes no data. */
  publishes: 256,
} as const;
const REGION_SHIFT = 9;

/** What only some requests have. */
export interface RequestExtras {
  /** The number of QUEUED replies that precede the reply. The client has already received them. */
  readonly queued?: number;
  /** Called with the reply after the request has left the queue. The bytes are valid only during the call. */
  readonly onReply?: ((reply: Buffer) => void) | undefined;
  /** The reply, if it is already known. Such a request is never sent again. */
  readonly reply?: Buffer;
}

const KEPT_BYTES = 4096;

/** Keeps a copy of each request until `shift`, so that it can be resent on a new link after `markUnsent`. */
export class RequestQueue {
  /** The number of requests, starting with the oldest, that have been sent on the current link. */
  sent = 0;
  /** The number of requests that have left the queue. */
  removed = 0;
  /** The number of requests that may block. */
  blocking = 0;
  /** The number of requests with `onReply`. */
  callbacks = 0;
  private readonly frames: UnparsedInput;
  private readonly lengths: number[] = [];
  private readonly bits: number[] = [];
  private readonly extras: (RequestExtras | null)[] = [];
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

  regionOf(request: number): number {
    return this.bitsOf(request) >>> REGION_SHIFT;
  }

  extrasOf(request: number): RequestExtras | null {
    return this.extras[this.first + request] ?? null;
  }

  setReply(request: number, reply: Buffer): void {
    this.extras[this.first + request] = { ...this.extrasOf(request), reply };
  }

  /** True if a request after the oldest one may have changed data. */
  get hasLaterWrite(): boolean {
    for (let i = 1; i < this.count; i++)
      if ((this.bitsOf(i) & REQUEST.writes) !== 0 && (i < this.sent || this.extrasOf(i)?.reply !== undefined))
        return true;
    return false;
  }

  /** Records that a missing receipt proves nothing about the oldest `count` requests. */
  markUnlogged(count: number): void {
    for (let i = this.first; i < this.first + count; i++)
      this.bits[i] |= REQUEST.anyRegion | ((this.bits[i] & REQUEST.writes) === 0 ? 0 : REQUEST.unlogged);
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
  add(bits: number, region: number, extras: RequestExtras | null): void {
    this.lengths.push(this.openBytes);
    this.bits.push(bits | (region << REGION_SHIFT));
    this.extras.push(extras);
    if (extras?.onReply !== undefined) this.callbacks++;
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

  /** True if `takeUnsent` would return a request. */
  get hasUnsent(): boolean {
    return this.sent < this.count && this.extrasOf(this.sent)?.reply === undefined;
  }

  /** True if a request that has been sent may block. */
  get hasSentBlocking(): boolean {
    for (let i = 0; i < this.sent; i++) if ((this.bitsOf(i) & REQUEST.blocks) !== 0) return true;
    return false;
  }

  /**
   * Returns `prefix` (latin1) and a copy of the unsent requests, up to the first whose reply is known. They count as
   * sent from now on.
   */
  takeUnsent(prefix: string): Buffer {
    const { buf, start } = this.frames;
    const from = start + this.sentBytes;
    while (this.hasUnsent) this.sentBytes += this.lengths[this.first + this.sent++];
    const length = start + this.sentBytes - from;
    const unsent = newPooledBuffer(prefix.length + length);
    buf!.copy(unsent, unsent.write(prefix, 'latin1'), from, from + length);
    return unsent;
  }

  markUnsent(): void {
    this.sent = this.sentBytes = 0;
  }

  /** Removes the oldest request, and returns its bits. */
  shift(): number {
    const { frames, lengths } = this;
    const length = lengths[this.first];
    if (this.extrasOf(0)?.onReply !== undefined) this.callbacks--;
    this.extras[this.first] = null;
    const bits = this.bits[this.first++];
    this.removed++;
    frames.start += length;
    if ((bits & REQUEST.blocks) !== 0) this.blocking--;
    if (this.sent > 0) {
      this.sent--;
      this.sentBytes -= length;
    }
    if (this.first > FEATURE_THRESHOLDS.relayUnusedEntries && this.first > this.count) {
      lengths.splice(0, this.first);
      this.bits.splice(0, this.first);
      this.extras.splice(0, this.first);
      this.first = 0;
    }
    if (frames.bytes === 0 && frames.freeBytes > KEPT_BYTES) frames.drop();
    return bits;
  }
}
