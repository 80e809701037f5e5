/**
 * Measures the time spent waiting for the disk, in the journals' shared memory. The server log, LATENCY, INFO and the
 * metrics all read these statistics. A wait in progress is visible to every thread, so a hanging disk is reported
 * before the system call returns.
 *
 * Durations are measured with a clock that has a resolution of 1 ms. Most fast waits measure 0 and update no shared
 * statistic. The few that span a clock tick measure 1, so the totals are correct on average.
 */
import type { Clock } from '../../env/clock.ts';
import type { Files } from '../../env/files.ts';
import { GLOBAL, type JournalMemory, JournalWords, POLICY } from './journal-memory.ts';

/** The causes of waits. INFO and the metrics show these names; docs/guide/health.md explains them. */
export const DISK_WAIT_CAUSES = [
  'write',
  'backlog',
  'fsync',
  'always',
  'strict',
  'rewrite',
  'consensus_log',
  'admin',
] as const;
export type DiskWaitCause = (typeof DISK_WAIT_CAUSES)[number];
/** The causes for which the whole server tracks at most one wait in progress. `write` tracks one per shard. */
type ServerWideCause = Exclude<DiskWaitCause, 'write'>;

/**
 * An fsync counts as slow if it takes at least this long, even if no client is waiting. Redis warns at the same delay.
 */
const DELAYED_SYNC_MS = 2000;
/** A wait that delays clients counts as slow if it takes at least this long. */
const SLOW_WAIT_MS = 100;
/** Consecutive slow waits form a burst, which ends when no slow wait has occurred for this long. */
const BURST_GAP_MS = 10_000;
/** The disk counts as slow once a burst adds up to this duration, so a single short spike raises no alarm. */
const SLOW_BURST_MS = 1000;

/**
 * The layout of each cause's cache line: these BigInt64 words, followed by an Int32 word (START_WORD) with the start
 * time of the wait in progress.
 */
const FIELD = { totalMs: 0, slowWaits: 1, longestMs: 2, peakMs: 3, burstMs: 4, lastSlowEndMs: 5 } as const;
const START_WORD = 12;
const CAUSE_WORDS = 16;

export interface DiskWaitStats {
  cause: DiskWaitCause;
  /** The duration of all finished waits. Clients that wait at the same time count once. */
  totalMs: number;
  slowWaits: number;
  longestMs: number;
  /** The age of the oldest running wait, or 0. */
  currentMs: number;
  /** True while the disk counts as slow for this cause. */
  isSlow: boolean;
}

const firstWord = (cause: DiskWaitCause): number => GLOBAL.diskWaits + DISK_WAIT_CAUSES.indexOf(cause) * CAUSE_WORDS;
const slowFromMs = (cause: DiskWaitCause): number => (cause === 'fsync' ? DELAYED_SYNC_MS : SLOW_WAIT_MS);

/**
 * One thread's access to the statistics. No method blocks, and a wait may be begun on one thread and ended on another.
 */
export class DiskWaits {
  private readonly i32: Int32Array;
  private readonly i64: BigInt64Array;
  private readonly hasDurabilityProvider: boolean;
  private readonly shards: JournalWords[];
  private readonly clock: Pick<Clock, 'monotonicMs'>;

  /**
   * All threads must use the same clock (`Platform.realClock`). An embedded server's own clock is unsuitable, because
   * the application can change it.
   */
  constructor(memory: JournalMemory, clock: Pick<Clock, 'monotonicMs'>) {
    this.i32 = new Int32Array(memory.control);
    this.i64 = new BigInt64Array(memory.control);
    this.shards = Array.from({ length: memory.shards }, (_, shard) => new JournalWords(memory, shard));
    this.clock = clock;
    this.hasDurabilityProvider = memory.hasDurabilityProvider;
  }

  /** Begins a wait. Returns false, and changes nothing, if a wait with this cause is already running. */
  begin(cause: ServerWideCause): boolean {
    const word = firstWord(cause) + START_WORD;
    return this.i32[word] === 0 && Atomics.compareExchange(this.i32, word, 0, this.timestamp()) === 0;
  }

  /** Ends the running wait with this cause, if there is one. */
  end(cause: ServerWideCause): void {
    const word = firstWord(cause) + START_WORD;
    if (Atomics.load(this.i32, word) !== 0) this.record(cause, this.ageMs(Atomics.exchange(this.i32, word, 0)));
  }

  /**
   * Runs the blocking function `work` and records its duration as a wait. If waits with the same cause overlap, only
   * the first is measured.
   */
  measure<T>(cause: ServerWideCause, work: () => T): T {
    const isFirst = this.begin(cause);
    try {
      return work();
    } finally {
      if (isFirst) this.end(cause);
    }
  }

  /** Works like `measure` for asynchronous work: the wait lasts until the promise settles. */
  measureAsync<T>(cause: ServerWideCause, work: Promise<T>): Promise<T> {
    return this.begin(cause) ? work.finally(() => this.end(cause)) : work;
  }

