/**
 * Client-side caching (CLIENT TRACKING) for the clients of one worker: records which client has read which keys, and
 * sends invalidations.
 *
 * Invariant 1: a key is recorded here for a client before the command that reads the key runs. Any invalidation that
 *              follows the key's registration in the shared table therefore finds the client here.
 * Invariant 2: the connection queues an invalidation after the reply to the corresponding read, so a client never
 *              caches a stale value permanently.
 * Invariant 3: if a key cannot be recorded for lack of memory, an EVENT.trackingFull follows, which flushes the caches
 *              of all clients that have read keys.
 */

import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { runAllSteps } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import { mustAllocate } from '../../env/thrown.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { ALL_SHARDS, EVENT, type EventLog, type LogRecord, WANT } from './event-log.ts';
import { type KeyChange, type Prefix, PrefixTable } from './prefix-table.ts';
import { type Listener, listenedBytes } from './push-listener.ts';
import { MAX_PREFIX_BYTES, PREFIX_TOPIC, type SubscriptionRegistry } from './subscription-registry.ts';
import { TRACKED, type TrackingMemory, TrackingTable } from './tracking-table.ts';

export interface TrackingOptions {
  broadcast: boolean;
  optIn: boolean;
  optOut: boolean;
  noLoop: boolean;
  /** The id of the client that receives the invalidations, or 0 for the client itself. */
  redirect: number;
  /** The ClientRecords index of the `redirect` client. */
  redirectRecord: number;
  /** The prefixes (latin1), which are used only with `broadcast`. '' stands for all keys. */
  prefixes: string[];
}

/** A client's tracking state: its options and its pending CLIENT CACHING choice. */
export interface Tracking extends TrackingOptions {
  /** The argument of CLIENT CACHING, for the next command or transaction. */
  caching: boolean | null;
  /** True if the client that receives the invalidations has disconnected. */
  isBroken: boolean;
}

interface TrackedKey {
  readonly key: Buffer;
  readonly listeners: Set<Listener>;
  /** The next key with the same hash (collision chain), or null. */
  readonly next: TrackedKey | null;
}

export const INVALIDATE_CHANNEL = '__redis__:invalidate';

/**
 * Estimated heap sizes of a tracked key, of each client entry in a key's set, and of a client's session, which those
 * sets keep alive after the client disconnects.
 */
const KEY_HEAP_BYTES = 400;
const ITEM_HEAP_BYTES = 48;
const READER_HEAP_BYTES = 4096;

const NO_BYTES = Buffer.alloc(0);

function registeredName(prefix: string): Buffer {
  return Buffer.from(prefix.slice(0, MAX_PREFIX_BYTES), 'latin1');
}

/**
 * Stores the tracked key names and prefixes on this thread's heap, and receives changes from the event log
 * (`onRecord`).
 */
export class TrackingClients {
  readonly table: TrackingTable;
  private readonly worker: number;
  private readonly log: EventLog;
  private readonly registry: SubscriptionRegistry;
  private readonly isOpen: (record: number, id: number) => boolean;
  private readonly markAllChanges: () => void;
  private readonly byId: (id: number) => Listener | null;
  private readonly send: (listener: Listener, bytes: Buffer, start: number, end: number, shard: number) => void;
  private readonly states = new Map<Listener, Tracking>();
  /** The keys that clients have read, by hash. */
  private keys = new Map<number, TrackedKey>();
  /** The total number of (key, client) pairs in `keys`. */
  private items = 0;
  /** The clients that have read keys since all keys were last forgotten. */
  private readonly readers = new Set<Listener>();
  /** The estimated heap size of `keys` and `readers`, in bytes. */
  private keyBytes = 0;
  private isFull = false;
  private readonly prefixes = new PrefixTable();
  /** Prefixes with changed keys since the last endOfRecords(). */
  private changedPrefixes: Prefix[] = [];
  private readonly out = new ReplyWriter(1024, invalidationBuffer);
  private readonly list = new ReplyWriter(1024, invalidationBuffer);

