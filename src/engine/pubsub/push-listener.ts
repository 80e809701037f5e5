/** What pub/sub needs of a client connection. Session (src/engine/api/session/session.ts) implements Listener. */
import type { HeapAccount } from '../../../native-free-shm/heap-budget.ts';
import type { NodeShare } from '../../storage/shard/topology.ts';

/** A buffer whose ranges go to several connections. */
export interface SharedPushes {
  readonly buf: Buffer;
  /** End of the written bytes. */
  readonly pos: number;
  /** Increases when the buffer is cleared. */
  readonly version: number;
}

export interface PushPeer {
  /**
   * Queues bytes[start, end) after all replies before them. `shard` names the journal that must be durable first (see
   * EventLog), or is -1.
   */
  push(bytes: Buffer, start: number, end: number, shard: number): void;
  /**
   * Does the same for bytes that several connections get and that depend on no journal. They must not change before
   * flushPushes().
   */
  pushShared(pushes: SharedPushes, start: number, end: number): void;
  flushPushes(): void;
  /** Closes the connection because pushes were lost. */
  close(): void;
}

/**
 * Returns the heap memory of a subscription or a tracked prefix: entries in two maps, a set of listeners, and up to two
 * copies of the name.
 */
export function listenedBytes(name: string): number {
  return 512 + 2 * name.length;
}

/** The channels, patterns and shard channels that one client has subscribed to. */
export class Subscriptions {
  /** One map for each TOPIC, from a name (latin1) to the log position where its subscription begins. */
  readonly byTopic: readonly Map<string, number>[] = [new Map(), new Map(), new Map()];

  /** The number of channels and patterns, which SUBSCRIBE and PSUBSCRIBE return. */
  get plain(): number {
    return this.byTopic[0].size + this.byTopic[1].size;
  }

  get sharded(): number {
    return this.byTopic[2].size;
  }

  get total(): number {
    return this.plain + this.sharded;
  }
}

export interface Listener {
  readonly id: number;
  /** The number of its shared record; see src/engine/stats/client-records.ts. */
  readonly record: number;
  readonly resp: 2 | 3;
  readonly peer: PushPeer | null;
  /** Its subscriptions and prefixes are reserved here. */
  readonly heap: HeapAccount;
  /** The shards whose keyspace events it gets, or null for all. */
  readonly share: NodeShare | null;
  /** Its subscriptions, or null before the first one. */
  subscriptions: Subscriptions | null;
  isSubscriber: boolean;
  isMonitor: boolean;
  /**
   * Returns true if the client's user may read this key of database `db` now. With -1 for `db`, only the name counts.
   */
  mayReadKey(key: Buffer, db: number): boolean;
}
