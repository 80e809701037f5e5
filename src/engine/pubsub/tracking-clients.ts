/**
 * Client-side caching (CLIENT TRACKING) for the clients of one worker: knows which client has read which keys, and
 * sends invalidations.
 *
 * Invariant 1: a client's key is remembered here before the command that reads it runs. So when that command registers
 *              the key in the shared table and an invalidation follows, the client is found here.
 * Invariant 2: the connection queues an invalidation after the reply of the read that it concerns. So a client never
 *              keeps an outdated value for good.
 * Invariant 3: a key that is not remembered for lack of memory is followed by EVENT.trackingFull, which empties the
 *              caches of all readers.
 */

import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { takeAll } from '../../../native-free-shm/sync/deferred-cleanup.ts';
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
  /** Shared record of that client. */
  redirectRecord: number;
  /** The prefixes (latin1), which are used only with `broadcast`. '' stands for all keys. */
  prefixes: string[];
}

/** The options of a client, and its last CLIENT CACHING. */
export interface Tracking extends TrackingOptions {
  /** The argument of CLIENT CACHING, for the next command or transaction. */
  caching: boolean | null;
  /** True if the client that receives the invalidations has disconnected. */
  isBroken: boolean;
}

interface TrackedKey {
  readonly key: Buffer;
  readonly listeners: Set<Listener>;
  /** Another key with the same hash. */
  readonly next: TrackedKey | null;
}

export const INVALIDATE_CHANNEL = '__redis__:invalidate';

/**
 * Estimates of heap memory: a key, each client in its set, and a client's session, which the sets keep alive after it
 * has disconnected.
 */
const KEY_HEAP_BYTES = 400;
const ITEM_HEAP_BYTES = 48;
const READER_HEAP_BYTES = 4096;

const NO_BYTES = Buffer.alloc(0);

function registeredName(prefix: string): Buffer {
  return Buffer.from(prefix.slice(0, MAX_PREFIX_BYTES), 'latin1');
}

/**
 * Keeps the names of keys and prefixes on this thread's heap, and learns of changes from the event log (`onRecord`).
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
  /** Sum of the listeners of all keys. */
  private items = 0;
  /** The clients that have read keys since all keys were last forgotten. */
  private readonly readers = new Set<Listener>();
  /** The memory of `keys` and `readers`. */
  private keyBytes = 0;
  private isFull = false;
  private readonly prefixes = new PrefixTable();
  /** Prefixes with changed keys since the last endOfRecords(). */
  private changedPrefixes: Prefix[] = [];
  private readonly out = new ReplyWriter(1024);
  private readonly list = new ReplyWriter(1024);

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
   * Starts tracking for a client, or changes its options. New prefixes are added to those it has. Returns null, and
   * changes nothing, if there is no memory for them.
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

  /** Reserves memory for all prefixes or none, and tells the writers about them. */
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
    takeAll(this.leaving(listener));
  }

  /** Does the same as `stop` in steps. After the first one the client receives no more invalidations. */
  *leaving(listener: Listener): Generator<boolean, void> {
    const state = this.states.get(listener);
    if (state === undefined) return;
    this.states.delete(listener);
    this.table.addTo(this.worker, TRACKED.clients, -1);
    // Without clients this worker reads no invalidations, so nothing else would remove these keys.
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
        this.tell(listener, state, list.buf, 0, list.pos, record.shard);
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
      for (const listener of listeners) this.tellChanges(listener, changes);
    }
    this.changedPrefixes = [];
  }

  private tellChanges(listener: Listener, all: readonly KeyChange[]): void {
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
    this.tell(listener, state, list.buf, 0, list.pos, shard);
  }

  private invalidateAll(shard: number): void {
    this.forgetKeys();
    for (const [listener, state] of this.states) this.tell(listener, state, this.list.buf, 0, 0, shard);
  }

  private invalidateReaders(): void {
    const readers = [...this.readers];
    this.forgetKeys();
    for (const listener of readers) {
      const state = this.states.get(listener);
      if (state?.broadcast === false) this.tell(listener, state, NO_BYTES, 0, 0, -1);
    }
  }

  /**
   * Handles the loss of the records from `position` on. Closes the clients whose prefixes one of them was for. The
   * others may have missed an invalidation of a key that they have read, or of all keys, so they empty their caches. So
   * do `redirectTargets`.
   */
  handleLoss(position: number, redirectTargets: readonly Listener[]): void {
    this.closeWhere((prefix) => this.registry.lastRecord(PREFIX_TOPIC, registeredName(prefix)) >= position);
    this.invalidateAll(ALL_SHARDS);
    for (const target of redirectTargets) this.sendTo(target, true, NO_BYTES, 0, 0, ALL_SHARDS);
  }

  /** Closes the clients of a prefix that gets no more records. `name` is the prefix as the registry has it. */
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
    // This makes a new map, because clearing one with a million keys takes long.
    if (this.keys.size > 0) this.keys = new Map();
    this.countItems(-this.items);
  }

  // ---- sending

  /**
   * Sends an invalidation to a client, or to the one it redirects to. bytes[start, end) is a RESP array of keys, or
   * empty for all keys.
   */
  private tell(listener: Listener, state: Tracking, bytes: Buffer, start: number, end: number, shard: number): void {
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
