/**
 * Client connections in shared memory, for CLIENT LIST, CLIENT KILL, WATCH and blocking commands. Each connection has
 * one record.
 *
 *   head     for each worker:  Int32 [ its connections | 1: a client is to be closed ], Float64 [ what it has added to
 *   the memory of clients | to the part that counts for maxmemory ]
 *            then the pool:  Int64 [ the last client id ], Int32 [ lock | open records | records ever used | first free
 *            record + 1 | lock of evictLargest ]
 *   records  one pool for all workers: a connection that moves to another worker keeps its record
 *   record   1088 bytes:
 *     0..63    Int32: sequence, state, kill word, flags, db, command id, fd, resp, lengths of the six texts, bytes that
 *              count for maxmemory, bytes that do not count
 *     64..159  Float64: id, created ms, last used ms, bytes read, bytes sent, commands; bytes of: query, output, all
 *              memory, arguments, free query buffer; ms of the last MULTI
 *     160..    texts with fixed offsets: addr, laddr, name, libName, libVersion, user
 *     1024..   Int32: subscriptions to channels, patterns, shard channels | Float64: id of the client that gets its
 *              invalidations
 *     1048..   Int32: watch word, queued commands + 1, watched keys, claim word | Float64: bytes of queued commands |
 *     Int32: tracked prefixes, number of the user 1080..   Int32: worker and PINNED, next free record + 1
 *
 * The connection's worker writes the record. All threads read it.
 * Invariant 1: the state, id and strings are protected by a seqlock: they change only while the sequence is odd, and
 *              readers retry if it was odd or has changed.
 * Invariant 2: the kill word contains the client's id, so it cannot close a later connection that reuses the record. It
 *              is stored before the worker's flag in `head`, and the worker clears that flag before it checks all
 *              records, so no request is missed. When a connection moves, its new worker checks the kill word after
 *              `takeOver`.
 * Invariant 3: WATCH stores a new even ticket in the watch word. A thread that changes a watched key makes the ticket
 *              odd by compare-and-swap, under the latch of the key's shard (src/storage/shard/interest-table.ts).
 * Invariant 4: a blocked client has an even ticket in its claim word. Any event that ends the wait (a new element, a
 *              timeout, CLIENT UNBLOCK, a disconnect) first makes the ticket odd by compare-and-swap, so only one event
 *              wins (rule "serve before release").
 * Invariant 5: a record never reuses a ticket, not even for a different connection.
 * Invariant 6: the other numbers are written with single stores, so a reader may see values from different points in
 *              time.
 */
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { beginChange, endChange, fenceAfterWrite, isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';
import { spinPause } from '../../../native-free-shm/sync/spin-pause.ts';
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { ClientBuffers, ClientInfo, ClientOpening, ClientSummary, ClientTexts } from './client-info.ts';

export const RECORD_BYTES = 1088;
const RECORD_WORDS = RECORD_BYTES / 4;
const RECORD_DOUBLES = RECORD_BYTES / 8;

const SEQUENCE = 0;
const STATE = 1;
const KILL = 2;
const FLAGS = 3;
const DB = 4;
const COMMAND = 5;
const FD = 6;
const RESP = 7;
const LENGTHS = 8;
const COUNTED = 14;
const UNCOUNTED = 15;
const SUBSCRIPTIONS = 256;

const D_ID = 8;
const D_CREATED = 9;
const D_LAST = 10;
const D_READ = 11;
const D_SENT = 12;
const D_COMMANDS = 13;
const D_QUERY = 14;
const D_OUTPUT = 15;
const D_TOTAL = 16;
const D_ARGUMENTS = 17;
const D_QUERY_FREE = 18;
const D_MULTI = 19;
const D_REDIRECT = 130;
const WATCH = 262;
/** The number of commands since MULTI + 1, or 0 outside of MULTI. */
const QUEUED = 263;
const WATCHED = 264;
const CLAIM = 265;
const PREFIXES = 268;
const D_QUEUED_BYTES = 133;
const USER = 269;
const WORKER = 270;
const NEXT_FREE = 271;
/** A bit of the word WORKER; see `pin`. */
const PINNED = 1 << 16;

/** Offset and size of each text in a record. */
const TEXTS = {
  addr: { index: 0, at: 160, maxBytes: 144 },
  laddr: { index: 1, at: 304, maxBytes: 144 },
  name: { index: 2, at: 448, maxBytes: 256 },
  libName: { index: 3, at: 704, maxBytes: 128 },
  libVersion: { index: 4, at: 832, maxBytes: 64 },
  user: { index: 5, at: 896, maxBytes: 128 },
} as const;
type TextName = keyof typeof TEXTS;

const STATE_FREE = 0;
const STATE_OPEN = 1;

const HEAD_WORDS_PER_WORKER = 16;
const HEAD_OPEN = 0;
const HEAD_KILL_WANTED = 1;
const HEAD_DOUBLES_PER_WORKER = 8;
const HEAD_D_TOTAL = 1;
const HEAD_D_COUNTED = 2;
const POOL = { lock: 2, open: 3, used: 4, firstFree: 5, evictionLock: 6 } as const;
const POOL_WORDS = 8;
/** Estimated memory of a subscription, a watched key or a tracked prefix. */
const LISTED_BYTES = 128;
/**
 * Buffers smaller than this are not counted as client memory, because every running command needs some space for its
 * arguments and reply.
 */
const MIN_BUFFER_BYTES = 16 * 1024;
/**
 * The maximum amount of one connection's memory that counts towards maxmemory, so that a single client cannot cause all
 * keys to be evicted. The client's own buffer limits bound the rest.
 */
const MAX_COUNTED_BYTES = 512 * 1024;
/** A shorter block, such as a pipelined WAIT, does not noticeably delay the commands behind it. */
const MIN_BLOCKED_MS = 100;

/**
 * The retry limit for seqlock reads. A write takes about a microsecond, so after this many attempts the writer is
 * assumed to have died.
 */
const READ_ATTEMPTS = 100_000;

/** The bits of a record's flags word. CLIENT LIST shows them as letters. */
export const CLIENT_FLAG = {
  unixSocket: 1 << 0,
  closing: 1 << 1,
  noEvict: 1 << 2,
  noTouch: 1 << 3,
  waiting: 1 << 4,
  subscriber: 1 << 5,
  monitor: 1 << 6,
  tracking: 1 << 7,
  brokenRedirect: 1 << 8,
  broadcast: 1 << 9,
  /** The client has sent CLIENT CAPA REDIRECT. */
  takesRedirects: 1 << 10,
  replica: 1 << 11,
  /** The connection to the master of this replica. */
  master: 1 << 12,
  /** The client has sent READONLY in cluster mode. */
  readsReplica: 1 << 13,
  /**
   * The client has blocked and has a ticket in its claim word. ClientInfo reports this as `waiting` until a thread
   * claims the ticket.
   */
  blocked: 1 << 14,
  /** The client's input waits behind a command that is blocked on this node or on another node. It has no letter. */
  inputBlocked: 1 << 15,
} as const;

export interface ClientRecordsMemory {
  head: SharedArrayBuffer;
  records: SharedArrayBuffer;
  workers: number;
}

/** Returns the kill word for a client id. It is never 0, which means "no request". */
function killWord(id: number): number {
  return ((id % 0xffffffff) + 1) | 0;
}

/** Reserves records for `capacity` connections. */
export function createClientRecords(workers: number, capacity: number): ClientRecordsMemory {
  return {
    head: new SharedArrayBuffer((workers * HEAD_WORDS_PER_WORKER + POOL_WORDS) * 4),
    records: createGrowingMemory(capacity * RECORD_BYTES),
    workers,
  };
}

/** A thread's view of the shared records of all connections. Methods identify a connection by its record index. */
export class ClientRecords {
  private readonly head: Int32Array;
  private readonly pool: Int32Array;
  /**
   * Each worker's HEAD_D_TOTAL and HEAD_D_COUNTED, written only by that worker. Connections move between workers, so
   * only the sum over all workers is meaningful.
   */
  private readonly totals: Float64Array;
  private readonly newestId: BigInt64Array;
  private readonly records: GrowingMemory;
  private readonly workers: number;
  private readonly worker: number;

  /** `worker` is this thread's worker number, or -1 if it only reads. */
  constructor(memory: ClientRecordsMemory, worker: number) {
    this.head = new Int32Array(memory.head);
    this.totals = new Float64Array(memory.head);
    this.pool = this.head.subarray(memory.workers * HEAD_WORDS_PER_WORKER);
    this.newestId = new BigInt64Array(memory.head, this.pool.byteOffset, 1);
    this.records = new GrowingMemory(memory.records);
    this.workers = memory.workers;
    this.worker = worker;
  }

  private get i32(): Int32Array {
    return this.records.i32;
  }

  private get f64(): Float64Array {
    return this.records.f64;
  }

  /** Returns a new client id, greater than all others of the process. */
  nextId(): number {
    return THRESHOLDS.firstCount + Number(Atomics.add(this.newestId, 0, 1n)) + 1;
  }

  /** Returns a record for a new connection, or -1 if all are in use and there is no memory for more. */
  open(opening: ClientOpening): number {
    const record = underWordLock(this.pool, POOL.lock, () => this.takeFromPool());
    if (record < 0) return -1;
    const w = record * RECORD_WORDS;
    const d = record * RECORD_DOUBLES;
    const i32 = this.i32;
    beginChange(i32, w + SEQUENCE);
    i32[w + WORKER] = this.worker;
    i32[w + KILL] = 0;
    i32[w + FLAGS] = opening.isUnixSocket ? CLIENT_FLAG.unixSocket : 0;
    i32[w + DB] = 0;
    i32[w + COMMAND] = -1;
    i32[w + FD] = opening.fd;
    i32[w + RESP] = 2;
    this.f64[d + D_ID] = opening.id;
    this.f64[d + D_CREATED] = opening.nowMs;
    this.f64[d + D_LAST] = opening.nowMs;
    this.f64.fill(0, d + D_READ, d + D_QUERY_FREE + 1);
    i32.fill(0, w + SUBSCRIPTIONS, w + SUBSCRIPTIONS + 3);
    this.f64[d + D_REDIRECT] = -1;
    i32[w + UNCOUNTED] = 0;
    i32[w + QUEUED] = 0;
    i32[w + WATCHED] = 0;
    i32[w + PREFIXES] = 0;
    i32[w + CLAIM] |= 1;
    this.f64[d + D_QUEUED_BYTES] = 0;
    this.writeText(record, 'addr', opening.addr);
    this.writeText(record, 'laddr', opening.laddr);
    this.writeText(record, 'name', '');
    this.writeText(record, 'libName', '');
    this.writeText(record, 'libVersion', '');
    this.writeText(record, 'user', 'default');
    i32[w + USER] = 0;
    // Store the state last, so that `summary` does not count the flags of the record's previous connection.
    Atomics.store(i32, w + STATE, STATE_OPEN);
    endChange(i32, w + SEQUENCE);
    Atomics.add(this.head, this.worker * HEAD_WORDS_PER_WORKER + HEAD_OPEN, 1);
    this.updateTotal(record);
    return record;
  }

  private takeFromPool(): number {
    const { pool } = this;
    const freed = pool[POOL.firstFree] - 1;
    if (freed < 0 && !this.records.reach((pool[POOL.used] + 1) * RECORD_BYTES)) return -1;
    pool[POOL.open]++;
    if (freed < 0) return pool[POOL.used]++;
    pool[POOL.firstFree] = this.i32[freed * RECORD_WORDS + NEXT_FREE];
    return freed;
  }

  close(record: number): void {
    const w = record * RECORD_WORDS;
    if (this.i32[w + STATE] !== STATE_OPEN) throw new Error(`client record ${record} is not open`);
    this.totals[this.worker * HEAD_DOUBLES_PER_WORKER + HEAD_D_TOTAL] -= this.f64[record * RECORD_DOUBLES + D_TOTAL];
    this.f64[record * RECORD_DOUBLES + D_TOTAL] = 0;
    this.setCounted(record, 0);
    beginChange(this.i32, w + SEQUENCE);
    this.i32[w + STATE] = STATE_FREE;
    endChange(this.i32, w + SEQUENCE);
    Atomics.sub(this.head, this.worker * HEAD_WORDS_PER_WORKER + HEAD_OPEN, 1);
    const { pool } = this;
    underWordLock(pool, POOL.lock, () => {
      this.i32[w + NEXT_FREE] = pool[POOL.firstFree];
      pool[POOL.firstFree] = record + 1;
      pool[POOL.open]--;
    });
  }

  /** Records that the connection has moved to this worker, where it has the file descriptor `fd`. */
  takeOver(record: number, fd: number): void {
    const w = record * RECORD_WORDS;
    const from = this.workerOf(record);
    this.i32[w + FD] = fd;
    // Use an atomic add, because another thread may set PINNED concurrently.
    Atomics.add(this.i32, w + WORKER, this.worker - from);
    Atomics.add(this.head, this.worker * HEAD_WORDS_PER_WORKER + HEAD_OPEN, 1);
    Atomics.sub(this.head, from * HEAD_WORDS_PER_WORKER + HEAD_OPEN, 1);
    fenceAfterWrite();
  }

  /**
   * Pins a connection to its current worker and returns that worker's number. A move that is already in progress still
   * completes. May be called from any thread.
   */
  pin(record: number): number {
    return Atomics.or(this.i32, record * RECORD_WORDS + WORKER, PINNED) & ~PINNED;
  }

  isPinned(record: number): boolean {
    return (Atomics.load(this.i32, record * RECORD_WORDS + WORKER) & PINNED) !== 0;
  }

  /** Records the time, command and database of the connection's last use. It is called once per quantum. */
  touch(record: number, nowMs: number, commandId: number, db: number): void {
    const w = record * RECORD_WORDS;
    this.i32[w + COMMAND] = commandId;
    this.i32[w + DB] = db;
    this.f64[record * RECORD_DOUBLES + D_LAST] = nowMs;
  }

  countRead(record: number, bytes: number): void {
    this.f64[record * RECORD_DOUBLES + D_READ] += bytes;
  }

  countSent(record: number, bytes: number): void {
    this.f64[record * RECORD_DOUBLES + D_SENT] += bytes;
  }

  countCommands(record: number, commands: number): void {
    this.f64[record * RECORD_DOUBLES + D_COMMANDS] += commands;
  }

  /** Records the sizes of the connection's buffers. `uncountedBytes` of its memory do not count towards maxmemory. */
  buffers(record: number, sizes: ClientBuffers, uncountedBytes = 0): void {
    const d = record * RECORD_DOUBLES;
    this.i32[record * RECORD_WORDS + UNCOUNTED] = Math.min(uncountedBytes, 2 ** 31 - 1);
    this.f64[d + D_QUERY] = sizes.queryBytes;
    this.f64[d + D_QUERY_FREE] = sizes.queryFreeBytes;
    this.f64[d + D_ARGUMENTS] = sizes.argumentBytes;
    this.f64[d + D_OUTPUT] = sizes.outputBytes;
    this.updateTotal(record);
  }

  /** Recomputes a connection's total memory after one of its components has changed. */
  private updateTotal(record: number): void {
    const { i32, f64 } = this;
    const w = record * RECORD_WORDS;
    const d = record * RECORD_DOUBLES;
    const subscriptions = i32[w + SUBSCRIPTIONS] + i32[w + SUBSCRIPTIONS + 1] + i32[w + SUBSCRIPTIONS + 2];
    const listed = subscriptions + i32[w + WATCHED] + i32[w + PREFIXES];
    const buffers = f64[d + D_QUERY] + f64[d + D_QUERY_FREE] + f64[d + D_ARGUMENTS] + f64[d + D_OUTPUT];
    const total =
      RECORD_BYTES + (buffers < MIN_BUFFER_BYTES ? 0 : buffers) + f64[d + D_QUEUED_BYTES] + listed * LISTED_BYTES;
    this.addToHead(HEAD_D_TOTAL, total - f64[d + D_TOTAL]);
    f64[d + D_TOTAL] = total;
    this.setCounted(record, Math.min(Math.max(total - RECORD_BYTES - i32[w + UNCOUNTED], 0), MAX_COUNTED_BYTES));
  }

  private setCounted(record: number, bytes: number): void {
    const at = record * RECORD_WORDS + COUNTED;
    this.addToHead(HEAD_D_COUNTED, bytes - this.i32[at]);
    this.i32[at] = bytes;
  }

  /**
   * Adds to one of this worker's memory totals. Skips the store if nothing changes: all workers read these totals for
   * maxmemory, and any store would invalidate their copy of the cache line.
   */
  private addToHead(field: number, bytes: number): void {
    if (bytes !== 0) this.totals[this.worker * HEAD_DOUBLES_PER_WORKER + field] += bytes;
  }

  /**
   * Returns the client memory that counts towards maxmemory. The records themselves are excluded, because they are
   * reserved at startup.
   */
  dynamicBytes(): number {
    return this.sumOfWorkers(HEAD_D_COUNTED);
  }

  /** Returns the memory of all connections. */
  totalBytes(): number {
    return this.sumOfWorkers(HEAD_D_TOTAL);
  }

  private sumOfWorkers(figure: number): number {
    let sum = 0;
    for (let worker = 0; worker < this.workers; worker++) sum += this.totals[worker * HEAD_DOUBLES_PER_WORKER + figure];
    return sum;
  }

  /**
   * Marks the largest connections without CLIENT NO-EVICT for closing, until the remaining connections use at most
   * `maxBytes`. Returns the marked connections; the caller must wake their workers. Runs under a lock, because
   * concurrent callers would each evict the full excess.
   */
  evictLargest(maxBytes: number): { record: number; id: number }[] {
    return underWordLock(this.pool, POOL.evictionLock, () => {
      const open = this.openRecords().filter((record) => !this.killWanted(record));
      const { i32, f64 } = this;
      const bytesOf = (record: number): number => f64[record * RECORD_DOUBLES + D_TOTAL];
      let excess = open.reduce((sum, record) => sum + bytesOf(record), 0) - maxBytes;
      const victims = [];
      for (const record of open.sort((a, b) => bytesOf(b) - bytesOf(a))) {
        if (excess <= 0) break;
        if (
          (i32[record * RECORD_WORDS + FLAGS] & (CLIENT_FLAG.noEvict | CLIENT_FLAG.replica | CLIENT_FLAG.master)) !==
          0
        )
          continue;
        const id = f64[record * RECORD_DOUBLES + D_ID];
        excess -= bytesOf(record);
        this.kill(record, id);
        victims.push({ record, id });
      }
      return victims;
    });
  }

  private openRecords(): number[] {
    const records = [];
    const used = Atomics.load(this.pool, POOL.used);
    for (let record = 0; record < used; record++)
      if (this.i32[record * RECORD_WORDS + STATE] === STATE_OPEN) records.push(record);
    return records;
  }

  describe(record: number, texts: ClientTexts): void {
    const w = record * RECORD_WORDS;
    beginChange(this.i32, w + SEQUENCE);
    if (texts.name !== undefined) this.writeText(record, 'name', texts.name);
    if (texts.libName !== undefined) this.writeText(record, 'libName', texts.libName);
    if (texts.libVersion !== undefined) this.writeText(record, 'libVersion', texts.libVersion);
    endChange(this.i32, w + SEQUENCE);
  }

  /** Records the connection's user. `number` is User.number (src/engine/acl/user.ts). */
  setUser(record: number, name: string, number: number): void {
    const w = record * RECORD_WORDS;
    beginChange(this.i32, w + SEQUENCE);
    this.writeText(record, 'user', name);
    this.i32[w + USER] = number;
    endChange(this.i32, w + SEQUENCE);
  }

  userNumber(record: number): number {
    return this.i32[record * RECORD_WORDS + USER];
  }

  setResp(record: number, resp: 2 | 3): void {
    this.i32[record * RECORD_WORDS + RESP] = resp;
  }

  setFlag(record: number, flag: number, on: boolean): void {
    const at = record * RECORD_WORDS + FLAGS;
    this.i32[at] = on ? this.i32[at] | flag : this.i32[at] & ~flag;
  }

  hasFlag(record: number, flag: number): boolean {
    return (this.i32[record * RECORD_WORDS + FLAGS] & flag) !== 0;
  }

  subscribed(record: number, channels: number, patterns: number, shardChannels: number): void {
    const at = record * RECORD_WORDS + SUBSCRIPTIONS;
    this.i32[at] = channels;
    this.i32[at + 1] = patterns;
    this.i32[at + 2] = shardChannels;
    this.setFlag(record, CLIENT_FLAG.subscriber, channels + patterns + shardChannels > 0);
    this.updateTotal(record);
  }

  // ---- transactions

  /** The memory whose Int32 words watchIndex() and claimIndex() refer to. */
  get watchWords(): GrowingMemory {
    return this.records;
  }

  watchIndex(record: number): number {
    return record * RECORD_WORDS + WATCH;
  }

  /**
   * Issues a new watch ticket, which invalidates all watches with older tickets. Only the connection's thread may call
   * it.
   */
  newWatchTicket(record: number): number {
    const index = this.watchIndex(record);
    const ticket = ((Atomics.load(this.i32, index) | 1) + 1) | 0;
    Atomics.store(this.i32, index, ticket);
    return ticket;
  }

  /** Returns true if a key that is watched under this ticket has changed. */
  watchTouched(record: number, ticket: number): boolean {
    return Atomics.load(this.i32, this.watchIndex(record)) !== ticket;
  }

  // ---- blocking commands (invariant 4)

  claimIndex(record: number): number {
    return record * RECORD_WORDS + CLAIM;
  }

  /** Issues a new claim ticket for a client that is about to block. Only the connection's thread may call it. */
  newClaimTicket(record: number): number {
    const index = this.claimIndex(record);
    const ticket = ((Atomics.load(this.i32, index) | 1) + 1) | 0;
    Atomics.store(this.i32, index, ticket);
    return ticket;
  }

  /** Returns the current claim ticket, which is odd if the client is not blocked. */
  claimTicket(record: number): number {
    return Atomics.load(this.i32, this.claimIndex(record));
  }

  /** Returns true if the client still waits under this ticket. */
  isClaimable(index: number, ticket: number): boolean {
    return Atomics.load(this.i32, index) === ticket;
  }

  /**
   * Atomically claims a blocked client, which gives the caller the right to end its wait. Returns false if another
   * thread claimed it first.
   */
  claim(index: number, ticket: number): boolean {
    return Atomics.compareExchange(this.i32, index, ticket, ticket | 1) === ticket;
  }

  setWatched(record: number, keys: number): void {
    this.i32[record * RECORD_WORDS + WATCHED] = keys;
    this.updateTotal(record);
  }

  /** Records that the connection has sent MULTI at the monotonic time `nowMs`. */
  beginMulti(record: number, nowMs: number): void {
    this.f64[record * RECORD_DOUBLES + D_MULTI] = nowMs;
    this.setQueued(record, 0, 0);
  }

  /** Records the commands that are queued since MULTI. `commands` is -1 outside of MULTI. */
  setQueued(record: number, commands: number, bytes: number): void {
    this.i32[record * RECORD_WORDS + QUEUED] = commands + 1;
    this.f64[record * RECORD_DOUBLES + D_QUEUED_BYTES] = bytes;
    this.updateTotal(record);
  }

  /**
   * Records the state of client-side caching. `redirect` is the id of the client that receives the invalidations: 0 for
   * the client itself, or -1 if tracking is off.
   */
  setTracking(record: number, redirect: number, prefixes: number): void {
    this.f64[record * RECORD_DOUBLES + D_REDIRECT] = redirect;
    this.i32[record * RECORD_WORDS + PREFIXES] = prefixes;
    this.updateTotal(record);
  }

  /**
   * Requests that the connection's worker close client `id`. It has no effect if the record now belongs to another
   * client. The caller must then wake that worker.
   */
  kill(record: number, id: number): void {
    Atomics.store(this.i32, record * RECORD_WORDS + KILL, killWord(id));
    Atomics.store(this.head, this.workerOf(record) * HEAD_WORDS_PER_WORKER + HEAD_KILL_WANTED, 1);
  }

  /**
   * Returns true, and clears the flag, if any client of this worker has been marked for closing. The worker must then
   * check all its records with killWanted().
   */
  takeKillWanted(): boolean {
    const at = this.worker * HEAD_WORDS_PER_WORKER + HEAD_KILL_WANTED;
    return this.head[at] !== 0 && Atomics.exchange(this.head, at, 0) !== 0;
  }

  killWanted(record: number): boolean {
    const word = this.i32[record * RECORD_WORDS + KILL];
    return word !== 0 && word === killWord(this.f64[record * RECORD_DOUBLES + D_ID]);
  }

  workerOf(record: number): number {
    return Atomics.load(this.i32, record * RECORD_WORDS + WORKER) & ~PINNED;
  }

  /** Returns the number of open connections of all workers. */
  count(): number {
    return Atomics.load(this.pool, POOL.open);
  }

  countOf(worker: number): number {
    return Atomics.load(this.head, worker * HEAD_WORDS_PER_WORKER + HEAD_OPEN);
  }

  /**
   * Returns all open connections, sorted by id, without those that are about to be closed by CLIENT KILL or
   * maxmemory-clients.
   */
  list(): ClientInfo[] {
    const result: ClientInfo[] = [];
    for (const record of this.openRecords()) {
      const info = this.killWanted(record) ? null : this.read(record);
      if (info !== null) result.push(info);
    }
    return result.sort((a, b) => a.id - b.id);
  }

  /** Summarizes the connections that `list` returns, without copying their records. `nowMs` is monotonic. */
  summary(nowMs: number): ClientSummary {
    const summary = {
      connected: 0,
      blocked: 0,
      subscribers: 0,
      monitors: 0,
      watching: 0,
      maxQueryBytes: 0,
      maxOutputBytes: 0,
      oldestMultiMs: 0,
      maxBlockedQueryBytes: 0,
    };
    for (const record of this.openRecords()) {
      if (this.killWanted(record)) continue;
      const flags = this.shownFlags(record);
      if ((flags & CLIENT_FLAG.replica) === 0) summary.connected++;
      if ((flags & CLIENT_FLAG.waiting) !== 0) summary.blocked++;
      if ((flags & CLIENT_FLAG.subscriber) !== 0) summary.subscribers++;
      if ((flags & CLIENT_FLAG.monitor) !== 0) summary.monitors++;
      if (this.i32[record * RECORD_WORDS + WATCHED] > 0) summary.watching++;
      summary.maxQueryBytes = Math.max(summary.maxQueryBytes, this.f64[record * RECORD_DOUBLES + D_QUERY]);
      summary.maxOutputBytes = Math.max(summary.maxOutputBytes, this.f64[record * RECORD_DOUBLES + D_OUTPUT]);
      summary.oldestMultiMs = Math.max(summary.oldestMultiMs, this.multiAgeMs(record, nowMs));
      summary.maxBlockedQueryBytes = Math.max(summary.maxBlockedQueryBytes, this.blockedQueryBytes(record, nowMs));
    }
    return summary;
  }

  /** Returns the size of the input that waits behind a command that has been blocked for MIN_BLOCKED_MS, or 0. */
  private blockedQueryBytes(record: number, nowMs: number): number {
    const d = record * RECORD_DOUBLES;
    const isBlocked = (this.i32[record * RECORD_WORDS + FLAGS] & CLIENT_FLAG.inputBlocked) !== 0;
    return isBlocked && nowMs - this.f64[d + D_LAST] >= MIN_BLOCKED_MS ? this.f64[d + D_QUERY] : 0;
  }

  /** Returns the time since MULTI. Returns 0 outside of MULTI, and while a command, such as EXEC, is parked. */
  private multiAgeMs(record: number, nowMs: number): number {
    const d = record * RECORD_DOUBLES;
    const w = record * RECORD_WORDS;
    // A master sends only complete transactions, so an open one means a slow link and not a faulty client.
    if ((this.i32[w + FLAGS] & CLIENT_FLAG.master) !== 0) return 0;
    const awaitsClient = this.i32[w + QUEUED] > 0 && this.f64[d + D_ARGUMENTS] === 0;
    return awaitsClient ? nowMs - this.f64[d + D_MULTI] : 0;
  }

  /** Returns a consistent copy of a record, or null if the record is free. */
  read(record: number): ClientInfo | null {
    const w = record * RECORD_WORDS;
    for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
      const before = Atomics.load(this.i32, w + SEQUENCE);
      const info = this.i32[w + STATE] === STATE_OPEN ? this.readFields(record) : null;
      if (isUnchanged(this.i32, w + SEQUENCE, before)) return info;
      spinPause();
    }
    // The writing worker died in the middle of an update, so the process is about to exit.
    return null;
  }

  private readFields(record: number): ClientInfo {
    const w = record * RECORD_WORDS;
    const d = record * RECORD_DOUBLES;
    const i32 = this.i32;
    const f64 = this.f64;
    return {
      record,
      id: f64[d + D_ID],
      addr: this.readText(record, 'addr'),
      laddr: this.readText(record, 'laddr'),
      name: this.readText(record, 'name'),
      libName: this.readText(record, 'libName'),
      libVersion: this.readText(record, 'libVersion'),
      user: this.readText(record, 'user'),
      userNumber: i32[w + USER],
      fd: i32[w + FD],
      createdMs: f64[d + D_CREATED],
      lastMs: f64[d + D_LAST],
      flags: this.shownFlags(record),
      db: i32[w + DB],
      resp: i32[w + RESP],
      commandId: i32[w + COMMAND],
      channels: i32[w + SUBSCRIPTIONS],
      patterns: i32[w + SUBSCRIPTIONS + 1],
      shardChannels: i32[w + SUBSCRIPTIONS + 2],
      redirect: f64[d + D_REDIRECT],
      queued: i32[w + QUEUED] - 1,
      queuedBytes: f64[d + D_QUEUED_BYTES],
      watched: i32[w + WATCHED],
      watchBroken: (i32[w + WATCH] & 1) !== 0,
      queryBytes: f64[d + D_QUERY],
      queryFreeBytes: f64[d + D_QUERY_FREE],
      argumentBytes: f64[d + D_ARGUMENTS],
      outputBytes: f64[d + D_OUTPUT],
      totalBytes: f64[d + D_TOTAL],
      readBytes: f64[d + D_READ],
      sentBytes: f64[d + D_SENT],
      commands: f64[d + D_COMMANDS],
    };
  }

  /**
   * Returns a record's flags as reported to users. A blocked client that another worker has already served is not
   * reported as waiting, even if its own worker has not processed that yet.
   */
  private shownFlags(record: number): number {
    const flags = this.i32[record * RECORD_WORDS + FLAGS];
    const isUnserved = (flags & CLIENT_FLAG.blocked) !== 0 && (this.claimTicket(record) & 1) === 0;
    return (flags & ~CLIENT_FLAG.blocked) | (isUnserved ? CLIENT_FLAG.waiting : 0);
  }

  private writeText(record: number, name: TextName, text: string): void {
    const field = TEXTS[name];
    const written = this.records.bytes.write(text, record * RECORD_BYTES + field.at, field.maxBytes, 'latin1');
    this.i32[record * RECORD_WORDS + LENGTHS + field.index] = written;
  }

  private readText(record: number, name: TextName): string {
    const field = TEXTS[name];
    const at = record * RECORD_BYTES + field.at;
    // Clamp the length so that a concurrent write cannot cause a read outside the field. A wrong result is harmless,
    // because the caller then retries.
    const length = Math.min(Math.max(this.i32[record * RECORD_WORDS + LENGTHS + field.index], 0), field.maxBytes);
    return this.records.bytes.toString('latin1', at, at + length);
  }
}
