/** What pub/sub needs of a client connection. Session (src/engine/api/session.ts) implements Listener. */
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
  /** Queues bytes[start, end) after all replies before them. `shard`: the journal that must be durable first (EventLog); -1: none. */
  push(bytes: Buffer, start: number, end: number, shard: number): void;
  /** The same for bytes that several connections get and that depend on no journal. They must not change before flushPushes(). */
  pushShared(pushes: SharedPushes, start: number, end: number): void;
  flushPushes(): void;
  /** Closes the connection because pushes were lost. */
  close(): void;
}

/** The heap memory of a subscription or a tracked prefix: entries in two maps, a set of listeners, and up to two copies of the name. */
export function listenedBytes(name: string): number {
  return 512 + 2 * name.length;
}

export class Subscriptions {
  /** For each TOPIC: names (latin1), and the log position where each subscription begins. */
  readonly byTopic: readonly Map<string, number>[] = [new Map(), new Map(), new Map()];

  /** Channels and patterns: the count that SUBSCRIBE and PSUBSCRIBE return. */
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
  /** See src/engine/stats/client-records.ts. */
  readonly record: number;
  readonly resp: 2 | 3;
  readonly peer: PushPeer | null;
  /** Its subscriptions and prefixes are reserved here. */
  readonly heap: HeapAccount;
  /** The shards whose keyspace events it gets. Null: all. */
  readonly share: NodeShare | null;
  /** Null before the first subscription. */
  subscriptions: Subscriptions | null;
  isSubscriber: boolean;
  isMonitor: boolean;
  /** True if the client's user may read this key now. */
  mayReadKey(key: Buffer): boolean;
}
