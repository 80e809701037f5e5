/**
 * The 24 usage bits of an entry, by which `maxmemory-policy` chooses the keys to evict. The policy decides what they
 * count:
 *
 *   recency       monotonic seconds of the last use (lru)
 *   modification  monotonic seconds of the last change (lrm)
 *   frequency     bits 8..23 monotonic minutes of the last use | 0..7 logarithmic counter of uses (lfu)
 *
 * After a change of the policy the bits of a key are wrong until it is used again, as in Redis. One object per thread.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { EntryBlocks } from './entry-blocks.ts';

export const USAGE = { recency: 0, modification: 1, frequency: 2 } as const;
const USAGE_MASK = 0xffffff;

const EVERY_USE = 1 << 24;
const COUNTER_MASK = 255;
const MINUTES_MASK = 0xffff;
/** The initial LFU counter of a new key, so that the key is not evicted immediately (LFU_INIT_VAL in Redis). */
const FIRST_COUNT = 5;

/** Computes the usage bits of entries for the current eviction policy. */
export class KeyUsage {
  /** One of USAGE. */
  mode: number = USAGE.recency;
  /** The setting lfu-log-factor. */
  logFactor = 10;
  /** The setting lfu-decay-time: minutes after which the counter is reduced by 1, or 0 for never. */
  decayMinutes = 1;
  private random = 0x2545f491;
  private readonly time: Uint32Array;

  /**
   * `time` is one word that all threads share, so that no thread sees an access time that is later than its own clock.
   */
  constructor(time: Uint32Array = new Uint32Array(1)) {
    this.time = time;
  }

  /**
   * The current time for access timestamps, in monotonic seconds. Changing the system clock therefore does not affect
   * idle times.
   */
  get seconds(): number {
    return this.time[0];
  }

  /** Moves `seconds` forward to the monotonic time `ms`. */
  advance(ms: number): void {
    const { time } = this;
    const seconds = Math.floor(ms / 1000) >>> 0;
    for (let seen = time[0]; seen < seconds; seen = Atomics.load(time, 0))
      Atomics.compareExchange(time, 0, seen, seconds);
  }

  /**
   * Returns the value of Keyspace.clock for the time `seconds`. Its low 24 bits are the usage bits of a new key. In
   * `frequency` mode bit 24 is also set, so that the value never equals a key's usage bits and every access is counted.
   */
  clockAt(seconds: number): number {
    if (this.mode !== USAGE.frequency) return seconds & USAGE_MASK;
    return EVERY_USE | ((Math.floor(seconds / 60) & MINUTES_MASK) << 8) | FIRST_COUNT;
  }

  /** Returns the usage bits after another use. `now` is a result of `clockAt`. */
  used(bits: number, now: number): number {
    const count = this.frequencyOf(bits, now);
    return (now & ~COUNTER_MASK) | (count < COUNTER_MASK && this.counts(count) ? count + 1 : count);
  }

  /** Decides whether a use increments the counter. The probability falls as the counter grows. */
  private counts(count: number): boolean {
    let r = this.random;
    r ^= r << 13;
    r ^= r >>> 17;
    r ^= r << 5;
    this.random = r;
    return (r >>> 0) * (Math.max(0, count - FIRST_COUNT) * this.logFactor + 1) < 2 ** 32;
  }

  /** Returns the LFU counter after applying the decay for the time since the last access. */
  frequencyOf(bits: number, now: number): number {
    const count = bits & COUNTER_MASK;
    if (this.decayMinutes === 0) return count;
    const minutes = ((now >>> 8) - (bits >>> 8)) & MINUTES_MASK;
    return Math.max(0, count - Math.floor(minutes / this.decayMinutes));
  }
}

/** Sets the usage of a restored key; -1 means unknown. Ignores the value that the policy does not use. */
export function setUsage(ks: EntryBlocks, h: Handle, idleSeconds: number, frequency: number): void {
  const isFrequency = ks.usage.mode === USAGE.frequency;
  if (isFrequency && frequency >= 0) ks.setClock(h, (ks.clock & ~COUNTER_MASK) | frequency);
  else if (!isFrequency && idleSeconds >= 0) ks.setClock(h, (ks.clock - idleSeconds) & USAGE_MASK);
}
