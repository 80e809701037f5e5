/**
 * The block layout of an entry in a consumer group's pending entries list (stream-pending.ts).
 *
 *   32 bytes  | id, 4 words | consumer | delivered ms, low | ms high, 16 bits; times high, 16 bits | times, low |
 *
 * `delivered` is the time of the last delivery, and `times` is the delivery count. Both are 48 bits wide; greater
 * values are clamped.
 *
 * XNACK releases an entry from its consumer. A nacked entry has no consumer (0), and stores the sequence number of its
 * XNACK instead of the delivery time.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { StreamId } from './stream-id.ts';

export const PENDING_BYTES = 32;
export const PENDING_CONSUMER = 4;
export const PENDING_MS_LOW = 5;
export const PENDING_HIGHS = 6;
export const PENDING_TIMES_LOW = 7;
const TWO_32 = 4294967296;
const TWO_48 = 2 ** 48;
const MAX_48 = TWO_48 - 1;
/** The maximum stored delivery count. It represents 2^63 - 1, the maximum delivery count in Redis. */
export const MAX_DELIVERY_COUNT = MAX_48;

/** Reads and writes the fields of pending entry blocks. It neither allocates blocks nor calls willChange. */
export class PendingEntries {
  private readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  loadId(entry: Handle, id: StreamId): void {
    id.load(this.arena.i32[segmentOf(entry)], wordIndex(entry));
  }

  /** Returns the consumer of the entry, or 0 if it is nacked. */
  consumerOf(entry: Handle): Handle {
    return this.arena.i32[segmentOf(entry)][wordIndex(entry) + PENDING_CONSUMER] as Handle;
  }

  /** Sets the consumer. The caller has called willChange, or the block is new. */
  setConsumer(entry: Handle, consumer: Handle): void {
    this.arena.i32[segmentOf(entry)][wordIndex(entry) + PENDING_CONSUMER] = consumer;
  }

  private timeOrNumber(entry: Handle): number {
    const words = this.arena.i32[segmentOf(entry)];
    const at = wordIndex(entry);
    return (words[at + PENDING_HIGHS] & 0xffff) * TWO_32 + (words[at + PENDING_MS_LOW] >>> 0);
  }

  /**
   * Returns the key that orders entries by delivery time. Nacked ones come before all others, in the order in which
   * they were nacked.
   */
  timeKey(entry: Handle): number {
    const time = this.timeOrNumber(entry);
    return this.consumerOf(entry) === 0 ? time - TWO_48 : time;
  }

  /**
   * Returns the delivery time in unix ms. Returns 0 for a nacked entry, so that the entry satisfies any minimum idle
   * time.
   */
  deliveredMs(entry: Handle): number {
    return this.consumerOf(entry) === 0 ? 0 : this.timeOrNumber(entry);
  }

  /** Returns true if the entry is nacked, or was delivered at least `minIdleMs` ago. */
  isIdle(entry: Handle, nowMs: number, minIdleMs: number): boolean {
    return this.consumerOf(entry) === 0 || nowMs - this.timeOrNumber(entry) >= minIdleMs;
  }

  times(entry: Handle): number {
    const words = this.arena.i32[segmentOf(entry)];
    const at = wordIndex(entry);
    return (words[at + PENDING_HIGHS] >>> 16) * TWO_32 + (words[at + PENDING_TIMES_LOW] >>> 0);
  }

  /**
   * Stores `time` (the delivery time in unix ms, or the sequence number of the XNACK) and the delivery count `times`.
   * The caller has called willChange, or the block is new.
   */
  write(entry: Handle, time: number, times: number): void {
    const words = this.arena.i32[segmentOf(entry)];
    const at = wordIndex(entry);
    const ms = Math.min(time, MAX_48);
    const count = Math.min(times, MAX_48);
    words[at + PENDING_MS_LOW] = ms >>> 0;
    words[at + PENDING_HIGHS] = Math.floor(ms / TWO_32) | (Math.floor(count / TWO_32) << 16);
    words[at + PENDING_TIMES_LOW] = count >>> 0;
  }
}
