/**
 * Detects a worker's stalls (src/engine/stats/stalls.ts), and attributes each one to a cause. A periodic task reads
 * cumulative totals, and a stall is attributed to the total that grew by enough to explain it. So the command path
 * reads no additional clock.
 */
import { SAVE } from '../../engine/stats/save-state.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { STALL_MS, type StallCause } from '../../engine/stats/stalls.ts';
import { FIRST_WORKER } from '../../storage/shard/shared-memory.ts';
import type { PeriodicTask } from '../threads/periodic-tasks.ts';
import type { WorkerThread } from './worker-thread.ts';

/** A stall is measured from the time at which the task was due, so its duration is too low by up to this interval. */
const EVERY_MS = 50;
/** Without a stall, the kernel's statistics are read only in every so many runs, because that opens three files. */
const RUNS_PER_KERNEL_READING = 10;
/** A cause explains a stall if it accounts for this share of the duration. */
const EXPLAINED = 0.5;
/** The disk waits that can block a worker or a latch holder. */
const BLOCKING_WAITS = ['write', 'always', 'rewrite', 'admin'] as const;

/** The totals that every run reads. They refer to this worker unless stated otherwise. */
export interface StallTotals {
  readonly cpuMs: number;
  readonly gcMs: number;
  readonly slowCallMs: number;
  readonly longLatchWaits: number;
  readonly longLatchWaitMs: number;
  /** The writes that have begun, and ended, a wait for snapshot memory. */
  readonly throttledWrites: number;
  readonly admittedWrites: number;
  /** These three refer to the whole server. `snapshots` is 1 during a snapshot or rewrite, and is not cumulative. */
  readonly allSlowCallMs: number;
  readonly slowDiskWaits: number;
  readonly snapshots: number;
  /** 1 if another worker is running a timed call. It is not cumulative either. */
  readonly runningCalls: number;
}

export interface KernelTotals {
  readonly throttledMs: number;
  readonly runQueueMs: number;
}

interface Stall {
  readonly ms: number;
  /** True if the event loop kept running while commands waited for another thread. */
  readonly isLatchWait: boolean;
  readonly before: StallTotals & KernelTotals;
  readonly after: StallTotals & KernelTotals;
}

/** Tests the causes from outside first, because they also prolong the command or collection that they interrupt. */
function causeOf({ ms, isLatchWait, before, after }: Stall): StallCause {
  const explains = (total: keyof typeof before): boolean => after[total] - before[total] >= EXPLAINED * ms;
  const wasOffCpu = !isLatchWait && !explains('cpuMs');
  const wasWaiting = wasOffCpu || isLatchWait;
  if (wasWaiting && after.slowDiskWaits > before.slowDiskWaits) return 'disk';
  if (wasWaiting && explains('throttledMs')) return 'cpu_quota';
  if (wasOffCpu && explains('runQueueMs')) return 'cpu_contention';
  if (explains('gcMs')) return 'gc';
  if (explains(isLatchWait ? 'allSlowCallMs' : 'slowCallMs')) return 'command';
  // A call counts as slow only when it has ended, which can be many latch waits later.
  if (isLatchWait && before.runningCalls > 0 && after.runningCalls > 0) return 'command';
  if (wasOffCpu) return 'suspended';
  return before.snapshots + after.snapshots > 0 ? 'snapshot' : 'other';
}

/** Counts the stalls of one worker in its `counters`. */
export class StallMeter {
  private readonly counters: Float64Array;
  private readonly read: () => StallTotals;
  private readonly readKernel: () => KernelTotals;
  private last: StallTotals;
  private kernel: KernelTotals;
  private runs = 0;
  /** For how long writes have been waiting for snapshot memory without any of them being admitted. */
  private snapshotWaitMs = 0;
  /** The stall that the last run found. It is attributed one run later, when its GC pauses have been reported. */
  private pending: Stall | null = null;