  constructor(parts: {
    memory: TrackingMemory;
    worker: number;
    log: EventLog;
    registry: SubscriptionRegistry;
    isOpen: (record: number, id: number) => boolean;
    byId: (id: number) => Listener | null;
    markAllChanges: () => void;
    send: (listener: Listener, bytes: Buffer, start: number, end: number, shard: number) => void;
  }) {
    this.table = new TrackingTable(parts.memory);
    this.worker = parts.worker;
    this.log = parts.log;
    this.registry = parts.registry;
    this.isOpen = parts.isOpen;
    this.byId = parts.byId;
    this.markAllChanges = parts.markAllChanges;
    this.send = parts.send;
  }

  // ---- CLIENT TRACKING

  /**
   * Enables tracking for a client, or updates its options. New prefixes are added to the existing prefixes. Returns
   * null and changes nothing if there is not enough memory for them.
   */
  start(listener: Listener, options: TrackingOptions): Tracking | null {
    this.markAllChanges();
    const before = this.states.get(listener);
    const known = before?.prefixes ?? [];
    const added = options.broadcast ? (options.prefixes.length === 0 ? [''] : options.prefixes) : [];
    const prefixes = [...new Set([...known, ...added])];
    if (!this.register(listener, prefixes.slice(known.length))) return null;
    const state: Tracking = { ...options, prefixes, caching: null, isBroken: false };
    if (before === undefined) this.table.addTo(this.worker, TRACKED.clients, 1);
    this.states.set(listener, state);
    for (let i = known.length; i < prefixes.length; i++) {
      if (this.prefixes.add(prefixes[i], listener)) this.table.addTo(this.worker, TRACKED.prefixes, 1);
    }
    this.updateWants();
    return state;
  }

  /**
   * Reserves memory for the prefixes and adds them to the shared registry, where writers look them up. All or nothing:
   * returns false if any prefix fails.
   */
  private register(listener: Listener, prefixes: readonly string[]): boolean {
    if (prefixes.length > 0) this.log.want(WANT.prefixes, true);
    for (const [i, prefix] of prefixes.entries()) {
      const isReserved = listener.heap.reserve(listenedBytes(prefix));
      if (isReserved && this.registry.add(PREFIX_TOPIC, registeredName(prefix), this.log) >= 0) continue;
      if (isReserved) listener.heap.release(listenedBytes(prefix));
      for (const done of prefixes.slice(0, i)) this.unregister(listener, done);
      this.updateWants();
      return false;
    }
    return true;
  }

  private unregister(listener: Listener, prefix: string): void {
    this.registry.remove(PREFIX_TOPIC, registeredName(prefix));
    listener.heap.release(listenedBytes(prefix));
  }

  stop(listener: Listener): void {
    runAllSteps(this.leaving(listener));
  }

  /**
   * Like `stop`, but as a generator that works incrementally. The client receives no more invalidations after the first
   * step.
   */
  *leaving(listener: Listener): Generator<boolean, void> {
    const state = this.states.get(listener);
    if (state === undefined) return;
    this.states.delete(listener);
    this.table.addTo(this.worker, TRACKED.clients, -1);
    // Drop all keys now: with no tracking clients left, this worker stops reading invalidations, so nothing else would
    // remove them.
    if (this.states.size === 0) this.forgetKeys();
    for (const prefix of state.prefixes) {
      if (this.prefixes.remove(prefix, listener)) this.table.addTo(this.worker, TRACKED.prefixes, -1);
      this.unregister(listener, prefix);
      yield true;
    }
    this.updateWants();
  }

  private updateWants(): void {
    this.log.want(WANT.tracking, this.states.size > 0);
    this.log.want(WANT.prefixes, this.prefixes.size > 0);
  }

  // ---- reads

  /** Remembers that a client reads a key. It must be called before the read (invariant 1). */
  remember(listener: Listener, hash: number, buf: Buffer, start: number, end: number): void {
    if (!this.readers.has(listener)) {
      this.readers.add(listener);
      this.keyBytes += READER_HEAP_BYTES;
    }
    if (!this.hasCapacity(KEY_HEAP_BYTES + end - start)) return;
    const first = this.keys.get(hash) ?? null;
    let entry = first;
    while (entry !== null && entry.key.compare(buf, start, end) !== 0) entry = entry.next;
    if (entry === null) {
      entry = { key: Buffer.from(buf.subarray(start, end)), listeners: new Set(), next: first };
      this.keys.set(hash, entry);
      this.keyBytes += KEY_HEAP_BYTES + end - start;
    }
    if (entry.listeners.has(listener)) return;
    entry.listeners.add(listener);
    this.countItems(1);
  }

