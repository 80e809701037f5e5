/**
 * Applies the settings to the components that exist only on workers: connections, eviction, statistics and so on. Runs
 * at startup and after each change of a setting. Values that command handlers read belong in CommandSettings instead,
 * because other threads also run handlers.
 */

import { enumWord } from '../../config/settings-table.ts';
import { EVENT_CLASS } from '../../storage/keyspace/key-events.ts';
import { readConnectionLimits } from '../net/connection-limits.ts';
import { readEvictionSettings } from './eviction-settings.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Returns true if the journal is on and some shard or durability rule has the policy `always`. */
function mayHoldReplies({ settings }: WorkerThread): boolean {
  const names = ['appendfsync', 'shard-appendfsync', 'durability-rule'] as const;
  return settings.number('appendonly') !== 0 && names.some((name) => settings.text(name).split(' ').includes('always'));
}

/** Copies the current values of `worker.settings` to the worker's components. Must run on the worker's own thread. */
export function copySettings(worker: WorkerThread): void {
  const { settings, executor, dispatcher, latency, limits, pushes, slowScripts } = worker;
  readConnectionLimits(settings, limits);
  executor.memory.container = worker.server.samples.container;
  readEvictionSettings(settings, executor.memory, worker.evictor);
  worker.scripting.maxMemory = executor.memory.maxBytes;
  const clientBytes = settings.number('maxmemory-clients');
  // A percentage is stored as a negative number.
  const limit = clientBytes >= 0 ? clientBytes : (executor.memory.maxBytes * -clientBytes) / 100;
  executor.memory.maxClientBytes = limit || Number.POSITIVE_INFINITY;
  worker.clientMemory.setLimit(limit, worker.host.clock.monotonicMs());
  executor.memory.maxReplyBytes = executor.ctx.settings.maxReplyBytes;
  dispatcher.useRings(enumWord('cross-shard', settings.number('cross-shard')) === 'ring');
  executor.ctx.keyChanges.isOn = executor.dependencies.ledger !== null || mayHoldReplies(worker);
  worker.timing.refresh();
  latency.thresholdMs = settings.number('latency-monitor-threshold');
  for (const journal of worker.durability.journals) journal.isStrict = settings.flag('aof-strict-everysec');
  // A threshold of 0 disables BUSY replies.
  slowScripts.busyAfterMs = settings.number('busy-reply-threshold') || Number.POSITIVE_INFINITY;
  const { eventBits } = executor.ctx.settings;
  pushes.changes.eventBits = eventBits;
  executor.ctx.signalNewKeys((eventBits & EVENT_CLASS.newKey) !== 0);
  pushes.reads.maxKeys = settings.number('tracking-table-max-keys');
  if (eventBits !== 0) worker.markAllChanges();
}
