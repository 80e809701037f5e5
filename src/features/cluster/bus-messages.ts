/**
 * Carries pub/sub messages between the workers and the cluster thread.
 *
 *   PUBLISH on a worker ──► a log with one reader ──► BusMessages.listen ──► other nodes
 *   other nodes ──► BusMessages.deliver ──► the event log of the workers
 */

import { canAllocateBuffers } from '../../../native-free-shm/available-memory.ts';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import {
  createEventLog,
  EVENT,
  EventLog,
  type EventLogMemory,
  type LogRecord,
  READ_ALL,
  READ_LOST,
  WANT,
} from '../../engine/pubsub/event-log.ts';
import { EVENT_LOG_BYTES, type PubsubMemory } from '../../engine/pubsub/pubsub-memory.ts';
import { SubscriptionRegistry } from '../../engine/pubsub/subscription-registry.ts';
import type { Publication } from './bus/packet.ts';

/** The shared memory of the event log that queues published messages for other nodes. */
export interface BusLogMemory {
  log: EventLogMemory;
  doorbell: SharedArrayBuffer;
}

/** Creates the shared memory of a log whose only reader is the cluster thread. */
export function createBusLog(): BusLogMemory {
  return { log: createEventLog(1, EVENT_LOG_BYTES), doorbell: new SharedArrayBuffer(4) };
}

/** Opens the log of outgoing pub/sub messages. The log's `wakeListeners` wakes the cluster thread. */
export function busLog({ log, doorbell }: BusLogMemory): EventLog {
  const bell = new Doorbell(new Int32Array(doorbell), 0);
  return new EventLog(log, 0, () => bell.ring());
}

/**
 * Pub/sub on the cluster thread: reads the messages to send to other nodes, and delivers the messages received from
 * them.
 */
export class BusMessages {
  private readonly outgoing: EventLog;
  private readonly doorbell: Doorbell;
  private readonly local: EventLog;
  private readonly registry: SubscriptionRegistry;

  constructor(
    memory: PubsubMemory,
    outgoing: BusLogMemory,
    { maxWorkers, hashKey }: { maxWorkers: number; hashKey: [number, number] },
    wakeWorker: (worker: number) => void,
  ) {
    this.outgoing = busLog(outgoing);
    this.doorbell = new Doorbell(new Int32Array(outgoing.doorbell), 0);
    // The cluster thread only publishes to this log and never reads it, so it needs no worker number of its own.
    this.local = new EventLog(memory.log, 0, wakeWorker);
    this.registry = new SubscriptionRegistry(memory.registry, 0, maxWorkers, hashKey);
  }

  /**
   * Calls `send` for each message that this node's clients publish. Calls `onLoss` if the cluster thread fell behind by
   * the whole capacity of the log and skipped messages.
   */
  listen(send: (publication: Publication) => void, onLoss: () => void, scheduler: Scheduler): void {
    const show = ({ kind, buf, aStart, aEnd, bEnd }: LogRecord): void => {
      const own = Buffer.from(buf.subarray(aStart, bEnd));
      const edge = aEnd - aStart;
      send({ isSharded: kind === EVENT.shardMessage, channel: own.subarray(0, edge), message: own.subarray(edge) });
    };
    this.outgoing.want(WANT.subscriptions, true);
    this.doorbell.listen(() => {
      const outcome = this.outgoing.read(show);
      if (outcome === READ_LOST) onLoss();
      return outcome !== READ_ALL;
    }, scheduler);
  }

  /**
   * Delivers a message from another node to the local subscribers. Returns false if the message is too large for the
   * event log or for the available memory.
   */
  deliver({ isSharded, channel, message }: Publication): boolean {
    const bytes = channel.length + message.length;
    if (bytes > this.local.maxBytes || !canAllocateBuffers(bytes)) return false;
    const both = Buffer.concat([channel, message]);
    this.registry.publish(isSharded, this.local, both, 0, channel.length, channel.length, both.length);
    this.local.wakeListeners();
    return true;
  }

  close(): void {
    this.doorbell.close();
  }
}
