/*
 * Ring: a bounded queue of messages from one thread to one other, as bytes in shared memory.
 *
 * Layout (one SharedArrayBuffer):
 *
 *   byte   0  head  i32   bytes published so far (wraps)           written by the writer
 *   byte 128  tail  i32   bytes consumed so far (wraps)            written by the reader
 *   byte 256  blocked i32 1 = the writer waits for space           set by the writer, cleared by the reader
 *   byte 384  data        capacity bytes, a power of two
 *
 *   A record starts at a multiple of 8 and is contiguous:
 *     word 0  payload bytes
 *     word 1  bits 0..15 kind | 16 FRAGMENT | 17 FIRST | 18 LAST | 19 PAD
 *     payload, then padding to a multiple of 8
 *   PAD: skip to the end of the data, because the next record did not fit there.
 *   FIRST: the payload starts with 8 bytes: u32 bytes of the whole message, u32 0. Then the bytes of the fragment.
 *
 * Invariant 1: 0 ≤ head - tail ≤ capacity, in wrapping int32 arithmetic.
 * Invariant 2: the writer stores head atomically after all bytes of the records before it; the reader reads only below
 *              a head that it has loaded atomically. So it sees whole records, and everything else that the writer
 *              wrote before publishing.
 * Invariant 3: the reader stores tail after it has processed the bytes before it; the writer writes only into space
 *              below a loaded tail.
 * Invariant 4: a record, with header, is at most a quarter of the capacity. With its pad it fits whenever half the ring
 *              is free.
 * Invariant 5: a blocked writer sets `blocked`, then loads tail; the reader stores tail, then loads `blocked`. Both are
 *              sequentially consistent: no writer waits while half of the ring is free. The reader wakes it only then,
 *              not whenever it frees space.
 * Invariant 6: fragments of one message are adjacent, with nothing but PAD between them.
 */
import { copyInto } from '../bytes.ts';
import type { Doorbell } from './doorbell.ts';

type Bell = Pick<Doorbell, 'ring'>;

export const RING_MAX_KIND = 0xffff;

const HEAD = 0;
const TAIL = 32;
const BLOCKED = 64;
const DATA_BYTE = 384;

const HEADER_BYTES = 8;
const TOTAL_BYTES = 8;
const FRAGMENT = 1 << 16;
const FIRST = 1 << 17;
const LAST = 1 << 18;
const PAD = 1 << 19;

const NO_BYTES: Buffer = Buffer.alloc(0);

/** Creates a ring with a capacity of `capacityBytes`, a power of two from 1 KiB to 1 GiB. */
export function createRingMemory(capacityBytes: number): SharedArrayBuffer {
  if (!(capacityBytes >= 1024 && capacityBytes <= 2 ** 30) || (capacityBytes & (capacityBytes - 1)) !== 0) {
    throw new RangeError(`a ring of ${capacityBytes} bytes: not a power of two from 1 KiB to 1 GiB`);
  }
  return new SharedArrayBuffer(DATA_BYTE + capacityBytes);
}

/** Empties a ring for a new writer and a new reader. The earlier ones must never use it again. */
export function resetRing(memory: SharedArrayBuffer): void {
  new Uint8Array(memory, 0, DATA_BYTE).fill(0);
}

/** Returns the bytes that a record with `payloadBytes` takes in the ring. */
function recordBytes(payloadBytes: number): number {
  return (HEADER_BYTES + payloadBytes + 7) & ~7;
}

/** The writing end of a ring. The reader sees appended messages only after `publish`. */
export class RingWriter {
  /** The data of the ring; the caller writes here after reserve(). */
  readonly buf: Buffer;
  readonly capacityBytes: number;
  /** Longer messages are written in fragments. */
  readonly maxWholeBytes: number;
  readonly maxMessageBytes: number;
  private readonly control: Int32Array;
  private readonly words: Int32Array;
  private readonly mask: number;
  private readonly readerDoorbell: Bell | null;
  private head: number;
  private publishedHead: number;
  private seenTail: number;
  /**
   * Progress of a partially written fragmented message: bytes written, total bytes and kind. `sentBytes` is 0 if there
   * is none.
   */
  private sentBytes = 0;
  private sentTotal = 0;
  private sentKind = 0;

  /**
   * A ring has only one writer. publish() rings `readerDoorbell`. Writer and reader must use the same
   * `maxMessageBytes`; writing a longer message throws a RangeError.
   */
  constructor(memory: SharedArrayBuffer, readerDoorbell: Bell | null, maxMessageBytes: number) {
    this.control = new Int32Array(memory, 0, DATA_BYTE / 4);
    this.buf = Buffer.from(memory, DATA_BYTE);
    this.words = new Int32Array(memory, DATA_BYTE);
    this.capacityBytes = this.buf.length;
    this.mask = this.capacityBytes - 1;
    this.maxWholeBytes = this.capacityBytes / 4 - HEADER_BYTES;
    this.maxMessageBytes = maxMessageBytes;
    this.readerDoorbell = readerDoorbell;
    this.head = Atomics.load(this.control, HEAD);
    this.publishedHead = this.head;
    this.seenTail = Atomics.load(this.control, TAIL);
  }

