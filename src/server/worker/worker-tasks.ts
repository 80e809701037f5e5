/** The periodic tasks of a worker. To add one, add it to the list. When a task begins, the thread holds no latch. */

import { COUNTER } from '../../engine/stats/server-counters.ts';
import { ROUND_MS } from '../net/load-meter.ts';
import { IDLE_INTERVAL_MS, type PeriodicTask } from '../threads/periodic-tasks.ts';
import { ANY_WORKER } from '../threads/routing-messages.ts';
import { wantedWorkers } from '../threads/worker-count.ts';
import { stallTask } from './stall-meter.ts';
import { blockMovingTasks } from './worker-maintenance.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Creates the list of a worker's periodic tasks. The caller schedules them. */
export function workerTasks(worker: WorkerThread): PeriodicTask[] {
  const { settings, slowScripts, dispatcher, evictor, cleanup, pushes, clients, counters, scripting } = worker;
  const { maintenance } = worker;
  return [
    // This task is first, so that a stall in another task lies between two of its runs.
    stallTask(worker),
    {
      name: 'maintain shards: expire keys, rehash tables, free memory',
      get everyMs() {
        return 1000 / settings.number('hz');
      },
      get idleMs() {
        return maintenance.idleMs();
      },
      run: maintenance.run,
    },
    ...blockMovingTasks(worker),
    { name: 'find slow scripts of other threads', everyMs: 100, run: () => slowScripts.checkOthers() },
    {
      name: 'find stuck threads',
      everyMs: 500,
      run: () => worker.control.stuckThreads.check(worker.host.clock.uptimeMs()),
    },
    { name: 'retry commands that wait for latches', everyMs: 100, run: () => dispatcher.poll() },
    {
      name: 'evict keys beyond maxmemory',
      get everyMs() {
        return evictor.isBehind ? 1 : 100;
      },
      get idleMs() {
        return evictor.isBehind ? 1 : IDLE_INTERVAL_MS;
      },
      run: () => {
        const { memory } = worker.executor;
        // A container's memory limit can be set while the server is running.
        if (memory.container.limitBytes !== 0) memory.isLimited = true;
        evictor.ensureCapacity();
      },
    },
    { name: 'free the buffers of large requests and replies', everyMs: 1000, run: () => worker.bufferCollector.tick() },
    {
      name: 'free removed scripts, report libraries that cannot be loaded, measure the memory of both',
      everyMs: 1000,
      run: () => {
        scripting.freeMemory();
        // Worker 0 loads libraries eagerly. The other workers load them on demand, and sync here only to free deleted
        // ones.
        if (worker.start.worker === 0 || scripting.libraries.heapBytes > 0) scripting.libraries.sync();
        counters[COUNTER.scriptHeapBytes] = scripting.heapBytes();
      },
    },
    {
      name: 'report the load, for statistics and the routing of connections',
      everyMs: ROUND_MS,
      run: () => {
        const { loadMeter, start, control } = worker;
        loadMeter.countLoop();
        for (const latch of worker.access.latches) {
          counters[COUNTER.latchSpinMs] += latch.spunMs;
          latch.spunMs = 0;
        }
        counters[COUNTER.latchSpinMs] += worker.access.latchQueue.waitedMs;
        worker.access.latchQueue.waitedMs = 0;
        const { hadLoad } = loadMeter;
        const report = loadMeter.report();
        if (report !== null || hadLoad) control.send({ kind: 'load-report', worker: start.worker, report });
        const hasChoice =
          wantedWorkers(settings.number('workers'), start.shared.maxWorkers, worker.host.machine.cores) > 1;
        loadMeter.isOn = hasChoice && settings.text('connection-routing') === 'slot';
      },
    },
    {
      name: 'give the connections of a retiring worker to the others',
      everyMs: ROUND_MS,
      run: () => {
        if (worker.start.worker >= worker.access.owners.inService) clients.moveAll(ANY_WORKER);
      },
    },
    {
      name: 'close snapshots of connections that have ended',
      everyMs: 100,
      run: () => worker.server.readViews.sweep(),
    },
    {
      name: 'free the blocks that the replication stream no longer needs',
      everyMs: 1000,
      run: () => worker.replication.trim(),
    },
    { name: 'continue deferred cleanup', everyMs: 100, run: () => cleanup.work() },
    {
      name: 'deliver pushes',
      everyMs: 100,
      run: () => {
        pushes.catchUp();
        pushes.log.wakeListeners();
      },
    },
    {
      name: 'close idle clients',
      everyMs: 1000,
      run: (nowMs) => clients.sweep(nowMs, settings.number('timeout')),
    },
    {
      name: 'expire the own keys of a writable replica',
      get everyMs() {
        return worker.localExpiries.isBehind ? 1 : 100;
      },
      get idleMs() {
        return worker.localExpiries.isBehind ? 1 : counters[COUNTER.localExpiries] > 0 ? 100 : IDLE_INTERVAL_MS;
      },
      run: () => worker.localExpiries.sweep(worker.executor.time.quantumClockMs),
    },
  ];
}
