/**
 * INFO commandstats: calls, time and errors of each command, in shared memory.
 *
 *   Float64:  [ thread 0: command 0: calls, exact calls, their micros, sampled calls, their micros, rejected, failed,
 *             slow calls, their micros | command 1 … ] [ thread 1 … ] …
 *             [ baseline of all commands ] [ number of resets ]
 *   estimates  Int32 lock | Float64: [ command 0: the fields of ESTIMATE | command 1 … ]
 *
 * Not every call is timed (src/engine/dispatch/account/command-timing.ts). Exact times count for themselves, sampled
 * ones also for the untimed calls.
 *
 * Invariant 1: each thread writes its own part only.
 * Invariant 2: a reset stores the current sums as the baseline, which readers subtract. So it never races with a
 *              writer.
 * Invariant 3: the time of a call is estimated once, by the first reader that sees the call. Later samples do not
 *              change that estimate, so the total never decreases (rule "counters never decrease").
 */
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';

/**
 * The maximum number of commands. It is a constant so that the acceptor can allocate the statistics without loading the
 * commands, which would slow down startup.
 */
export const COMMAND_CAPACITY = 640;

const CALLS = 0;
const EXACT_CALLS = 1;
const EXACT_MICROS = 2;
const SAMPLED_CALLS = 3;
const SAMPLED_MICROS = 4;
const REJECTED = 5;
const FAILED = 6;
const SLOW_CALLS = 7;
const SLOW_MICROS = 8;
const FIELDS = 9;
/** The calls whose time has been estimated, that time, and the sums of the samples that have been used. */
const ESTIMATE = { calls: 0, micros: 1, sampledCalls: 2, sampledMicros: 3 } as const;
const ESTIMATE_FIELDS = 4;
/** A timed call counts as slow if it takes at least this long. */
export const SLOW_FROM_MICROS = 1000;

export interface CommandStatsMemory {
  words: SharedArrayBuffer;
  estimates: SharedArrayBuffer;
  commands: number;
  threads: number;
}

export interface CommandTotals {
  calls: number;
  micros: number;
  rejected: number;
  failed: number;
}

/** Allocates the shared counters for this many commands and writing threads. */
export function createCommandStats(commands: number, threads: number): CommandStatsMemory {
  return {
    words: new SharedArrayBuffer(((threads + 1) * commands * FIELDS + 1) * 8),
    estimates: new SharedArrayBuffer((1 + commands * ESTIMATE_FIELDS) * 8),
    commands,
    threads,
  };
}

/** Counts the calls of one thread by command id, and reads the sums of all threads. */
export class CommandStats {
  private readonly all: Float64Array;
  private readonly own: Float64Array;
  private readonly lock: Int32Array;
  private readonly estimates: Float64Array;
  private readonly commands: number;
  private readonly threads: number;

  /** `thread` selects the part that this object writes to. */
  constructor(memory: CommandStatsMemory, thread: number) {
    if (!(thread >= 0 && thread < memory.threads)) throw new Error(`thread ${thread} has no command statistics`);
    const partBytes = memory.commands * FIELDS * 8;
    this.all = new Float64Array(memory.words);
    this.own = new Float64Array(memory.words, thread * partBytes, memory.commands * FIELDS);
    this.lock = new Int32Array(memory.estimates, 0, 1);
    this.estimates = new Float64Array(memory.estimates, 8, memory.commands * ESTIMATE_FIELDS);
    this.commands = memory.commands;
    this.threads = memory.threads;
  }

  /** Counts `count` calls. `failed` says that they returned an error. */
  called(command: number, failed: boolean, count = 1): void {
    const at = command * FIELDS;
    const own = this.own;
    own[at + CALLS] += count;
    if (failed) own[at + FAILED] += count;
  }

  /**
   * Adds the duration of a call that is counted separately by called(), possibly in another thread. If `exact` is
   * false, the duration is a sample that also represents untimed calls.
   */
  timed(command: number, micros: number, exact: boolean): void {
    const at = command * FIELDS + (exact ? EXACT_CALLS : SAMPLED_CALLS);
    this.own[at]++;
    this.own[at + 1] += micros;
  }

