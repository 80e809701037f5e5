/**
 * The periodic tasks of the acceptor, that is, those that exist once per process. New tasks are added to the list
 * below.
 */

import { LatencyEvents } from '../../engine/stats/latency-events.ts';
import { ShardLoads } from '../../engine/stats/shard-loads.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { ROUND_MS } from '../net/load-meter.ts';
import { TlsReload } from '../net/tls/tls-reload.ts';
import { TlsStore } from '../net/tls/tls-store.ts';
import { WATCH_EVERY_MS } from '../persistence/directory-watch.ts';
import { unusedThreadTask } from '../persistence/unused-thread.ts';
import type { PeriodicTask } from '../threads/periodic-tasks.ts';
import type { Acceptor } from './acceptor.ts';
import { dialectWarnings } from './dialect-warnings.ts';
import { SlowDiskReport } from './slow-disk-report.ts';

/** Creates the list of the acceptor's periodic tasks. The caller schedules them. */
export function acceptorTasks(acceptor: Acceptor): PeriodicTask[] {
  const { access, counters, samples, shutdown, saving, freePages, journalThreads, latchHolds, log, settings } =
    acceptor;
  const { runningScripts, clientRecords } = acceptor;
  const usedBytes = (): number => access.liveBytes() + runningScripts.storedBytes + clientRecords.dynamicBytes();
  const shardLoads = new ShardLoads(acceptor.memory.shardLoads, 0);
  const tlsReload = new TlsReload({
    settings,
    log,
    store: new TlsStore(acceptor.memory.tls),
    clock: acceptor.host.clock,
  });
  const slowDisk = new SlowDiskReport({
    waits: new DiskWaits(acceptor.memory.journal, acceptor.host.realClock),
    events: new LatencyEvents(acceptor.memory.latencyEvents),
    log,
    thresholdMs: () => settings.number('latency-monitor-threshold'),
    wallMs: acceptor.host.clock.wallMs,
  });
  return [
    {
      name: 'sample counters for INFO',
      everyMs: 100,
      run: (nowMs) => samples.sample(nowMs, counters, usedBytes(), settings.number('maxmemory')),
    },
    { name: 'sample the utilization of latches', everyMs: 100, run: (nowMs) => shardLoads.sample(nowMs) },
    {
      name: 'keep the process within the memory limit of its container',
      get everyMs() {
        return acceptor.containerWatch.everyMs;
      },
      run: (nowMs) => acceptor.containerWatch.tick(nowMs),
    },
    { name: 'end the process if a shard is half changed', everyMs: 100, run: () => shutdown.checkShards() },
    { name: 'end with the shell of npm start', everyMs: 100, run: () => shutdown.checkParent() },
    { name: 'take snapshots at save points, rewrite journals', everyMs: 100, run: () => saving.tick() },
    unusedThreadTask({
      host: acceptor.host,
      thread: acceptor.snapshots.background,
      // Raft starts the thread ahead of its snapshots, and relies on the thread being ready.
      isNeeded: () => acceptor.snapshots.running || acceptor.memory.journal.hasDurabilityProvider,
      dataBytes: () => access.liveBytes(),
      changes: () => counters.sum('changes'),
    }),
    { name: 'route connections', everyMs: ROUND_MS, run: () => acceptor.router.tick() },
    {
      name: 'prefault pages, and return unused ones',
      everyMs: 100,
      run: () => freePages.tick(!acceptor.containerWatch.isNear),
    },
    { name: 'start journal threads that are needed', everyMs: 100, run: () => journalThreads.tick() },
    { name: 'create the commit log when it is needed', everyMs: 100, run: () => acceptor.commitLog.tick() },
    { name: 'notice that the data was removed', everyMs: WATCH_EVERY_MS, run: () => acceptor.directoryWatch.check() },
    { name: 'start and end workers', everyMs: 100, run: () => acceptor.pool.tick() },
    {
      name: 'give out connections that wait for a worker',
      everyMs: 100,
      run: () => acceptor.newConnections.releaseHeld(),
    },
    { name: 'log long latch holds', everyMs: 100, run: () => latchHolds.tick() },
    { name: 'report waits for the disk', everyMs: 100, run: (nowMs) => slowDisk.tick(nowMs) },
    { name: 'reload TLS certificates that have changed', everyMs: 100, run: (nowMs) => tlsReload.tick(nowMs) },
    { name: 'follow the role with the OOM score', everyMs: 100, run: () => acceptor.startup.oomScore.update() },
    { name: 'report lost log lines', everyMs: 1000, run: () => log.reportLoss() },
    dialectWarnings(counters, log),
  ];
}