  /**
   * Returns true if `bytes` more fit into the heap's share for tracked keys. The first failure appends
   * EVENT.trackingFull (invariant 3).
   */
  private hasCapacity(bytes: number): boolean {
    if (this.isFull) return false;
    this.isFull = this.keyBytes + this.items * ITEM_HEAP_BYTES + bytes > HEAP_SHARE.trackedKeys;
    if (this.isFull) this.log.append(EVENT.trackingFull, -1, this.worker, 0, NO_BYTES, 0, 0);
    return !this.isFull;
  }

  private countItems(by: number): void {
    this.items += by;
    this.table.addTo(this.worker, TRACKED.items, by);
  }

  // ---- records of the event log

  onRecord(record: LogRecord): void {
    if (record.kind === EVENT.invalidate) {
      this.invalidate(record);
      this.markChange(record);
    } else if (record.kind === EVENT.invalidateRead) {
      this.invalidate(record);
    } else if (record.kind === EVENT.trackingFull) {
      if (record.number === this.worker) this.invalidateReaders();
    } else if (record.kind === EVENT.invalidateAll) {
      this.invalidateAll(record.shard);
    } else if (record.kind === EVENT.redirected) {
      const target = this.byId(record.extra);
      if (target !== null) this.sendTo(target, true, record.buf, record.aStart, record.aEnd, record.shard);
    }
  }

  /** Sends an invalidation to all clients that have read a key with this hash. */
  private invalidate(record: LogRecord): void {
    const hash = record.number;
    let entry = this.keys.get(hash) ?? null;
    if (entry === null) return;
    this.keys.delete(hash);
    const { list } = this;
    for (; entry !== null; entry = entry.next) {
      list.rewind(0);
      list.array(1);
      list.bulk(entry.key, 0, entry.key.length);
      this.countItems(-entry.listeners.size);
      this.keyBytes -= KEY_HEAP_BYTES + entry.key.length;
      for (const listener of entry.listeners) {
        const state = this.states.get(listener);
        if (state === undefined || state.broadcast || (state.noLoop && listener.record === record.extra)) continue;
        this.sendInvalidation(listener, state, list.buf, 0, list.pos, record.shard);
      }
    }
  }

  private markChange({ buf, aStart, aEnd, bStart, bEnd, extra, shard }: LogRecord): void {
    const db = bEnd === bStart ? 0 : buf.readInt32LE(bStart);
    this.prefixes.forPrefixesOf(buf, aStart, aEnd, (prefix) => {
      if (prefix.changes.length === 0) this.changedPrefixes.push(prefix);
      prefix.changes.push({ key: Buffer.from(buf.subarray(aStart, aEnd)), db, by: extra, shard });
    });
  }

  /** Sends the changed keys to the clients that track their prefixes, in one push for each prefix. */
  endOfRecords(): void {
    if (this.changedPrefixes.length === 0) return;
    for (const prefix of this.changedPrefixes) {
      const { changes, listeners } = prefix;
      prefix.changes = [];
      for (const listener of listeners) this.sendPrefixChanges(listener, changes);
    }
    this.changedPrefixes = [];
  }

  private sendPrefixChanges(listener: Listener, all: readonly KeyChange[]): void {
    const state = this.states.get(listener);
    // The client is disconnecting.
    if (state === undefined) return;
    const changes = all.filter(
      ({ key, db, by }) => !(state.noLoop && by === listener.record) && listener.mayReadKey(key, db),
    );
    const keys = new Map(changes.map((change) => [change.key.toString('latin1'), change]));
    if (keys.size === 0) return;
    const { list } = this;
    let shard = changes[0].shard;
    list.rewind(0);
    list.array(keys.size);
    for (const change of keys.values()) {
      list.bulk(change.key, 0, change.key.length);
      if (change.shard !== shard) shard = ALL_SHARDS;
    }
    this.sendInvalidation(listener, state, list.buf, 0, list.pos, shard);
  }

