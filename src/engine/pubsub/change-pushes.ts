/**
 * Turns changes of keys into keyspace events and invalidations. Runs under the latches of the operation, after its
 * effects are in the journal. Each record names the shard, so it reaches clients only when the change is durable
 * (rule "durable before visible").
 *
 * Invariant: a record that no client wants is not appended.
 */
import { EVENT_CLASS, type KeyEvent } from '../../storage/keyspace/key-events.ts';
import { ALL_SHARDS, EVENT, type EventLog, WANT } from './event-log.ts';
import { appendKeyEvent } from './key-event-records.ts';
import type { SubscriptionRegistry } from './subscription-registry.ts';
import type { TrackingTable } from './tracking-table.ts';

/** The events that do not change a value, or only accompany one that does. */
const NO_CHANGE = EVENT_CLASS.miss | EVENT_CLASS.newKey | EVENT_CLASS.overwritten | EVENT_CLASS.typeChanged;

/** Returns true if the event invalidates cached copies of its key. */
export function changesValue(event: KeyEvent | null): boolean {
  return event === null || (event.classBit & NO_CHANGE) === 0;
}

/** Only appends to the event log. The workers that read the log send the pushes. */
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
   * record of the client that caused it, or -1. `event` is null if the value changed without a keyspace event.
   * `isInvalidated` says that the operation has just invalidated this key.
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
      // Even if the clients that track the key have disconnected, it must leave the table.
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

  /** Stops tracking the keys of a shard that was emptied. tellAll() must follow, once per operation. */
  forgetShard(shard: number): void {
    this.table.clear(shard);
  }

  /** Invalidates all keys in all client caches. */
  tellAll(): void {
    if (this.anyTracking) this.log.append(EVENT.invalidateAll, ALL_SHARDS, 0, -1, NOTHING, 0, 0);
  }
}

const NOTHING = Buffer.alloc(0);
