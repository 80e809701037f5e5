/**
 * The interface that pub/sub needs from a client connection. Session (src/engine/api/session/session.ts) implements
 * Listener.
 */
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
   * Queues bytes[start, end) after all earlier replies. `shard` identifies the journal that must be durable before the
   * bytes are sent (see EventLog), or is -1 for none.
   */
  push(bytes: Buffer, start: number, end: number, shard: number): void;
  /**
   * Like `push`, for bytes that are shared by several connections and depend on no journal. The bytes must not change
   * until flushPushes() is called.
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
  /** The client's index in ClientRecords (src/engine/stats/client-records.ts). */
  readonly record: number;
  readonly resp: 2 | 3;
  readonly peer: PushPeer | null;
  /** The heap account to which the client's subscriptions and tracking prefixes are charged. */
  readonly heap: HeapAccount;
  /** The shards whose keyspace events the client receives, or null for all shards. */
  readonly share: NodeShare | null;
  /** The client's subscriptions, or null if it has never subscribed. */
  subscriptions: Subscriptions | null;
  isSubscriber: boolean;
  isMonitor: boolean;
  /**
   * Returns true if the client's user currently has read permission for this key in database `db`. If `db` is -1, only
   * the key name is checked.
   */
  mayReadKey(key: Buffer, db: number): boolean;
}
