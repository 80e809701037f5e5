/**
 * Throttles the background thread while it writes a snapshot, so that worker threads get CPU time and shard latches.
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import type { Host } from '../../env/host.ts';
import { type SnapshotPace, SnapshotStopped } from '../../storage/files/snapshot-writer.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER, STATE } from '../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { SaveTask } from '../threads/background-tasks.ts';

/** How long the thread sleeps before it tries again to acquire a busy latch. */
const NAP_MS = 0.2;
/**
 * The thread sleeps for IDLE_INTERVAL_MS after it has worked for this long. Without the sleep, the OS scheduler lets it
 * occupy a core for up to 3 ms while a worker is waiting to run; a lower thread priority does not help. WORK_MS applies
 * if a worker has run a quantum within the last SERVED_MS, otherwise LONG_WORK_MS. Under light load the shorter
 * interval lowers p99 latency during the first snapshot of a process from 1.6 ms to 1.2 ms, and the snapshot takes up
 * to two thirds longer.
 */
const WORK_MS = 0.1;
const LONG_WORK_MS = 0.25;
/**
 * The longer work interval for a diskless sync. The replication stream accumulates until the snapshot has been sent, so
 * that snapshot must finish quickly.
 */
const HURRIED_WORK_MS = 1;
const SERVED_MS = 5;
const IDLE_INTERVAL_MS = 0.05;
/** The longest single sleep for rdb-key-save-delay. After each sleep the setting and the stop flag are read again. */
const DELAY_STEP_MS = 10;
const MICROS_PER_MS = 1000;

/**
 * Throttles one snapshot writer thread. It also publishes the writer's progress and heartbeats, and throws
 * SnapshotStopped when the save has been asked to stop.
 */
export class BackgroundPace implements SnapshotPace {
  isHurried = false;
  readonly uptimeMs: () => number;
  private readonly host: Pick<Host, 'clock' | 'sleep'>;
  private readonly access: ShardAccess;
  private readonly thread: number;
  private readonly workers: number;
  private readonly saves: Float64Array;
  /**
   * The index in `saves` of this writer's counter of written keys. `keysBefore` is the counter's value before this
   * file.
   */
  private readonly progressAt: number;
  private readonly keysBefore: number;
  /** The uptime in ms at which the last throttling sleep ended. */
  private pauseEndMs = 0;
  /**
   * The sum of the workers' heartbeat counters at the last check. `servedMs` is the uptime at which the sum last
   * changed.
   */
  private beats = 0;
  private servedMs = 0;

  constructor(host: Pick<Host, 'clock' | 'sleep'>, access: ShardAccess, { thread, writer, shared, saves }: SaveTask) {
    this.host = host;
    this.uptimeMs = host.clock.uptimeMs;
    this.access = access;
    this.thread = thread + writer;
    this.workers = shared.maxWorkers;
    this.saves = new Float64Array(saves);
    this.progressAt = SAVE.keysDone + writer;
    this.keysBefore = this.saves[this.progressAt];
  }

  awaitLatch(latch: Latch): number {
    const { latchPriority } = this.access;
    let naps = 0;
    while (naps++ < THRESHOLDS.napsBeforePriority) {
      this.sleep(NAP_MS);
      if (latch.acquireSpin()) return naps * NAP_MS;
    }
    for (; !latchPriority.request(); naps++) this.sleep(NAP_MS);
    latchPriority.want([latch], 1);
    for (; !latch.acquireSpin(); naps++) this.sleep(NAP_MS);
    latchPriority.end();
    return naps * NAP_MS;
  }

  private sleep(ms: number): void {
    this.access.heartbeats.beat(this.thread, this.host.clock.monotonicMs());
    this.host.sleep(ms);
  }

  /**
   * Records a heartbeat, and throws SnapshotStopped if the snapshot has been asked to stop. Called before each file,
   * and while the thread waits for replicas.
   */
  whileWaiting(): void {
    this.access.heartbeats.beat(this.thread, this.host.clock.monotonicMs());
    if (this.mustStop) throw new SnapshotStopped();
  }

  /** True if the snapshot has been cancelled, or FLUSHALL has superseded it. */
  get mustStop(): boolean {
    return this.saves[SAVE.stop] !== 0 || this.saves[SAVE.superseded] !== 0;
  }

  /** See SAVE.overflows. */
  get mustOverflow(): boolean {
    return this.saves[SAVE.overflows] !== 0;
  }

  isSlow(): boolean {
    return this.saves[SAVE.keyDelayMicros] > 0;
  }

  afterSlice(keys: number): void {
    const { saves, access } = this;
    saves[this.progressAt] = this.keysBefore + keys;
    saves[SAVE.keptBytes] = access.snapshotMemory.usedBytes();
    access.admitWrites();
    const begunMs = this.uptimeMs();
    const workedMs = begunMs - this.pauseEndMs;
    // While the server is loading, its clients wait for this snapshot.
    const minMs = this.isHurried || (access.stateBits() & STATE.loading) !== 0 ? HURRIED_WORK_MS : WORK_MS;
    if (workedMs > minMs && (workedMs > LONG_WORK_MS || this.areClientsServed(begunMs))) {
      this.sleep(IDLE_INTERVAL_MS);
      this.pauseEndMs = this.uptimeMs();
    }
    for (;;) {
      if (this.mustStop) throw new SnapshotStopped();
      const leftMs = saves[SAVE.keyDelayMicros] / MICROS_PER_MS - (this.uptimeMs() - begunMs);
      if (leftMs <= 0) return;
      this.sleep(Math.min(leftMs, DELAY_STEP_MS));
    }
  }

  /**
   * Returns true if any worker has run a quantum within the last SERVED_MS. Each quantum increments the worker's
   * heartbeat counter.
   */
  private areClientsServed(nowMs: number): boolean {
    const { heartbeats } = this.access;
    let beats = 0;
    for (let worker = 0; worker < this.workers; worker++) beats += heartbeats.beats(FIRST_WORKER + worker);
    if (beats !== this.beats) {
      this.beats = beats;
      this.servedMs = nowMs;
    }
    return nowMs - this.servedMs < SERVED_MS;
  }
}
