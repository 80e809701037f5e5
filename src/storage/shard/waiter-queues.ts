/**
 * The queues of one shard's blocked clients (BLPOP and similar commands), in FIFO order. They are stored in the arena
 * of the interest table, and accessed under the shard's latch (rule "serve before release"). A *request* contains the
 * whole blocked command, so any thread can serve it. A *waiter* is a request's node in the queue of one key.
 *
 *   request   word 0 first waiter │ 1 index of the client's claim word │ 2 the client's ticket │ 3 its worker
 *             4 command id │ 5 database │ 6 options │ 7 client record │ 8..9 session id, low and high
 *             10 argument count │ 11 length of the reply tag │ argument lengths │ reply tag │ argument bytes
 *   waiter    word 0 entry │ 1 next │ 2 previous │ 3 request │ 4 next waiter of the request │ 5 kind
 *             6 is queued │ 7 unused
 *
 *   entry ──first──► waiter ◄──► waiter ◄──► waiter ◄──last── entry      one queue per key
 *
 * A client that blocks on keys of several shards has a request in each of those shards.
 *
 * Invariant 1: a request and its waiters are freed either by the client's own thread, or by the thread that served the
 *              request, which reports that it has done so. Any other thread that finds a waiter with a stale ticket
 *              only unlinks it from the queue.
 * Invariant 2: INTEREST.waiters is set if and only if some queue of the shard is not empty.
 * Invariant 3: the READY bit of ENTRY_STATE is set while the entry must be served at the end of the operation that
 *              holds the latch. The higher bits count the waiters that are also unblocked when the key is removed (kind
 *              `group`).
 */
import { copyInto } from '../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, type HandleField, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../resp/args.ts';
import {
  DB,
  ENTRY_STATE,
  FIRST_WAITER,
  type InterestTable,
  LARGEST_BLOCK_BYTES,
  LAST_WAITER,
} from './interest-table.ts';
import { INTEREST, SHARD } from './shared-memory.ts';

/**
 * The type of value that a client waits for. `group` is a stream read through a consumer group (XREADGROUP); that
 * client gets an error if the key is removed or changes its type.
 */
export const WAITER_KIND = { list: 1, sortedSet: 2, stream: 3, group: 4 } as const;
export const REQUEST_OPTION = { resp3: 1, noTouch: 2, tracks: 4 } as const;

const HEADER_WORDS = 12;
const WAITER_BYTES = 32;
const READY = 1;
const ONE_GROUP_WAITER = 2;
const TWO_32 = 2 ** 32;

// Word indexes within a request.
const FIRST_OF_REQUEST = 0 as HandleField;
const CLAIM_INDEX = 1;
const TICKET = 2;
const WORKER = 3;
const COMMAND = 4;
const REQUEST_DB = 5;
const OPTIONS = 6;
const RECORD = 7;
const ID_LOW = 8;
const ID_HIGH = 9;
const ARGC = 10;
const TAG_BYTES = 11;

// Word indexes within a waiter.
const ENTRY = 0 as HandleField;
const NEXT = 1 as HandleField;
const PREVIOUS = 2 as HandleField;
const REQUEST = 3 as HandleField;
const NEXT_OF_REQUEST = 4 as HandleField;
const KIND = 5;
const QUEUED = 6;

/** A request without its arguments. */
export interface WaiterRequest {
  /** The index of the client's claim word, and the ticket that the word contained when the client blocked. */
  claimIndex: number;
  ticket: number;
  worker: number;
  rowId: number;
  db: number;
  /** Bits of REQUEST_OPTION. */
  options: number;
  record: number;
  sessionId: number;
  /** Identifies the reply for the thread that serves the client. It is latin1, and usually empty. */
  replyTag: string;
}

/**
 * One thread's access to the queues of a shard's blocked clients. Requests, waiters and entries are arena handles; 0
 * means none.
 */
export class WaiterQueues {
  readonly table: InterestTable;
  private readonly arena: Arena;
  /** The index of the first of three counters in `roots`: waiters, keys with waiters, and keys with `group` waiters. */
  private readonly countsRoot: number;

  constructor(table: InterestTable) {
    this.table = table;
    this.arena = table.arena;
    this.countsRoot = table.ks.databases + 1;
  }

  // ---- counters (non-atomic reads)

  waiterCount(): number {
    return this.table.roots[this.countsRoot];
  }

  /** Returns the number of keys with waiters. */
  keyCount(): number {
    return this.table.roots[this.countsRoot + 1];
  }

  /** Returns the number of keys that have `group` waiters, which are unblocked when the key is removed. */
  endCount(): number {
    return this.table.roots[this.countsRoot + 2];
  }

  // ---- for the client's thread