  constructor(counters: Float64Array, read: () => StallTotals, readKernel: () => KernelTotals) {
    this.counters = counters;
    this.read = read;
    this.readKernel = readKernel;
    this.last = read();
    this.kernel = readKernel();
  }

  /** See PeriodicTask for `lateMs`. */
  run(lateMs: number): void {
    const { last, kernel, pending } = this;
    const now = (this.last = this.read());
    if (pending !== null) this.count(causeOf({ ...pending, after: { ...pending.after, gcMs: now.gcMs } }), pending.ms);
    this.followSnapshotWait(last, now);
    const isLatchWait = lateMs < STALL_MS;
    const waits = Math.max(1, now.longLatchWaits - last.longLatchWaits);
    const ms = isLatchWait ? (now.longLatchWaitMs - last.longLatchWaitMs) / waits : lateMs;
    if (ms > 0 || ++this.runs % RUNS_PER_KERNEL_READING === 0) this.kernel = this.readKernel();
    this.pending =
      ms > 0 ? { ms, isLatchWait, before: { ...last, ...kernel }, after: { ...now, ...this.kernel } } : null;
  }

  private followSnapshotWait(last: StallTotals, now: StallTotals): void {
    const isWaiting = last.throttledWrites > last.admittedWrites && now.admittedWrites === last.admittedWrites;
    if (!isWaiting && this.snapshotWaitMs >= STALL_MS) this.count('snapshot', this.snapshotWaitMs);
    this.snapshotWaitMs = isWaiting ? this.snapshotWaitMs + EVERY_MS : 0;
  }

  private count(cause: StallCause, ms: number): void {
    this.counters[COUNTER[`stalls_${cause}`]]++;
    this.counters[COUNTER[`stallMs_${cause}`]] += ms;
  }
}

/** Creates the periodic task that measures a worker's stalls. */
export function stallTask({ host, server, counters, access }: WorkerThread): PeriodicTask {
  const { machine } = host;
  const gcPauses = machine.observeGcPauses();
  host.atExit(gcPauses.stop);
  const isInCall = (worker: number): boolean => access.heartbeats.taskWord(FIRST_WORKER + worker)[0] !== 0;
  const read = (): StallTotals => ({
    cpuMs: machine.threadCpuMs(),
    gcMs: gcPauses.totalMs(),
    slowCallMs: counters[COUNTER.slowCallMs],
    longLatchWaits: counters[COUNTER.longLatchWaits],
    longLatchWaitMs: counters[COUNTER.longLatchWaitMs],
    throttledWrites: counters[COUNTER.throttledWrites],
    admittedWrites: counters[COUNTER.admittedWrites],
    allSlowCallMs: server.counters.sum('slowCallMs'),
    slowDiskWaits: BLOCKING_WAITS.reduce((sum, cause) => sum + server.diskWaits.slowWaits(cause), 0),
    snapshots: +(server.saves[SAVE.begunMs] + server.saves[SAVE.rewriteBegunMs] > 0),
    runningCalls: +access.owners.running().some(isInCall),
  });
  const readKernel = (): KernelTotals => ({
    throttledMs: machine.cpuThrottling().throttledMs,
    runQueueMs: machine.runQueueMs(),
  });
  const meter = new StallMeter(counters, read, readKernel);
  // A worker that is loading data, or has not run a command yet, delays no client.
  const isServing = (): boolean => !server.loading && counters[COUNTER.commandsProcessed] > 0;
  let lastRunMs = machine.uptimeMs();
  return {
    name: 'measure stalls',
    everyMs: EVERY_MS,
    run(_, lateMs = 0) {
      // An application can advance the clock of an embedded server, which makes the timer late without any stall.
      const elapsedMs = machine.uptimeMs() - lastRunMs;
      lastRunMs += elapsedMs;
      meter.run(isServing() && lateMs <= elapsedMs ? lateMs : 0);
    },
  };
}