  /** Adds a call to the slow calls if it has taken long enough. */
  countIfSlow(command: number, micros: number): void {
    if (micros < SLOW_FROM_MICROS) return;
    this.own[command * FIELDS + SLOW_CALLS]++;
    this.own[command * FIELDS + SLOW_MICROS] += micros;
  }

  /** Counts a command that was refused before it ran. */
  rejected(command: number): void {
    this.own[command * FIELDS + REJECTED]++;
  }

  /**
   * Returns this thread's number of calls of a command, and its number of failed or rejected calls. CONFIG RESETSTAT
   * does not affect these counts.
   */
  ownCounts(command: number): { calls: number; errors: number } {
    const at = command * FIELDS;
    return { calls: this.own[at + CALLS], errors: this.own[at + FAILED] + this.own[at + REJECTED] };
  }

  private sum(word: number): number {
    const stride = this.commands * FIELDS;
    let sum = -this.all[this.threads * stride + word];
    for (let thread = 0; thread < this.threads; thread++) sum += this.all[thread * stride + word];
    return sum;
  }

  /** Returns the calls of a command since the last reset. */
  calls(command: number): number {
    return this.sum(command * FIELDS + CALLS);
  }

  /** Returns the totals of a command since the last reset. */
  stats(command: number): CommandTotals {
    const at = command * FIELDS;
    const calls = this.calls(command);
    const micros = calls === 0 ? 0 : underWordLock(this.lock, 0, () => this.micros(command));
    return { calls, micros, rejected: this.sum(at + REJECTED), failed: this.sum(at + FAILED) };
  }

  /**
   * Returns the slow calls since the last reset. Sampled calls are not extrapolated, because a slow sample may be an
   * outlier.
   */
  slowCalls(command: number): { calls: number; micros: number } {
    return { calls: this.sum(command * FIELDS + SLOW_CALLS), micros: this.sum(command * FIELDS + SLOW_MICROS) };
  }

  /** Estimates the time of the new untimed calls, and returns the total time. The caller holds the lock. */
  private micros(command: number): number {
    const at = command * FIELDS;
    const calls = this.calls(command);
    const exactCalls = this.sum(at + EXACT_CALLS);
    const exactMicros = this.sum(at + EXACT_MICROS);
    const sampledCalls = this.sum(at + SAMPLED_CALLS);
    const sampledMicros = this.sum(at + SAMPLED_MICROS);
    if (exactCalls + sampledCalls === 0) return 0;
    const estimate = this.estimates.subarray(command * ESTIMATE_FIELDS);
    // The difference can be negative, because a call may be timed before it is counted.
    const newCalls = calls - exactCalls - estimate[ESTIMATE.calls];
    if (newCalls > 0) {
      const newSamples = sampledCalls - estimate[ESTIMATE.sampledCalls];
      const overallMean = sampledCalls > 0 ? sampledMicros / sampledCalls : exactMicros / exactCalls;
      const mean = newSamples > 0 ? (sampledMicros - estimate[ESTIMATE.sampledMicros]) / newSamples : overallMean;
      estimate[ESTIMATE.calls] += newCalls;
      estimate[ESTIMATE.micros] += newCalls * mean;
      estimate[ESTIMATE.sampledCalls] = sampledCalls;
      estimate[ESTIMATE.sampledMicros] = sampledMicros;
    }
    return exactMicros + estimate[ESTIMATE.micros];
  }

  get resets(): number {
    return this.all[(this.threads + 1) * this.commands * FIELDS];
  }

  reset(): void {
    const words = this.commands * FIELDS;
    this.all[(this.threads + 1) * words]++;
    const baseline = this.threads * words;
    underWordLock(this.lock, 0, () => {
      for (let word = 0; word < words; word++) this.all[baseline + word] += this.sum(word);
      this.estimates.fill(0);
    });
  }
}