  /** Creates a request. Returns 0 if the arena is full. */
  request(details: WaiterRequest, args: Args): Handle {
    const { table, arena } = this;
    const { replyTag } = details;
    let bytes = (HEADER_WORDS + args.count) * 4 + replyTag.length;
    for (let i = 0; i < args.count; i++) bytes += args.length(i);
    if (!arena.reserve(bytes, Math.max(bytes, LARGEST_BLOCK_BYTES))) return 0;
    const h = arena.allocate(bytes);
    table.arena.setWord(h, FIRST_OF_REQUEST, 0);
    table.arena.setWord(h, CLAIM_INDEX, details.claimIndex);
    table.arena.setWord(h, TICKET, details.ticket);
    table.arena.setWord(h, WORKER, details.worker);
    table.arena.setWord(h, COMMAND, details.rowId);
    table.arena.setWord(h, REQUEST_DB, details.db);
    table.arena.setWord(h, OPTIONS, details.options);
    table.arena.setWord(h, RECORD, details.record);
    table.arena.setWord(h, ID_LOW, (details.sessionId % TWO_32) | 0);
    table.arena.setWord(h, ID_HIGH, Math.floor(details.sessionId / TWO_32));
    table.arena.setWord(h, ARGC, args.count);
    table.arena.setWord(h, TAG_BYTES, replyTag.length);
    const to = arena.buf[segmentOf(h)];
    let at = byteIndex(h) + (HEADER_WORDS + args.count) * 4;
    for (let i = 0; i < replyTag.length; i++) to[at++] = replyTag.charCodeAt(i);
    for (let i = 0; i < args.count; i++) {
      table.arena.setWord(h, HEADER_WORDS + i, args.length(i));
      copyInto(to, at, args.buf, args.starts[i], args.length(i));
      at += args.length(i);
    }
    return h;
  }

  /** Adds the request to the end of a key's queue. Returns false if the arena is full. */
  wait(request: Handle, db: number, hash: number, buf: Buffer, start: number, end: number, kind: number): boolean {
    const { table, arena } = this;
    const entry = table.open(db, hash, buf, start, end);
    if (entry === 0) return false;
    if (!arena.reserve(WAITER_BYTES)) {
      table.closeIfIdle(entry);
      return false;
    }
    const waiter = arena.allocate(WAITER_BYTES);
    const last = table.arena.word(entry, LAST_WAITER);
    table.arena.setWord(waiter, ENTRY, entry);
    table.arena.setWord(waiter, NEXT, 0);
    table.arena.setWord(waiter, PREVIOUS, last);
    table.arena.setWord(waiter, REQUEST, request);
    table.arena.setWord(waiter, NEXT_OF_REQUEST, table.arena.word(request, FIRST_OF_REQUEST));
    table.arena.setWord(waiter, KIND, kind);
    table.arena.setWord(waiter, QUEUED, 1);
    table.arena.setWord(request, FIRST_OF_REQUEST, waiter);
    if (last !== 0) table.arena.setWord(last, NEXT, waiter);
    else table.arena.setWord(entry, FIRST_WAITER, waiter);
    table.arena.setWord(entry, LAST_WAITER, waiter);
    this.count(entry, kind, last === 0, 1);
    table.header[SHARD.interest] |= INTEREST.waiters;
    return true;
  }

  /**
   * Updates the counters for a waiter that joins (`by` = 1) or leaves (`by` = -1) a queue. `alone` means that the queue
   * contains no other waiter.
   */
  private count(entry: Handle, kind: number, alone: boolean, by: number): void {
    const { table, countsRoot } = this;
    table.roots[countsRoot] += by;
    if (alone) table.roots[countsRoot + 1] += by;
    if (kind !== WAITER_KIND.group) return;
    const before = table.arena.word(entry, ENTRY_STATE);
    const after = before + ONE_GROUP_WAITER * by;
    table.arena.setWord(entry, ENTRY_STATE, after);
    if ((by > 0 ? before : after) < ONE_GROUP_WAITER) table.roots[countsRoot + 2] += by;
  }

  /** Removes a waiter from its queue. */
  unlink(waiter: Handle): void {
    const { table } = this;
    if (table.arena.word(waiter, QUEUED) === 0) return;
    table.arena.setWord(waiter, QUEUED, 0);
    const entry = table.arena.word(waiter, ENTRY);
    const next = table.arena.word(waiter, NEXT);
    const previous = table.arena.word(waiter, PREVIOUS);
    table.arena.setWord(next !== 0 ? next : entry, next !== 0 ? PREVIOUS : LAST_WAITER, previous);
    table.arena.setWord(previous !== 0 ? previous : entry, previous !== 0 ? NEXT : FIRST_WAITER, next);
    this.count(entry, table.arena.word(waiter, KIND), next === 0 && previous === 0, -1);
    if (table.roots[this.countsRoot] === 0) table.header[SHARD.interest] &= ~INTEREST.waiters;
    table.closeIfIdle(entry);
  }