  /**
   * Appends a message of `kind` (0..RING_MAX_KIND) with the bytes source[start, end); it is visible after publish().
   * Returns false if the ring is full. Earlier messages are then published, and the reader wakes the writer when there
   * is free space. The caller must retry with the same message first: a part of a message over `maxWholeBytes` may be
   * written already.
   */
  tryWrite(kind: number, source: Buffer, start: number, end: number): boolean {
    const total = end - start;
    if (total > this.maxWholeBytes) return this.writeFragments(kind, source, start, total);
    const at = this.reserve(kind, total);
    if (at < 0) return false;
    copyInto(this.buf, at, source, start, total);
    return true;
  }

  /**
   * Appends a message of `payloadBytes` (≤ maxWholeBytes). The caller writes all its bytes into `buf` from the returned
   * offset (a multiple of 8) on, before it calls another method. Returns -1 if the ring is full, as in tryWrite.
   */
  reserve(kind: number, payloadBytes: number): number {
    if (this.sentBytes !== 0) throw new Error('ring: another message is only partly written');
    if (!(kind >= 0 && kind <= RING_MAX_KIND)) throw new RangeError(`ring: invalid kind ${kind}`);
    if (!(payloadBytes >= 0 && payloadBytes <= this.maxWholeBytes)) {
      throw new RangeError(`ring: ${payloadBytes} bytes do not fit into one record`);
    }
    return this.append(kind, payloadBytes);
  }

  /** Publishes everything appended and wakes the reader: one atomic store and one wake-up per batch. */
  publish(): void {
    if (this.head === this.publishedHead) return;
    this.publishedHead = this.head;
    Atomics.store(this.control, HEAD, this.head);
    if (this.readerDoorbell !== null) this.readerDoorbell.ring();
  }

  /** Returns the number of bytes appended and not yet consumed, for statistics. */
  usedBytes(): number {
    this.seenTail = Atomics.load(this.control, TAIL);
    return (this.head - this.seenTail) | 0;
  }

  /** Writes a record's header. Returns the offset of its payload, or -1 if the ring is full. */
  private append(kindWord: number, payloadBytes: number): number {
    const need = recordBytes(payloadBytes);
    const toEnd = this.capacityBytes - (this.head & this.mask);
    const needWithPad = need <= toEnd ? need : need + toEnd;
    if (this.capacityBytes - ((this.head - this.seenTail) | 0) < needWithPad && !this.findCapacity(needWithPad))
      return -1;
    let at = this.head & this.mask;
    if (need > toEnd) {
      this.words[at >> 2] = toEnd - HEADER_BYTES;
      this.words[(at >> 2) + 1] = PAD;
      at = 0;
    }
    this.words[at >> 2] = payloadBytes;
    this.words[(at >> 2) + 1] = kindWord;
    this.head = (this.head + needWithPad) | 0;
    return at + HEADER_BYTES;
  }

  private findCapacity(need: number): boolean {
    const { control, capacityBytes } = this;
    this.seenTail = Atomics.load(control, TAIL);
    if (capacityBytes - ((this.head - this.seenTail) | 0) >= need) return true;
    // Publish before blocking: the reader can free space only by consuming published records.
    this.publish();
    Atomics.store(control, BLOCKED, 1);
    this.seenTail = Atomics.load(control, TAIL);
    if (capacityBytes - ((this.head - this.seenTail) | 0) < need) return false;
    Atomics.store(control, BLOCKED, 0);
    return true;
  }

  private writeFragments(kind: number, source: Buffer, start: number, total: number): boolean {
    if (!(kind >= 0 && kind <= RING_MAX_KIND)) throw new RangeError(`ring: invalid kind ${kind}`);
    if (total > this.maxMessageBytes) throw new RangeError(`ring: a message of ${total} bytes is too long`);
    if (this.sentBytes !== 0 && (this.sentTotal !== total || this.sentKind !== kind)) {
      throw new Error('ring: another message is only partly written');
    }
    this.sentTotal = total;
    this.sentKind = kind;
    let sent = this.sentBytes;
    while (sent < total) {
      const prefix = sent === 0 ? TOTAL_BYTES : 0;
      const bytes = Math.min(total - sent, this.maxWholeBytes - prefix);
      const flags = FRAGMENT | (sent === 0 ? FIRST : 0) | (sent + bytes === total ? LAST : 0);
      let at = this.append(kind | flags, prefix + bytes);
      if (at < 0) {
        this.sentBytes = sent;
        return false;
      }
      if (prefix > 0) {
        this.words[at >> 2] = total | 0;
        this.words[(at >> 2) + 1] = 0;
        at += prefix;
      }
      copyInto(this.buf, at, source, start + sent, bytes);
      sent += bytes;
    }
    this.sentBytes = 0;
    return true;
  }
}

/**
 * Receives one message, in buf[start, end). The bytes of an unfragmented message are valid only until the callback
 * returns; those of a reassembled message stay valid.
 */
