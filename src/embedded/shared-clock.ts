/**
 * The clock of an embedded server, shared by every thread that reads its keys. It consists of the system clocks and a
 * few shared words that store how the server's time differs from them. Only the application's thread writes the words
 * (server-clock.ts).
 *
 *   wall        the date, used for key expiry. It can be set, and stops while the clock is frozen
 *   monotonic   for timeouts of blocked commands, pauses and ages. It includes forward steps, and stops while frozen
 *   uptime      for maintenance and time slices. It includes forward steps, and never stops
 *
 * Invariant: the words are protected by a sequence lock, whose version is odd during a write. A reader never waits for
 *            the writer: it uses its previous copy of the words until the write is complete.
 */

import { performance } from 'node:perf_hooks';
import { beginChange, endChange, isUnchanged } from '../../native-free-shm/sync/memory-order.ts';
import type { Clock } from '../env/clock.ts';
import { realNow } from '../env/real-time.ts';

const { timeOrigin } = performance;
/** Returns the real time in ms since the thread started. Changes of `server.clock` do not affect it. */
export const realUptime = performance.now.bind(performance);

/**
 * Indexes of the shared Float64 words. While the clock is frozen, WALL and MONOTONIC are absolute times in ms;
 * otherwise they are offsets from the system clocks. SKIPPED is the sum of all forward steps.
 */
const IS_FROZEN = 0;
const WALL = 1;
const MONOTONIC = 2;
const SKIPPED = 3;
const WORDS = 4;
/** The byte offset of the words, which follow the Int32 version. */
const WORDS_OFFSET = 8;

/** One thread's view of the clock. All times are in ms. Without `memory`, a new clock starts at the system time. */
export class SharedClock implements Clock {
  /** Pass this to `new SharedClock(memory)` on another thread to read the same clock there. */
  readonly memory: SharedArrayBuffer;
  /** Called before each read of the clock. On the application's thread it polls the fake timers. */
  beforeReading: (() => void) | null = null;
  private readonly version: Int32Array;
  private readonly shared: Float64Array;
  private words: Float64Array = new Float64Array(WORDS);
  private wordsVersion = 0;

  constructor(memory = new SharedArrayBuffer(WORDS_OFFSET + 8 * WORDS)) {
    this.memory = memory;
    this.version = new Int32Array(memory, 0, 1);
    this.shared = new Float64Array(memory, WORDS_OFFSET, WORDS);
  }

  readonly wallMs = (): number => wallOf(this.read());

  readonly uptimeMs = (): number => realUptime() + this.read()[SKIPPED];

  readonly monotonicMs = (): number => monotonicOf(this.read());

  get isFrozen(): boolean {
    return this.read()[IS_FROZEN] === 1;
  }

  private read(): Float64Array {
    this.beforeReading?.();
    // Check the version with a plain load, because Atomics.load costs a call. A thread that was notified of a change
    // through any message or lock is synchronized with the writer, so a plain load sees the new version.
    if (this.version[0] === this.wordsVersion) return this.words;
    const version = Atomics.load(this.version, 0);
    const words = this.shared.slice();
    if (!isUnchanged(this.version, 0, version)) return this.words;
    this.wordsVersion = version;
    return (this.words = words);
  }

  /**
   * Sets the date to the Unix time `wallMs`. If `passes` is true, a forward step also counts as elapsed time. `realMs`
   * is the system time from which the caller computed `wallMs`; reading the system clock again could shorten the step.
   */
  write(wallMs: number, isFrozen: boolean, passes: boolean, realMs = realNow()): void {
    const { shared } = this;
    const beforeMs = shared[WALL] + (shared[IS_FROZEN] === 1 ? 0 : realMs);
    const stepMs = passes ? Math.max(wallMs - beforeMs, 0) : 0;
    const monotonicMs = monotonicOf(shared) + stepMs;
    beginChange(this.version, 0);
    shared[IS_FROZEN] = isFrozen ? 1 : 0;
    shared[WALL] = isFrozen ? wallMs : wallMs - realMs;
    shared[MONOTONIC] = isFrozen ? monotonicMs : monotonicMs - realMonotonic();
    shared[SKIPPED] += stepMs;
    endChange(this.version, 0);
  }
}

function realMonotonic(): number {
  return Math.floor(timeOrigin + realUptime());
}

function wallOf(words: Float64Array): number {
  return words[IS_FROZEN] === 1 ? words[WALL] : words[WALL] + realNow();
}

function monotonicOf(words: Float64Array): number {
  return words[IS_FROZEN] === 1 ? words[MONOTONIC] : words[MONOTONIC] + realMonotonic();
}