  /**
   * Frees a finished request and its waiters, but at most `max` waiters per call. Returns false if waiters remain; the
   * caller must then call it again.
   */
  drop(request: Handle, max = Number.POSITIVE_INFINITY): boolean {
    const { table, arena } = this;
    let waiter = table.arena.word(request, FIRST_OF_REQUEST);
    for (let dropped = 0; waiter !== 0; dropped++) {
      if (dropped >= max) {
        table.arena.setWord(request, FIRST_OF_REQUEST, waiter);
        return false;
      }
      const next = table.arena.word(waiter, NEXT_OF_REQUEST);
      this.unlink(waiter);
      arena.release(waiter);
      waiter = next;
    }
    arena.release(request);
    return true;
  }

  // ---- for the serving thread

  /** Returns the entry of a key with waiters, or 0 if there is none. */
  entryOf(db: number, hash: number, buf: Buffer, start: number, end: number): Handle {
    const entry = this.table.find(db, hash, buf, start, end);
    return entry === 0 || this.table.arena.word(entry, FIRST_WAITER) === 0 ? 0 : entry;
  }

  /** Marks an entry to be served. Returns false if it is marked already. */
  markReady(entry: Handle): boolean {
    const state = this.table.arena.word(entry, ENTRY_STATE);
    if ((state & READY) !== 0) return false;
    this.table.arena.setWord(entry, ENTRY_STATE, state | READY);
    return true;
  }

  unmarkReady(entry: Handle): void {
    this.table.arena.setWord(entry, ENTRY_STATE, this.table.arena.word(entry, ENTRY_STATE) & ~READY);
    this.table.closeIfIdle(entry);
  }

  /** Returns true if the key has a `group` waiter, which must be unblocked when the key is removed. */
  isEndAwaited(entry: Handle): boolean {
    return this.table.arena.word(entry, ENTRY_STATE) >= ONE_GROUP_WAITER;
  }

  /** Returns the keyspace entry of the key, or 0 if it is absent or expired. */
  keyOf(entry: Handle, nowMs: number): Handle {
    const { ks } = this.table;
    const h = this.table.keyOf(entry, this.databaseOf(entry));
    if (h === 0) return 0;
    const expiry = ks.expiryOf(h);
    return expiry >= 0 && expiry <= nowMs ? 0 : h;
  }

  databaseOf(entry: Handle): number {
    return this.table.arena.word(entry, DB);
  }

  first(entry: Handle): Handle {
    return this.table.arena.word(entry, FIRST_WAITER);
  }

  /** Returns the next waiter in the queue that belongs to a different request, or 0. */
  next(waiter: Handle): Handle {
    const { table } = this;
    const request = table.arena.word(waiter, REQUEST);
    do waiter = table.arena.word(waiter, NEXT);
    while (waiter !== 0 && table.arena.word(waiter, REQUEST) === request);
    return waiter;
  }

  kindOf(waiter: Handle): number {
    return this.table.arena.word(waiter, KIND);
  }

  requestOf(waiter: Handle): Handle {
    return this.table.arena.word(waiter, REQUEST);
  }

  /** Reads a request into `details`. */
  load(request: Handle, details: WaiterRequest): void {
    const { table } = this;
    details.claimIndex = table.arena.word(request, CLAIM_INDEX);
    details.ticket = table.arena.word(request, TICKET);
    details.worker = table.arena.word(request, WORKER);
    details.rowId = table.arena.word(request, COMMAND);
    details.db = table.arena.word(request, REQUEST_DB);
    details.options = table.arena.word(request, OPTIONS);
    details.record = table.arena.word(request, RECORD);
    details.sessionId = table.arena.word(request, ID_HIGH) * TWO_32 + (table.arena.word(request, ID_LOW) >>> 0);
    const tagAt = byteIndex(request) + (HEADER_WORDS + table.arena.word(request, ARGC)) * 4;
    const tagEnd = tagAt + table.arena.word(request, TAG_BYTES);
    details.replyTag = tagEnd === tagAt ? '' : this.arena.buf[segmentOf(request)].toString('latin1', tagAt, tagEnd);
  }

  /** Points `args` to the request's arguments in the arena, valid until the request is dropped. */
  loadArgs(request: Handle, args: Args): void {
    const { table } = this;
    const count = table.arena.word(request, ARGC);
    args.grow(count);
    args.buf = this.arena.buf[segmentOf(request)];
    args.count = count;
    args.frameStart = args.frameEnd = -1;
    args.located = 0;
    let at = byteIndex(request) + (HEADER_WORDS + count) * 4 + table.arena.word(request, TAG_BYTES);
    for (let i = 0; i < count; i++) {
      args.starts[i] = at;
      at += table.arena.word(request, HEADER_WORDS + i);
      args.ends[i] = at;
    }
  }
}
