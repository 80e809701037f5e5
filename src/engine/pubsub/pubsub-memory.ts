/** Shared memory for pub/sub, client-side caching and MONITOR. */
import { createEventLog, type EventLogMemory } from './event-log.ts';
import { createRegistry, type RegistryMemory } from './subscription-registry.ts';
import { createTrackingTable, type TrackingMemory } from './tracking-table.ts';

/** Messages for other nodes (bus-messages.ts). */
export interface BusLogMemory {
  log: EventLogMemory;
  doorbell: SharedArrayBuffer;
}

export interface PubsubMemory {
  log: EventLogMemory;
  registry: RegistryMemory;
  tracking: TrackingMemory;
  /** Only in cluster mode. */
  bus?: BusLogMemory;
}

/** Size of the event log. A worker that lags further behind disconnects its listeners. */
const LOG_BYTES = 64 * 2 ** 20;

export function createBusLog(): BusLogMemory {
  return { log: createEventLog(1, LOG_BYTES), doorbell: new SharedArrayBuffer(4) };
}

export function createPubsubMemory(workers: number, shards: number, logBytes = LOG_BYTES): PubsubMemory {
  return {
    log: createEventLog(workers, logBytes),
    registry: createRegistry(workers),
    tracking: createTrackingTable(workers, shards),
  };
}