export type OnRingMessage = (kind: number, buf: Buffer, start: number, end: number) => void;

/** The reading end of a ring. It joins fragments and passes on whole messages, in order. */
export class RingReader {
  readonly capacityBytes: number;
  private readonly buf: Buffer;
  private readonly control: Int32Array;
  private readonly words: Int32Array;
  private readonly mask: number;
  private readonly maxWholeBytes: number;
  private readonly maxMessageBytes: number;
  private readonly writerDoorbell: Bell | null;
  private tail: number;
  private publishedTail: number;
  private seenHead: number;
  private draining = false;
  /** The fragmented message that is being reassembled, and the number of bytes received so far. */
  private partial: Buffer = NO_BYTES;
  private partialBytes = 0;

  /** A ring has only one reader. It rings `writerDoorbell` when there is free space again for a blocked writer. */
  constructor(memory: SharedArrayBuffer, writerDoorbell: Bell | null, maxMessageBytes: number) {
    this.control = new Int32Array(memory, 0, DATA_BYTE / 4);
    this.buf = Buffer.from(memory, DATA_BYTE);
    this.words = new Int32Array(memory, DATA_BYTE);
    this.capacityBytes = this.buf.length;
    this.mask = this.capacityBytes - 1;
    this.maxWholeBytes = this.capacityBytes / 4 - HEADER_BYTES;
    this.maxMessageBytes = maxMessageBytes;
    this.writerDoorbell = writerDoorbell;
    this.tail = Atomics.load(this.control, TAIL);
    this.publishedTail = this.tail;
    this.seenHead = this.tail;
  }

  /**
   * Passes messages to `onMessage` until the ring is empty or `maxRecords` records (a fragment counts as one) are
   * consumed. Returns the number of records consumed, which is below `maxRecords` only if the ring is empty.
   * `onMessage` must not drain this ring or throw.
   */
  drain(onMessage: OnRingMessage, maxRecords = 0x7fffffff): number {
    if (this.draining) throw new Error('ring: drain called re-entrantly, or after a message callback threw');
    this.draining = true;
    const { words, mask, buf } = this;
    const batchBytes = this.capacityBytes >> 2;
    let tail = this.tail;
    let records = 0;
    while (records < maxRecords) {
      if (tail === this.seenHead) {
        this.seenHead = Atomics.load(this.control, HEAD);
        if (tail === this.seenHead) break;
      }
      const at = tail & mask;
      const bytes = words[at >> 2];
      const kindWord = words[(at >> 2) + 1];
      if (kindWord === PAD) {
        tail = (tail + HEADER_BYTES + bytes) | 0;
        continue;
      }
      if (!(bytes >= 0 && bytes <= this.maxWholeBytes)) throw new Error(`ring: a record of ${bytes} bytes is invalid`);
      const start = at + HEADER_BYTES;
      if (kindWord <= RING_MAX_KIND) onMessage(kindWord, buf, start, start + bytes);
      else this.collect(kindWord, start, start + bytes, onMessage);
      tail = (tail + recordBytes(bytes)) | 0;
      records++;
      if (((tail - this.publishedTail) | 0) >= batchBytes) this.publishTail(tail);
    }
    this.tail = tail;
    if (tail !== this.publishedTail) this.publishTail(tail);
    this.draining = false;
    return records;
  }

  /** Returns true if there is something to drain. Costs at most one atomic load. */
  pending(): boolean {
    if (this.tail !== this.seenHead) return true;
    this.seenHead = Atomics.load(this.control, HEAD);
    return this.tail !== this.seenHead;
  }

  private publishTail(tail: number): void {
    const { control } = this;
    this.publishedTail = tail;
    Atomics.store(control, TAIL, tail);
    if (Atomics.load(control, BLOCKED) === 0) return;
    // Load head again: the writer may have filled the free space meanwhile.
    const used = (Atomics.load(control, HEAD) - tail) | 0;
    if (used > this.capacityBytes / 2) return;
    if (Atomics.exchange(control, BLOCKED, 0) === 1 && this.writerDoorbell !== null) this.writerDoorbell.ring();
  }

  private collect(kindWord: number, start: number, end: number, onMessage: OnRingMessage): void {
    if ((kindWord & FIRST) !== 0) {
      const total = this.words[start >> 2] >>> 0;
      if (this.partial.length !== 0 || total > this.maxMessageBytes)
        throw new Error(`ring: a message of ${total} bytes is too long, or starts inside another message`);
      this.partial = Buffer.allocUnsafeSlow(total);
      this.partialBytes = 0;
      start += TOTAL_BYTES;
    }
    if (this.partialBytes + end - start > this.partial.length)
      throw new Error('ring: fragments exceed the message length');
    this.buf.copy(this.partial, this.partialBytes, start, end);
    this.partialBytes += end - start;
    if ((kindWord & LAST) === 0) return;
    const message = this.partial;
    if (this.partialBytes !== message.length) throw new Error('ring: a fragment is missing');
    this.partial = NO_BYTES;
    onMessage(kindWord & RING_MAX_KIND, message, 0, message.length);
  }
}
