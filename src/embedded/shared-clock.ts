/**
 * The time of an embedded server, for every thread that reads its keys: the system's clocks, and a few shared words
 * that say how the server's time differs from them. Only the program's thread writes the words (server-clock.ts).
 *
 *   wall        the date, by which keys expire. It can be set, and stands still while the clock is frozen
 *   monotonic   timeouts of blocked commands, pauses, ages. It follows the steps forward, and stands still with the
 *               date
 *   uptime      housekeeping and time slices. It follows the steps forward, and never stands still
 *
 * Invariant: the version is odd while the words change. A reader never waits for the writer: until then it keeps the
 * words that it has.
 */

import { performance } from 'node:perf_hooks';
import { beginChange, endChange, isUnchanged } from '../../native-free-shm/sync/memory-order.ts';
import type { Clock } from '../env/clock.ts';
import { realNow } from '../env/real-time.ts';

const { timeOrigin } = performance;
/** The ms since the start of the thread. No step of a clock changes it. */
export const realUptime = performance.now.bind(performance);

/**
 * The indexes of the words, in ms. While the clock is frozen WALL and MONOTONIC are times; otherwise they are offsets
 * from the system's.
 */
const IS_FROZEN = 0;
const WALL = 1;
const MONOTONIC = 2;
const SKIPPED = 3;
const WORDS = 4;
/** The words lie behind the version. */
const WORDS_OFFSET = 8;

/** One thread's view of the clock. All times are in ms; without `memory` it begins as the system's clock. */
export class SharedClock implements Clock {
  /** Another thread gets the same time with `new SharedClock(memory)`. */
  readonly memory: SharedArrayBuffer;
  /** Called before each reading. In the program's thread it looks at the fake timers. */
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
    // An atomic load is a call. A thread that has heard of a change, by any message or lock, sees it with a plain one,
    // too.
    if (this.version[0] === this.wordsVersion) return this.words;
    const version = Atomics.load(this.version, 0);
    const words = this.shared.slice();
    if (!isUnchanged(this.version, 0, version)) return this.words;
    this.wordsVersion = version;
    return (this.words = words);
  }

  /**
   * Sets the date to the Unix time `wallMs`. If `passes`, a step forward also counts as time that has passed. `realMs`
   * is the system time from which the caller has computed `wallMs`: a second reading could shorten the step.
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