  /**
   * Returns a variant of `files` that measures each sync as a wait. Use it for work whose CPU time must not count as a
   * disk wait.
   */
  measuredFiles<F extends Files>(cause: ServerWideCause, files: F): F {
    return {
      ...files,
      syncData: (fd: number) => this.measure(cause, () => files.syncData(fd)),
      syncDirectory: (path: string) => this.measure(cause, () => files.syncDirectory(path)),
    };
  }

  /** Begins a write to a shard's file. Shards are written in parallel, but each by one thread at a time. */
  beginWrite(shard: JournalWords): void {
    this.i32[shard.writeStart] = this.timestamp();
  }

  /**
   * Ends the measurement of a write. Also ends the `backlog` wait of commands that were blocked by unwritten records.
   */
  endWrite(shard: JournalWords): void {
    this.record('write', this.ageMs(this.i32[shard.writeStart]));
    this.i32[shard.writeStart] = 0;
    this.end('backlog');
  }

  /** Returns the statistics of every cause. */
  all(): DiskWaitStats[] {
    return DISK_WAIT_CAUSES.map((cause) => {
      const starts = cause === 'write' ? this.shards.map((one) => one.writeStart) : [firstWord(cause) + START_WORD];
      const currentMs = Math.max(...starts.map((word) => this.ageMs(Atomics.load(this.i32, word))));
      const runningMs = currentMs >= slowFromMs(cause) ? currentMs : 0;
      return {
        cause,
        totalMs: this.load(cause, FIELD.totalMs),
        slowWaits: this.slowWaits(cause),
        longestMs: this.load(cause, FIELD.longestMs),
        currentMs,
        isSlow: this.burstMs(cause) + runningMs >= SLOW_BURST_MS,
      };
    });
  }

  /** Returns the number of finished slow waits with this cause. */
  slowWaits(cause: DiskWaitCause): number {
    return this.load(cause, FIELD.slowWaits);
  }

  /**
   * Returns the age in ms of the oldest unsynced record in shards with `everysec` or `always`, or 0. `nowMs` is the
   * server's monotonic time, with which the records are stamped.
   */
  syncLagMs(nowMs: number): number {
    // Only group commits maintain these timestamps, and none run with Raft.
    if (this.hasDurabilityProvider) return 0;
    const synced = this.shards.filter(({ i32, policy }) => i32[policy] >= POLICY.everysec);
    return Math.max(0, ...synced.map((shard) => shard.unsyncedAgeMs(nowMs)));
  }

  /** Returns the duration in ms of the longest wait that has ended since the last call. */
  takePeakMs(cause: DiskWaitCause): number {
    return Number(Atomics.exchange(this.i64, firstWord(cause) / 2 + FIELD.peakMs, 0n));
  }

  /** Resets the statistics of finished waits, for CONFIG RESETSTAT. */
  reset(): void {
    for (const cause of DISK_WAIT_CAUSES)
      for (const field of Object.values(FIELD)) Atomics.store(this.i64, firstWord(cause) / 2 + field, 0n);
  }

  private record(cause: DiskWaitCause, ms: number): void {
    if (ms === 0) return;
    const { i64 } = this;
    const at = firstWord(cause) / 2;
    Atomics.add(i64, at + FIELD.totalMs, BigInt(ms));
    storeMax(i64, at + FIELD.longestMs, BigInt(ms));
    storeMax(i64, at + FIELD.peakMs, BigInt(ms));
    if (ms < slowFromMs(cause)) return;
    Atomics.add(i64, at + FIELD.slowWaits, 1n);
    if (this.burstMs(cause) === 0) Atomics.store(i64, at + FIELD.burstMs, 0n);
    Atomics.store(i64, at + FIELD.lastSlowEndMs, BigInt(Math.floor(this.clock.monotonicMs())));
    Atomics.add(i64, at + FIELD.burstMs, BigInt(ms));
  }

  private burstMs(cause: DiskWaitCause): number {
    const isOver = this.clock.monotonicMs() - this.load(cause, FIELD.lastSlowEndMs) >= BURST_GAP_MS;
    return isOver ? 0 : this.load(cause, FIELD.burstMs);
  }

  private load(cause: DiskWaitCause, field: number): number {
    return Number(Atomics.load(this.i64, firstWord(cause) / 2 + field));
  }

  /** Returns the low 32 bits of the clock, but never 0, which means that no wait is running. */
  private timestamp(): number {
    return this.clock.monotonicMs() | 0 || 1;
  }

  private ageMs(start: number): number {
    return start === 0 ? 0 : Math.max(0, (this.timestamp() - start) | 0);
  }
}

function storeMax(words: BigInt64Array, index: number, value: bigint): void {
  for (let old = Atomics.load(words, index); old < value; old = Atomics.load(words, index))
    Atomics.compareExchange(words, index, old, value);
}