  private invalidateAll(shard: number): void {
    this.forgetKeys();
    for (const [listener, state] of this.states) this.sendInvalidation(listener, state, this.list.buf, 0, 0, shard);
  }

  private invalidateReaders(): void {
    const readers = [...this.readers];
    this.forgetKeys();
    for (const listener of readers) {
      const state = this.states.get(listener);
      if (state?.broadcast === false) this.sendInvalidation(listener, state, NO_BYTES, 0, 0, -1);
    }
  }

  /**
   * Handles the loss of the records from `position` onwards. Closes the BCAST clients whose prefixes matched a lost
   * record. All other tracking clients and `redirectTargets` may have missed an invalidation, so they are notified to
   * flush their caches.
   */
  handleLoss(position: number, redirectTargets: readonly Listener[]): void {
    this.closeWhere((prefix) => this.registry.lastRecord(PREFIX_TOPIC, registeredName(prefix)) >= position);
    this.invalidateAll(ALL_SHARDS);
    for (const target of redirectTargets) this.sendTo(target, true, NO_BYTES, 0, 0, ALL_SHARDS);
  }

  /**
   * Closes the clients that track an overrun prefix. `name` is the prefix as stored in the registry, truncated to
   * MAX_PREFIX_BYTES.
   */
  closeOverrun(name: string): void {
    this.closeWhere((prefix) => prefix.slice(0, MAX_PREFIX_BYTES) === name);
  }

  private closeWhere(isLost: (prefix: string) => boolean): void {
    for (const [listener, { prefixes }] of [...this.states]) if (prefixes.some(isLost)) listener.peer?.close();
  }

  private forgetKeys(): void {
    this.readers.clear();
    this.keyBytes = 0;
    this.isFull = false;
    // Replace the map instead of clearing it, because clearing a map with a million keys is slow.
    if (this.keys.size > 0) this.keys = new Map();
    this.countItems(-this.items);
  }

  // ---- sending

  /**
   * Sends an invalidation to a client, or to its redirect target. bytes[start, end) is a RESP array of keys, or empty
   * to invalidate all keys.
   */
  private sendInvalidation(
    listener: Listener,
    state: Tracking,
    bytes: Buffer,
    start: number,
    end: number,
    shard: number,
  ): void {
    if (state.redirect === 0) return this.sendTo(listener, false, bytes, start, end, shard);
    const target = this.byId(state.redirect);
    if (target !== null) return this.sendTo(target, true, bytes, start, end, shard);
    if (this.isOpen(state.redirectRecord, state.redirect)) {
      this.log.append(EVENT.redirected, shard, 0, state.redirect, bytes, start, end);
      return;
    }
    state.isBroken = true;
    if (listener.resp !== 3) return;
    const { out } = this;
    out.rewind(0);
    out.resp = 3;
    out.push(2);
    out.bulkText('tracking-redir-broken');
    out.integer(state.redirect);
    this.send(listener, out.buf, 0, out.pos, -1);
  }

  private sendTo(
    target: Listener,
    isRedirected: boolean,
    bytes: Buffer,
    start: number,
    end: number,
    shard: number,
  ): void {
    const { out } = this;
    out.rewind(0);
    out.resp = target.resp;
    if (target.resp === 3) {
      out.push(2);
      out.bulkText('invalidate');
    } else if (isRedirected && target.isSubscriber) {
      out.array(3);
      out.bulkText('message');
      out.bulkText(INVALIDATE_CHANNEL);
    } else return;
    if (start === end) out.null();
    else out.raw(bytes, start, end);
    this.send(target, out.buf, 0, out.pos, shard);
  }
}

/** Only a long key name makes an invalidation large, because it covers one slice of the event log. */
function invalidationBuffer(bytes: number): Buffer {
  return mustAllocate('the key names of an invalidation', () => newBuffer(bytes));
}
