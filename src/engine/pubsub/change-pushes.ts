/**
 * Turns key changes into keyspace events and invalidations. Runs under the operation's latches, after its effects have
 * been written to the journal. Each record carries its shard, so that it is delivered to clients only after the change
 * is durable (rule "durable before visible"). The changes of a sorted batch are *deferred*: a key leaves the tracking
 * table under its latch, but its records are appended in the last stage (rule "the stream is the last stage").
 *
 * Invariant: a record that no client wants is not appended.
 */
import { ReplyWriter } from '../../resp/reply-writer.ts';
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

const FIRST_KEY_BYTES = 4096;

/** A change to the key [start, end) of some buffer. See `ChangePushes.changed` for the other fields. */
class Change {
  shard = 0;
  db = 0;
  /** Null unless the event is enabled and may have a subscriber. */
  event: KeyEvent | null = null;
  hash = 0;
  start = 0;
  end = 0;
  by = -1;
  /** True if cached copies of the key are now invalid. */
  invalidates = false;
  /** True if the key was in the tracking table. */
  isTracked = false;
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
  isDeferring = false;
  /** The deferred changes, in the first `count` elements. The next element is used for the current change. */
  private readonly deferred: Change[] = [];
  private count = 0;
  /** The keys of the deferred changes. */
  private readonly keys = new ReplyWriter(FIRST_KEY_BYTES);
  /** By the index of a command in its pipeline: its deferred changes are [firsts[index], ends[index]). */
  private readonly firsts: number[] = [];
  private readonly ends: number[] = [];
  /** The first deferred change of the running command. */
  private first = 0;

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
    const change = (this.deferred[this.count] ??= new Change());
    change.invalidates = !isInvalidated && changesValue(event);
    // Always remove the key from the tracking table, even if the clients that tracked it have disconnected.
    change.isTracked = change.invalidates && this.table.take(shard, hash);
    const { eventBits } = this;
    const hasEvent =
      event !== null && (eventBits & event.classBit) !== 0 && (eventBits & this.registry.eventChannels) !== 0;
    if (!(hasEvent || change.isTracked || (change.invalidates && this.log.wanted(WANT.prefixes)))) return;
    change.shard = shard;
    change.db = db;
    change.event = hasEvent ? event : null;
    change.hash = hash;
    change.by = by;
    if (!this.isDeferring) return this.append(change, bytes, start, end);
    change.start = this.keys.pos;
    this.keys.raw(bytes, start, end);
    change.end = this.keys.pos;
    this.count++;
  }

  private append(change: Change, bytes: Buffer, start: number, end: number): void {
    const { log, registry } = this;
    const { shard, db, event, hash, by } = change;
    const hasPrefix =
      change.invalidates &&
      log.wanted(WANT.prefixes) &&
      registry.publishChange(log, shard, db, hash, by, bytes, start, end);
    if (change.isTracked && !hasPrefix) log.append(EVENT.invalidateRead, shard, hash, by, NOTHING, 0, 0);
    if (event !== null) appendKeyEvent(registry, log, this.eventBits, shard, db, event, bytes, start, end);
  }

  // ---- the changes of a sorted batch

  /** Reserves space for `bytes` of deferred keys. Returns false if there is no memory. */
  reserve(bytes: number): boolean {
    return this.keys.tryReserve(bytes);
  }

  /** Defers the changes of the following commands until `appendDeferred`. */
  defer(): void {
    this.isDeferring = true;
  }

  /** Assigns the changes since the last call to the command that has just run, whose index is `index`. */
  endDeferred(index: number): void {
    this.firsts[index] = this.first;
    this.ends[index] = this.first = this.count;
  }

  /** Appends the changes of the commands [from, end) in the order of their indexes. */
  appendDeferred(from: number, end: number): void {
    const { deferred, firsts, ends, keys } = this;
    for (let command = from; command < end; command++)
      for (let i = firsts[command]; i < ends[command]; i++)
        this.append(deferred[i], keys.buf, deferred[i].start, deferred[i].end);
    this.isDeferring = false;
    this.count = this.first = 0;
    keys.rewind(0);
  }

  // ---- tracking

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
