/** Runs maintenance on a worker's own shards, and on shards whose owner is stuck (rule "stuck workers"). */

import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import { ActiveDefrag } from '../../engine/dispatch/maintenance/active-defrag.ts';
import {
  BackgroundConversion,
  CONVERSION_INTERVAL_MS,
} from '../../engine/dispatch/maintenance/background-conversion.ts';
import { ShardMaintenance } from '../../engine/dispatch/maintenance/shard-maintenance.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import { FIRST_WORKER, PROCESS } from '../../storage/shard/shared-memory.ts';
import { IDLE_INTERVAL_MS, type PeriodicTask } from '../threads/periodic-tasks.ts';
import type { WorkerThread } from './worker-thread.ts';

/** If a worker's event loop has stalled for this long, other workers maintain its shards. */
const STUCK_MS = 1000;
/** The interval at which a worker checks for fragmentation. */
const DEFRAG_CHECK_MS = 100;
/**
 * The pause between two maintenance ticks while clients send commands. It is as long as a tick, so maintenance gets at
 * most about half of the worker's time, and still finishes on a saturated worker.
 */
const CLIENTS_TURN_MS = 1;

export interface Maintenance {
  /**
   * Runs one maintenance step, using the executor's cached clock reading. If work remains, continues in the next event
   * loop iteration, or after a pause if commands have run since the last step.
   */
  run(): void;
  /**
   * Schedules maintenance in one millisecond, and wakes the worker afterwards. Used for commands that wait for
   * maintenance to set a shard's time back to the clock.
   */
  runSoon(): void;
  /**
   * Runs maintenance if its last attempt has closed a latch to shared reads. Call it when the worker is woken, before
   * waiting commands are retried: under a stream of long reads, the latch is free only at that moment.
   */
  reopenLatches(): void;
  /** Returns the interval in idle mode, chosen so that keys expire as punctually as under load. */
  idleMs(): number;
}

/**
 * Creates a worker's shard maintenance, which the caller schedules. `run` reschedules itself while work remains, and
 * `runSoon` runs it after one millisecond.
 */
export function shardMaintenance(worker: WorkerThread): Maintenance {
  const { host, access, start, executor, latency, dispatcher, durability, counters, localExpiries } = worker;
  const { headers, heartbeats, process } = access;
  const ownerOf = access.owners.ofShard;
  const shards = new ShardMaintenance({
    executor,
    headers,
    process,
    uptimeMs: host.clock.uptimeMs,
    owns: (shard) => ownerOf[shard] === start.worker,
    isAbandoned: (shard) => heartbeats.ageMs(FIRST_WORKER + ownerOf[shard], host.clock.monotonicMs()) > STUCK_MS,
    trimLogs(shard) {
      access.snapshots[shard].store.trim();
      durability.journals[shard].trim();
      if (process[PROCESS.idle] !== 0) releaseIfEmpty(access.spaces[shard].arena, durability.journals[shard]);
    },
  });
  const repay = (): void => {
    // A slow script ends the quanta of other clients while it holds its latches and the command context.
    if (executor.ctx.inScript || heldByMe(access.latches) >= 0) return;
    const beganMs = host.clock.uptimeMs();
    shards.repay(executor.time.quantumClockMs);
    if (localExpiries.isDue) localExpiries.sweep(executor.time.quantumClockMs, 0);
    latency.record('expire-cycle', host.clock.uptimeMs() - beganMs);
  };
  dispatcher.repayDebts = () => {
    if (shards.debt.isDue || localExpiries.isDue) repay();
  };
  let scheduled = false;
  let commandsBefore = 0;
  const resume = (): void => {
    scheduled = false;
    worker.readClock();
    run();
  };
  const run = (): void => {
    const beganMs = host.clock.uptimeMs();
    const hasMore = latency.time('expire-cycle', () => {
      const more = shards.tick(executor.time.quantumClockMs);
      dispatcher.notifyThreads();
      return more;
    });
    durability.drainAll();
    worker.loadMeter.recordBackground(host.clock.uptimeMs() - beganMs);
    const hasClients = counters[COUNTER.commandsProcessed] !== commandsBefore;
    commandsBefore = counters[COUNTER.commandsProcessed];
    if (!hasMore && (shards.hasClosedLatch || shards.wasInterrupted)) runSoon();
    if (!hasMore || scheduled) return;
    scheduled = true;
    // A prompt host serves tests, which expect keys to be gone in the iteration in which a fake timer has advanced.
    if (hasClients && host.isPrompt !== true) host.after(CLIENTS_TURN_MS, resume);
    else host.soon(resume);
  };
  let isRunSoonScheduled = false;
  const runSoon = (): void => {
    if (isRunSoonScheduled) return;
    isRunSoonScheduled = true;
    host.after(1, () => {
      isRunSoonScheduled = false;
      worker.readClock();
      run();
      worker.doorbell.ring();
    });
  };
  const idleMs = (): number => {
    const everyMs = 1000 / worker.settings.number('hz');
    return Math.max(Math.min(shards.nextExpiry() - host.clock.wallMs(), IDLE_INTERVAL_MS), everyMs);
  };
  const reopenLatches = (): void => {
    if (shards.hasClosedLatch) run();
  };
  return { run, runSoon, reopenLatches, idleMs };
}

