/**
 * Keeps the latest requests of a leader's own clients, so that they can be sent to the next leader if they turn out to
 * have had no effect. New requests overwrite the oldest ones. A position is an offset that does not wrap around.
 *
 *   request   Float64: length of the frames │ begin in monotonic ms │ user │ database │ protocol │ watched keys
 *             the frame of a command, or the frames of queued commands and their EXEC │ padding to 8 bytes
 */

import { canAllocateBuffers } from '../../../../native-free-shm/available-memory.ts';
import { copyInto, copyOf } from '../../../../native-free-shm/bytes.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { mustAllocate } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { RequestReader } from '../../../resp/request-reader.ts';

export const NOT_KEPT = -1;

const RING_BYTES = 8 << 20;
const MAX_REQUEST_BYTES = 1 << 20;
const HEADER = { length: 0, beganMs: 1, user: 2, db: 3, resp: 4, watched: 5 } as const;
const HEADER_BYTES = 48;
/** An upper bound on the framing of a command or an argument. */
const FRAMING_BYTES = 16;

export interface KeptRequest {
  readonly commands: Args[];
  readonly beganMs: number;
  /** True if the session was watching keys. */
  readonly hasWatch: boolean;
}

/** The kept requests of one worker. */
export class RequestRing {
  /** The operating system commits the pages on first use, so the ring costs a follower no memory. */
  private readonly bytes = Buffer.allocUnsafeSlow(RING_BYTES + HEADER_BYTES + MAX_REQUEST_BYTES);
  private readonly words = new Float64Array(this.bytes.buffer);
  private readonly queued = new Args();
  /** The position of offset 0 in the current lap, and the offset of the next request. */
  private lap = 0;
  private offset = 0;

  /**
   * Keeps a command, preceded by the queued commands if a transaction is open. Returns its position, or NOT_KEPT if it
   * is too large or depends on state that only this node has.
   */
  add(session: Session, args: Args, beganMs: number): number {
    const { multi } = session;
    if (session.hasMode || session.tracking !== null) return NOT_KEPT;
    if (multi !== null && (multi.aborted || multi.db >= 0 || multi.bytes > MAX_REQUEST_BYTES)) return NOT_KEPT;
    if (this.offset >= RING_BYTES) {
      this.lap += this.bytes.length;
      this.offset = 0;
    }
    const { words, offset: start } = this;
    const limit = start + HEADER_BYTES + MAX_REQUEST_BYTES;
    this.offset += HEADER_BYTES;
    let fits = true;
    for (let i = 0, at = 0; multi !== null && fits && i < multi.count; i++) {
      const queued = multi.wideArgs ?? this.queued;
      at = multi.load(at, queued);
      fits = this.append(queued, limit);
    }
    fits &&= this.append(args, limit);
    const word = start >>> 3;
    words[word + HEADER.length] = this.offset - start - HEADER_BYTES;
    words[word + HEADER.beganMs] = beganMs;
    words[word + HEADER.user] = session.user.number;
    words[word + HEADER.db] = session.db;
    words[word + HEADER.resp] = session.resp;
    words[word + HEADER.watched] = session.watched.length;
    this.offset = (this.offset + 7) & ~7;
    return fits ? this.lap + start : NOT_KEPT;
  }

  /** Returns a copy of a request, or null if it has been overwritten or the session's state has changed since. */
  read(session: Session, position: number): KeptRequest | null {
    const { bytes, words } = this;
    if (position === NOT_KEPT || position + bytes.length < this.lap + this.offset) return null;
    const start = position % bytes.length;
    const [length, beganMs, user, db, resp, watched] = words.subarray(start >>> 3, (start + HEADER_BYTES) >>> 3);
    if (user !== session.user.number || db !== session.db || resp !== session.resp) return null;
    if (!canAllocateBuffers(length)) return null;
    const frames = copyOf(bytes, start + HEADER_BYTES, start + HEADER_BYTES + length);
    const reader = new RequestReader();
    const commands: Args[] = [];
    for (let at = 0; at < length;) {
      commands.push(new Args(8));
      at = mustAllocate('a request that is sent again', () => reader.read(frames, at, length, commands.at(-1)!));
      if (at < 0) throw new Error('a kept request is malformed');
    }
    return { commands, beganMs, hasWatch: watched > 0 };
  }

  /** Appends the frame of a command. Returns false if it would end after the offset `limit`. */
  private append(args: Args, limit: number): boolean {
    if (args.frameStart >= 0) return this.copy(args.buf, args.frameStart, args.frameEnd, limit);
    if (this.offset + 2 * FRAMING_BYTES > limit) return false;
    this.write(`*${args.count}\r\n`);
    for (let i = 0; i < args.count; i++) {
      this.write(`$${args.length(i)}\r\n`);
      if (!this.copy(args.buf, args.starts[i], args.ends[i], limit - FRAMING_BYTES)) return false;
      this.write('\r\n');
    }
    return true;
  }

  private copy(buf: Buffer, start: number, end: number, limit: number): boolean {
    if (this.offset + end - start > limit) return false;
    copyInto(this.bytes, this.offset, buf, start, end - start);
    this.offset += end - start;
    return true;
  }

  private write(text: string): void {
    for (let i = 0; i < text.length; i++) this.bytes[this.offset++] = text.charCodeAt(i);
  }
}
