/**
 * A single log in shared memory for all pushes (rule "one order for pushes"): messages, keyspace events, invalidations
 * and MONITOR lines. An operation appends its records while it holds its latches. Each worker with listeners reads the
 * log at its own pace.
 *
 *   ring      … | record | record | record | …      position p is at byte p % ring size; records wrap at any byte
 *                  ^ a reader's cursor       ^ head
 *   record    u32 size (a multiple of 8) | u32 kind | i32 shard | i32 number | f64 extra | u32 a | u32 b | bytes a |
 *   bytes b control   Int32: lock, version | Float64: head | number of workers for each bit of WANT | started workers |
 *   bits of each worker
 *
 * `shard` identifies the journal that must be durable before clients see the record (rule "durable before visible"): -1
 * for no journal, ALL_SHARDS for several. EVENT defines `number`, `extra`, a and b for each kind.
 *
 * Invariant 1: `head` and the ring are accessed only under the lock. The lock is acquired after all latches and is held
 *              only to copy bytes.
 * Invariant 2: writers never wait for readers. A reader that is more than the ring size behind has lost records: read()
 *              reports that and continues at the head.
 * Invariant 3: `version` counts records and is incremented after their bytes are written. A reader that sees no new
 *              version may sleep, because each writer wakes the listening workers afterwards (`wakeListeners`).
 * Invariant 4: the ring's memory is committed on demand during the first lap. If that fails, the record is lost: the
 *              head jumps to the start of the ring, more than the ring size ahead of all readers.
 */

