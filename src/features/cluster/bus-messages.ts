/**
 * Carries published messages between the workers and the thread of the cluster bus.
 *
 *   PUBLISH on a worker ──► a log with one reader ──► BusMessages.listen ──► other nodes
 *   other nodes ──► BusMessages.deliver ──► the event log of the workers
 */

import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { hasRoomForBuffers } from '../../../native-free-shm/system-room.ts';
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

/** The shared memory of the log of messages for other nodes. */
export interface BusLogMemory {
  log: EventLogMemory;
  doorbell: SharedArrayBuffer;
}

/** Creates the shared memory of a log whose only reader is the cluster thread. */
export function createBusLog(): BusLogMemory {
  return { log: createEventLog(1, EVENT_LOG_BYTES), doorbell: new SharedArrayBuffer(4) };
}

/** Opens the log of messages for other nodes. Its `wakeListeners` wakes the thread of the bus. */
export function busLog({ log, doorbell }: BusLogMemory): EventLog {
  const bell = new Doorbell(new Int32Array(doorbell), 0);
  return new EventLog(log, 0, () => bell.ring());
}

/** The cluster thread's end of pub/sub: reads the messages for other nodes, and delivers the messages from them. */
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
    // This thread only publishes there, which needs no worker number of its own.
    this.local = new EventLog(memory.log, 0, wakeWorker);
    this.registry = new SubscriptionRegistry(memory.registry, 0, maxWorkers, hashKey);
  }

  /**
   * Calls `send` for each message of this node's clients. Calls `onLoss` if this thread fell a whole log behind and has
   * skipped messages.
   */
  listen(send: (publication: Publication) => void, onLoss: () => void): void {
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
    });
  }

  /** Gives a message of another node to the subscribers of this one. Returns false if there is no room for it. */
  deliver({ isSharded, channel, message }: Publication): boolean {
    const bytes = channel.length + message.length;
    if (bytes > this.local.maxBytes || !hasRoomForBuffers(bytes)) return false;
    const both = Buffer.concat([channel, message]);
    this.registry.publish(isSharded, this.local, both, 0, channel.length, channel.length, both.length);
    this.local.wakeListeners();
    return true;
  }

  close(): void {
    this.doorbell.close();
  }
}
