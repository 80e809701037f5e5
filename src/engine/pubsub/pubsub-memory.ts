/** Shared memory for pub/sub, client-side caching and MONITOR. */
import { createEventLog, type EventLogMemory } from './event-log.ts';
import { createRegistry, REGISTRY_BYTES, type RegistryMemory } from './subscription-registry.ts';
import { createTrackingTable, type TrackingMemory } from './tracking-table.ts';

export interface PubsubMemory {
  log: EventLogMemory;
  registry: RegistryMemory;
  tracking: TrackingMemory;
}

/** Size of the event log. A worker that lags further behind disconnects its listeners. */
export const EVENT_LOG_BYTES = 64 * 2 ** 20;

/**
 * Allocates the event log, the registry of subscriptions and the tables of tracked keys. `logBytes` must be a multiple
 * of 8.
 */
export function createPubsubMemory(
  workers: number,
  shards: number,
  logBytes = EVENT_LOG_BYTES,
  registryBytes = REGISTRY_BYTES,
): PubsubMemory {
  return {
    log: createEventLog(workers, logBytes),
    registry: createRegistry(registryBytes),
    tracking: createTrackingTable(workers, shards),
  };
}