import { canAllocateBuffers } from '../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../native-free-shm/bytes.ts';
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { lockWord, raiseWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';
import { THRESHOLDS } from '../../thresholds.ts';

/**
 * A reader's memory need as a multiple of the record size: one copy from the log, plus an encoding buffer of up to
 * twice that size.
 */
const COPIES_PER_RECORD = 3;
/** Kinds of records. */
export const EVENT = {
  /** A published message. `a` is the channel and `b` the message. */
  message: 1,
  shardMessage: 2,
  /**
   * A keyspace event. `number` is the database, `extra` the event and its channels (key-event-records.ts), and `a` the
   * key.
   */
  keyEvent: 3,
  /**
   * A key has changed. `number` is the key's hash, `extra` the ClientRecords index of the client that changed it (or
   * -1), `a` the key, and `b` its database (i32), which is omitted for database 0.
   */
  invalidate: 4,
  /** Every key has changed. */
  invalidateAll: 5,
  /**
   * A redirected invalidation. `extra` is the id of the receiving client. `a` is a RESP array of keys, or empty for all
   * keys.
   */
  redirected: 6,
  /** A line of MONITOR, which is in `a`. */
  monitor: 7,
  /**
   * Like `invalidate`, for a key that matches no BCAST prefix or that is no longer tracked. `a` is empty, because each
   * worker stores the keys that its clients have read.
   */
  invalidateRead: 8,
  /**
   * The listeners of the name `a` will receive no more records and must be closed. `number` is a TOPIC, PREFIX_TOPIC or
   * MONITOR_TOPIC.
   */
  overrun: 9,
  /** The worker `number` has no capacity for more tracked keys. */
  trackingFull: 10,
} as const;

/** The topic of an EVENT.overrun that concerns all clients in MONITOR. */
export const MONITOR_TOPIC = -1;

/** The `shard` of a record that depends on the journals of several shards. */
export const ALL_SHARDS = -2;

/**
 * Bit flags for the kinds of records that a worker is interested in. `redirects` is set by other workers when they
 * redirect invalidations to this worker's clients, and is never cleared.
 */
export const WANT = { subscriptions: 1, tracking: 2, prefixes: 4, monitor: 8, redirects: 16 } as const;
const WANT_KINDS = 4;

const LOCK = 0;
const VERSION = 1;
/** Index in Float64, after the two Int32 words. */
const HEAD = 1;
/** Int32 words 4 … 7: number of workers with each bit. */
const WANTED = 4;
/** Index of the word that stores the highest worker number ever started, plus one. */
const STARTED = 8;
const WORKERS = 16;

export const RECORD_HEADER_BYTES = 32;
const KIND = 4;
const SHARD = 8;
const NUMBER = 12;
const EXTRA = 16;
const A_BYTES = 24;
const B_BYTES = 28;

/** The maximum number of bytes that a reader copies per lock acquisition. */
const SLICE_BYTES = 64 * 1024;
/** A reader frees its buffer after use if the buffer is larger than this. */
const KEPT_BYTES = 1 << 20;

export interface EventLogMemory {
  control: SharedArrayBuffer;
  ring: SharedArrayBuffer;
}

/** Allocates the shared memory of an empty log. `ringBytes` must be a multiple of 8. */
export function createEventLog(workers: number, ringBytes: number): EventLogMemory {
  if (ringBytes % 8 !== 0) throw new RangeError(`event log: ${ringBytes} bytes is not a multiple of 8`);
  const words = WORKERS + workers;
  const control = new SharedArrayBuffer(words * 4 + (words & 1) * 4);
  new Float64Array(control)[HEAD] = THRESHOLDS.firstPosition;
  return { control, ring: createGrowingMemory(ringBytes) };
}

const NO_BYTES = Buffer.alloc(0);

/** The record that `read` passes to its callback. It is valid only during that call. */
export class LogRecord {
  kind = 0;
  shard = -1;
  number = 0;
  extra = 0;
  position = 0;
  buf: Buffer = NO_BYTES;
  aStart = 0;
  aEnd = 0;
  bStart = 0;
  bEnd = 0;
}

/** Outcomes of `read`. */
export const READ_ALL = 0;
export const READ_MORE = 1;
/** Records were overwritten before this worker read them. */
export const READ_LOST = 2;

/**
 * A worker's view of the shared event log. It appends records, and reads them with its own cursor while the worker has
 * listeners.
 */
export class EventLog {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly ring: GrowingMemory;
  private readonly ringBytes: number;
  private readonly worker: number;
  private readonly wakeWorker: (worker: number) => void;
  /**
   * The number of bytes that this thread has appended since it last woke the listeners. Until they are woken, they may
   * not read any of these bytes.
   */
  private unannouncedBytes = 0;
  /** The log position of the first lost record. Set when `read` returns READ_LOST. */
  lostFrom = 0;

  private readonly record = new LogRecord();
  private seenVersion = 0;
  private cursor = 0;
  /**
   * copy[copyStart, copyEnd) contains the bytes copied from the ring that have not been processed yet. They end at log
   * position `cursor`.
   */
  private copy = NO_BYTES;
  private copyStart = 0;
  private copyEnd = 0;

  constructor(memory: EventLogMemory, worker: number, wakeWorker: (worker: number) => void) {
    this.i32 = new Int32Array(memory.control);
    this.f64 = new Float64Array(memory.control, 0, 2);
    this.ring = new GrowingMemory(memory.ring);
    this.ringBytes = this.ring.capacityBytes;
    this.worker = worker;
    raiseWord(this.i32, STARTED, worker + 1);
    this.wakeWorker = wakeWorker;
  }

  /** The max bytes of a record's a and b together. */
  get maxBytes(): number {
    return this.ringBytes / 2 - RECORD_HEADER_BYTES;
  }

  /**
   * True if this thread's current quantum has filled more than half of the ring, so it risks overwriting records that
   * no reader has had a chance to read.
   */
  get isInBurst(): boolean {
    return this.unannouncedBytes > this.ringBytes / 2;
  }

  /** The bytes that this quantum can still append before it overwrites its own first record. */
  get burstCapacity(): number {
    return this.ringBytes - this.unannouncedBytes;
  }

  // ---- listeners

  /** Returns true if any worker has set this bit of WANT. */
  wanted(bit: number): boolean {
    return this.i32[WANTED + 31 - Math.clz32(bit)] !== 0;
  }

  /** True if clients of other workers have redirected invalidations to this one. */
  get hasRedirects(): boolean {
    return (this.i32[WORKERS + this.worker] & WANT.redirects) !== 0;
  }

  /** True if any client is in MONITOR. Each command checks it. */
  get anyMonitor(): boolean {
    return hasMonitors(this.i32);
  }

  /**
   * Sets or clears a WANT bit for this worker. When its first bit is set, the worker starts reading at the current
   * head.
   */
  want(bit: number, on: boolean): void {
    const at = WORKERS + this.worker;
    const before = this.i32[at];
    const after = on ? before | bit : before & ~bit;
    if (after === before) return;
    if (before === 0) this.skipToHead();
    if (on) Atomics.or(this.i32, at, bit);
    else Atomics.and(this.i32, at, ~bit);
    for (let i = 0; i < WANT_KINDS; i++) {
      const kind = 1 << i;
      if (((before ^ after) & kind) !== 0) Atomics.add(this.i32, WANTED + i, (after & kind) !== 0 ? 1 : -1);
    }
  }

  /** Makes a worker read the log, because invalidations are redirected to one of its clients. */
  wantRedirects(worker: number): void {
    Atomics.or(this.i32, WORKERS + worker, WANT.redirects);
  }

  get listening(): boolean {
    return this.i32[WORKERS + this.worker] !== 0;
  }

  private skipToHead(): void {
    this.seenVersion = Atomics.load(this.i32, VERSION);
    this.cursor = this.head();
    this.copyStart = this.copyEnd = 0;
  }

  // ---- appending

  /** Returns the position after the last record. */
  head(): number {
    lockWord(this.i32, LOCK);
    const head = this.f64[HEAD];
    unlockWord(this.i32, LOCK);
    return head;
  }

  /** Appends a record and returns its position. a and b together must not exceed `maxBytes`. */
  append(
    kind: number,
    shard: number,
    number: number,
    extra: number,
    a: Buffer,
    aStart: number,
    aEnd: number,
    b: Buffer = NO_BYTES,
    bStart = 0,
    bEnd = 0,
  ): number {
    const aBytes = aEnd - aStart;
    const bBytes = bEnd - bStart;
    if (aBytes + bBytes > this.maxBytes)
      throw new RangeError(`event log: a record of ${aBytes + bBytes} bytes is too large`);
    const header = this.headerView;
    const bytes = (RECORD_HEADER_BYTES + aBytes + bBytes + 7) & ~7;
    header.setUint32(0, bytes, true);
    header.setUint32(KIND, kind, true);
    header.setInt32(SHARD, shard, true);
    header.setInt32(NUMBER, number, true);
    header.setFloat64(EXTRA, extra, true);
    header.setUint32(A_BYTES, aBytes, true);
    header.setUint32(B_BYTES, bBytes, true);
    lockWord(this.i32, LOCK);
    const head = this.f64[HEAD];
    const at = head % this.ringBytes;
    if (this.ring.reach(Math.min(at + bytes, this.ringBytes))) {
      this.put(head, this.header, 0, RECORD_HEADER_BYTES);
      this.put(head + RECORD_HEADER_BYTES, a, aStart, aEnd);
      this.put(head + RECORD_HEADER_BYTES + aBytes, b, bStart, bEnd);
      this.f64[HEAD] = head + bytes;
    } else this.f64[HEAD] = head - at + 2 * this.ringBytes;
    unlockWord(this.i32, LOCK);
    Atomics.add(this.i32, VERSION, 1);
    this.unannouncedBytes += bytes;
    return head;
  }
  private readonly header = Buffer.alloc(RECORD_HEADER_BYTES);
  private readonly headerView = new DataView(this.header.buffer, this.header.byteOffset);

  private put(position: number, from: Buffer, start: number, end: number): void {
    const at = position % this.ringBytes;
    const first = Math.min(end - start, this.ringBytes - at);
    copyInto(this.ring.bytes, at, from, start, first);
    if (start + first < end) from.copy(this.ring.bytes, 0, start + first, end);
  }

  /**
   * Wakes all listening workers if this thread has appended records. It is called at the end of a quantum, without
   * latches.
   */
  wakeListeners(): void {
    if (this.unannouncedBytes === 0) return;
    this.unannouncedBytes = 0;
    const started = Atomics.load(this.i32, STARTED);
    for (let worker = 0; worker < started; worker++) {
      if (Atomics.load(this.i32, WORKERS + worker) !== 0) this.wakeWorker(worker);
    }
  }

  // ---- reading

  /** Returns true if there are new records for this worker. */
  hasNewRecords(): boolean {
    return this.copyStart < this.copyEnd || Atomics.load(this.i32, VERSION) !== this.seenVersion;
  }

  /**
   * Reads about 64 KiB of records and calls `show` for each, oldest first. `show` must not throw. Returns READ_ALL,
   * READ_MORE or READ_LOST.
   */
  read(show: (record: LogRecord) => void): number {
    const version = Atomics.load(this.i32, VERSION);
    const outcome = this.fetch();
    if (outcome === READ_LOST) return READ_LOST;
    this.showCopied(show);
    if (outcome === READ_MORE) return READ_MORE;
    this.seenVersion = version;
    return READ_ALL;
  }

  /** Copies the next bytes from the ring: at least one whole record, if there is one. */
  private fetch(): number {
    const wantBytes = this.missingBytes();
    const have = this.copyEnd - this.copyStart;
    let hasBuffer = this.reserveFor(have + wantBytes);
    for (;;) {
      lockWord(this.i32, LOCK);
      const head = this.f64[HEAD];
      const lost = !hasBuffer || head - this.cursor > this.ringBytes;
      const bytes = lost ? 0 : Math.min(head - this.cursor, SLICE_BYTES, this.copy.length - this.copyEnd);
      if (bytes > 0) this.take(bytes);
      if (lost) {
        this.lostFrom = this.cursor - (this.copyEnd - this.copyStart);
        this.cursor = head;
      }
      unlockWord(this.i32, LOCK);
      if (lost) {
        this.copyStart = this.copyEnd = 0;
        return READ_LOST;
      }
      if (this.cursor === head) return READ_ALL;
      const missing = this.missingBytes();
      if (missing <= 0) return READ_MORE;
      hasBuffer = this.reserveFor(this.copyEnd - this.copyStart + missing);
    }
  }

  private take(bytes: number): void {
    const at = this.cursor % this.ringBytes;
    const first = Math.min(bytes, this.ringBytes - at);
    this.ring.bytes.copy(this.copy, this.copyEnd, at, at + first);
    if (first < bytes) this.ring.bytes.copy(this.copy, this.copyEnd + first, 0, bytes - first);
    this.copyEnd += bytes;
    this.cursor += bytes;
  }

  /** Returns how many bytes of the first copied record are missing, or SLICE_BYTES if its header is incomplete. */
  private missingBytes(): number {
    const have = this.copyEnd - this.copyStart;
    if (have < RECORD_HEADER_BYTES) return SLICE_BYTES;
    return this.copy.readUInt32LE(this.copyStart) - have;
  }

  /**
   * Moves the unprocessed bytes to the start of a buffer with capacity for `bytes`. Returns false if there is not
   * enough memory.
   */
  private reserveFor(bytes: number): boolean {
    const have = this.copyEnd - this.copyStart;
    const capacity = Math.max(bytes, SLICE_BYTES * 2);
    const isRight = this.copy.length >= capacity && (this.copy.length <= KEPT_BYTES || capacity > KEPT_BYTES);
    if (!isRight && bytes > SLICE_BYTES * 2 && !canAllocateBuffers(COPIES_PER_RECORD * capacity)) return false;
    const into = isRight ? this.copy : Buffer.allocUnsafeSlow(capacity);
    this.copy.copy(into, 0, this.copyStart, this.copyEnd);
    this.copy = into;
    this.copyStart = 0;
    this.copyEnd = have;
    return true;
  }

  private showCopied(show: (record: LogRecord) => void): void {
    const { record, copy } = this;
    record.buf = copy;
    while (this.copyEnd - this.copyStart >= RECORD_HEADER_BYTES) {
      const at = this.copyStart;
      const bytes = copy.readUInt32LE(at);
      if (bytes > this.copyEnd - at) break;
      record.position = this.cursor - (this.copyEnd - at);
      record.kind = copy.readUInt32LE(at + KIND);
      record.shard = copy.readInt32LE(at + SHARD);
      record.number = copy.readInt32LE(at + NUMBER);
      record.extra = copy.readDoubleLE(at + EXTRA);
      record.aStart = at + RECORD_HEADER_BYTES;
      record.aEnd = record.bStart = record.aStart + copy.readUInt32LE(at + A_BYTES);
      record.bEnd = record.bStart + copy.readUInt32LE(at + B_BYTES);
      this.copyStart = at + bytes;
      show(record);
    }
  }
}

/** Returns true if any client is in MONITOR. `control` is a view of EventLogMemory.control. */
export function hasMonitors(control: Int32Array): boolean {
  return control[WANTED + 3] !== 0;
}
