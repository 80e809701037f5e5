/** Applies the eviction settings to a worker. */

import type { SettingsStore } from '../../config/settings-store.ts';
import type { Evictor } from '../../engine/dispatch/maintenance/evictor.ts';
import type { MemoryBudget } from '../../engine/dispatch/memory/memory-budget.ts';
import { evictionPolicy } from '../../storage/keyspace/eviction-policy.ts';

/** Up to this maxmemory-eviction-tenacity, the timeout grows by 50 µs per step, and above it by 15 % per step. */
const LINEAR_TENACITY = 10;

/** Copies the eviction settings to `memory` and `evictor`. `memory.container` must already be set. */
export function readEvictionSettings(settings: SettingsStore, memory: MemoryBudget, evictor: Evictor): void {
  memory.maxBytes = settings.number('maxmemory');
  memory.isLimited = memory.maxBytes !== 0 || settings.text('memory-rule') !== '' || memory.container.limitBytes !== 0;
  evictor.setPolicy(evictionPolicy(settings.text('maxmemory-policy')));
  evictor.samples = settings.number('maxmemory-samples');
  evictor.timeoutMs = timeoutOf(settings.number('maxmemory-eviction-tenacity'));
}

/** Returns the eviction timeout in ms, as in Redis: 0.5 by default, and no limit at a tenacity of 100. */
function timeoutOf(tenacity: number): number {
  if (tenacity <= LINEAR_TENACITY) return 0.05 * tenacity;
  return tenacity < 100 ? 0.5 * 1.15 ** (tenacity - LINEAR_TENACITY) : Number.POSITIVE_INFINITY;
}
