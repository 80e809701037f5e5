/**
 * Turns key changes into keyspace events and invalidations. Runs under the operation's latches, after its effects have
 * been written to the journal. Each record carries its shard, so that it is delivered to clients only after the change
 * is durable (rule "durable before visible").
 *
 * Invariant: a record that no client wants is not appended.
 */
import { EVENT_CLASS, type KeyEvent } from '../../storage/keyspace/key-events.ts';
import { ALL_SHARDS, EVENT, type EventLog, WANT } from './event-log.ts';
import { appendKeyEvent } from './key-event-records.ts';
import type { SubscriptionRegistry } from './subscription-registry.ts';
import type { TrackingTable } from './tracking-table.ts';

/** The event classes that do not indicate a value change, or that only accompany another event that does. */
const NO_CHANGE = EVENT_CLASS.miss | EVENT_CLASS.newKey | EVENT_CLASS.overwritten | EVENT_CLASS.typeChanged;

/** Returns true if the event invalidates cached copies of its key. */
export function changesValue(event: KeyEvent | null): boolean {
  return event === null || (event.classBit & NO_CHANGE) === 0;
}

/**
 * Appends keyspace events and invalidations to the event log. The pushes themselves are sent by the workers that read
 * the log.
 */
export class ChangePushes {
  private readonly registry: SubscriptionRegistry;
  private readonly log: EventLog;
  private readonly table: TrackingTable;
  /** The setting notify-keyspace-events, as parsed by eventBitsOf(). The worker updates it. */
  eventBits = 0;

  constructor(log: EventLog, table: TrackingTable, registry: SubscriptionRegistry) {
    this.registry = registry;
    this.log = log;
    this.table = table;
  }

  /**
   * Appends the invalidation and the keyspace event for the key bytes[start, end), whose hash is `hash`. `by` is the
   * ClientRecords index of the client that made the change, or -1. `event` is null if the value changed without a
   * keyspace event. `isInvalidated` is true if the operation has just invalidated this key, so no second invalidation
   * is needed.
   */
  changed(
    shard: number,
    db: number,
    event: KeyEvent | null,
    hash: number,
    bytes: Buffer,
    start: number,
    end: number,
    by: number,
    isInvalidated = false,
  ): void {
    const { log, registry } = this;
    if (!isInvalidated && changesValue(event)) {
      // Always remove the key from the tracking table, even if the clients that tracked it have disconnected.
      const isTracked = this.table.take(shard, hash);
      const isAppended =
        log.wanted(WANT.prefixes) && registry.publishChange(log, shard, db, hash, by, bytes, start, end);
      if (isTracked && !isAppended) log.append(EVENT.invalidateRead, shard, hash, by, NOTHING, 0, 0);
    }
    if (event !== null && this.eventBits !== 0 && registry.anyKeyEvents)
      appendKeyEvent(registry, log, this.eventBits, shard, db, event, bytes, start, end);
  }

  /** True if any client tracks keys. */
  get anyTracking(): boolean {
    return this.log.wanted(WANT.tracking);
  }

  /** Stops tracking the keys of a flushed shard. The caller must then call invalidateAll(), once per operation. */
  forgetShard(shard: number): void {
    this.table.clear(shard);
  }

  /** Invalidates all keys in all client caches. */
  invalidateAll(): void {
    if (this.anyTracking) this.log.append(EVENT.invalidateAll, ALL_SHARDS, 0, -1, NOTHING, 0, 0);
  }
}

const NOTHING = Buffer.alloc(0);
