/** Copies settings to where a worker's hot code reads them. Runs at the start and after each change of a setting. */

import { readSizeLimits } from '../../commands/server/size-limits-setting.ts';
import { enumWord } from '../../config/settings-table.ts';
import { eventBitsOf } from '../../engine/pubsub/key-event-records.ts';
import { EVENT_CLASS } from '../../storage/keyspace/key-events.ts';
import { OUTPUT_CLASS, readConnectionLimits } from '../net/connection-limits.ts';
import { readEvictionSettings } from './eviction-settings.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Returns true if the journal is on and some shard or durability rule has the policy `always`. */
function mayHoldReplies({ settings }: WorkerThread): boolean {
  const names = ['appendfsync', 'shard-appendfsync', 'durability-rule'] as const;
  return settings.number('appendonly') !== 0 && names.some((name) => settings.text(name).split(' ').includes('always'));
}

/** Must run on the worker's own thread. It copies what `worker.settings` has now. */
export function copySettings(worker: WorkerThread): void {
  const { settings, executor, dispatcher, latency, limits, pushes, slowScripts } = worker;
  readSizeLimits(settings, worker.access.limits);
  readConnectionLimits(settings, limits);
  worker.server.hotKeys.refresh();
  // Limits of 0 make connections note every command.
  if (worker.server.hotKeys.isActive) limits.loggedRequestBytes = limits.loggedReplyBytes = 0;
  executor.memory.container = worker.server.samples.container;
  readEvictionSettings(settings, worker.access.usage, executor.memory, worker.evictor);
  worker.scripting.maxMemory = executor.memory.maxBytes;
  const clientBytes = settings.number('maxmemory-clients');
  // A percentage is stored as a negative number.
  const limit = clientBytes >= 0 ? clientBytes : (executor.memory.maxBytes * -clientBytes) / 100;
  executor.memory.maxClientBytes = limit || Number.POSITIVE_INFINITY;
  worker.clientMemory.setLimit(limit, worker.host.clock.monotonicMs());
  executor.memory.maxReplyBytes = Math.min(limits.output[OUTPUT_CLASS.normal].hardBytes, limits.replyBytes);
  executor.ctx.maxBulkBytes = limits.bulkBytes;
  dispatcher.ringMode = enumWord('cross-shard', settings.number('cross-shard')) === 'ring';
  executor.ctx.keyChanges.isOn = executor.batch.replies !== null || mayHoldReplies(worker);
  worker.timing.refresh();
  latency.thresholdMs = settings.number('latency-monitor-threshold');
  for (const journal of worker.durability.journals) journal.isStrict = settings.flag('aof-strict-everysec');
  // A threshold of 0 means never.
  slowScripts.busyAfterMs = settings.number('busy-reply-threshold') || Number.POSITIVE_INFINITY;
  const eventBits = eventBitsOf(settings.text('notify-keyspace-events'));
  pushes.changes.eventBits = eventBits;
  executor.ctx.signalNewKeys((eventBits & EVENT_CLASS.newKey) !== 0);
  executor.ctx.signalsMisses = (eventBits & EVENT_CLASS.miss) !== 0;
  executor.ctx.signalsOverwrites = (eventBits & (EVENT_CLASS.overwritten | EVENT_CLASS.typeChanged)) !== 0;
  pushes.reads.maxKeys = settings.number('tracking-table-max-keys');
  if (eventBits !== 0) worker.markAllChanges();
}