/**
 * Returns the slabs and the journal block that an empty shard keeps for reuse to the pool. These pages are scattered
 * over the pool, and Linux's khugepaged would make a whole huge page resident around each of them.
 */
function releaseIfEmpty(arena: Arena, journal: Journal): void {
  if (arena.liveBlocks() > 0) return;
  arena.returnFreePages();
  journal.releaseFiled();
}

/**
 * Returns the tasks that move the blocks of the worker's own shards: defragmentation, and the conversion of strings.
 */
export function blockMovingTasks(worker: WorkerThread): PeriodicTask[] {
  const { host, access, start, settings, counters, executor, latency, loadMeter } = worker;
  const owns = (shard: number): boolean => access.owners.ofShard[shard] === start.worker;
  const defrag = new ActiveDefrag({
    access,
    settings,
    counters,
    uptimeMs: host.clock.uptimeMs,
    owns,
    isLoading: (shard) => executor.ctx.placement?.isLoading(shard) === true,
  });
  const defragTask: PeriodicTask = {
    name: 'move blocks out of sparse slabs',
    get everyMs() {
      return defrag.intervalMs(DEFRAG_CHECK_MS);
    },
    get idleMs() {
      return defrag.intervalMs(IDLE_INTERVAL_MS);
    },
    run() {
      const beganMs = host.clock.uptimeMs();
      if (!defrag.tick()) return;
      const ms = host.clock.uptimeMs() - beganMs;
      latency.record('active-defrag-cycle', ms);
      loadMeter.recordBackground(ms);
    },
  };
  return [defragTask, conversionTask(worker, defrag, owns)];
}

function conversionTask(worker: WorkerThread, defrag: ActiveDefrag, owns: (shard: number) => boolean): PeriodicTask {
  const { uptimeMs } = worker.host.clock;
  const { memory } = worker.executor;
  const conversion = new BackgroundConversion({
    access: worker.access,
    memory,
    defrag,
    owns,
    uptimeMs,
    syncUsers: () => worker.server.users.sync(),
    syncRules: () => worker.evictor.followRules(false),
  });
  let isBusy = false;
  return {
    name: 'compress or decompress values, free dictionaries',
    get everyMs() {
      return isBusy ? CONVERSION_INTERVAL_MS : DEFRAG_CHECK_MS;
    },
    get idleMs() {
      return isBusy ? CONVERSION_INTERVAL_MS : IDLE_INTERVAL_MS;
    },
    run() {
      const beganMs = uptimeMs();
      isBusy = conversion.tick();
      if (isBusy) worker.loadMeter.recordBackground(uptimeMs() - beganMs);
    },
  };
}
