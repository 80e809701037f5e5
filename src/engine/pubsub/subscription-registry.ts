/**
 * The subscriptions of all workers, in shared memory: for each channel, pattern and shard channel, the number of
 * subscribed connections per worker. PUBLISH computes its reply from these counts. Each worker stores its own
 * connections (local-subscribers.ts).
 *
 * Writers also use the registry to check whether any client wants a keyspace event, or the change of a key with a
 * tracked prefix.
 *
 *   control   Int32: lock | roots of the tables, 0 before their first name | their counts of names | keyspace channels | keyevent channels | prefixes of each length
 *   arena     entries: hash, bytes of the name, topic, 1: overrun, position of the last record + 1 (two words), one
 *             count per worker, name
 *
 * Invariant 1: the tables and the arena are accessed only under the lock. The lock is acquired after all latches and
 *              before the log's lock.
 * Invariant 2: a message is appended to the log in the same critical section that counts its receivers, and a
 *              subscription reads its start position (the log's head) in the critical section that adds it. Exactly the
 *              counted connections therefore receive the message, unless they unsubscribe first.
 * Invariant 3: each entry stores the position of the last record appended for it, so a worker that has lost records can
 *              determine which subscriptions were affected.
 * Invariant 4: no records are appended for an *overrun* name until it gets a new subscriber. EVENT.overrun closes the
 *              existing subscribers.
 */

import { tableCapacity } from '../../../native-free-shm/available-memory.ts';
import { Arena, type ArenaMemory, createArenaMemory } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import { lockWord, underWordLock, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';
import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../native-free-shm/tables/hash-table.ts';
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';
import { EVENT, type EventLog, RECORD_HEADER_BYTES } from './event-log.ts';

/** Kinds of subscriptions. */
export const TOPIC = { channel: 0, pattern: 1, shardChannel: 2 } as const;
/** The topic for CLIENT TRACKING BCAST prefixes. Only the first MAX_PREFIX_BYTES bytes of a prefix are registered. */
export const PREFIX_TOPIC = 3;
export const MAX_PREFIX_BYTES = 255;
/**
 * The table for patterns that may match keyspace event channels. They are kept separately so that writes need not test
 * the other patterns.
 */
const EVENT_PATTERNS = 4;
const TABLES = 5;
const EVENT_CHANNEL_START = '__key';
/** Bits for the two channels of a keyspace event (letters K and E). They do not overlap with EVENT_CLASS. */
export const CHANNELS = { keyspace: 1, keyevent: 2 } as const;
export const BOTH_CHANNELS = CHANNELS.keyspace | CHANNELS.keyevent;
/** Scratch buffer for the database number, which is field `b` of an EVENT.invalidate record. */
const DATABASE = Buffer.alloc(4);

const LOCK = 0;
const ROOTS = 1;
const COUNTS = ROOTS + TABLES;
const KEYSPACE_CHANNELS = COUNTS + TABLES;
const KEYEVENT_CHANNELS = KEYSPACE_CHANNELS + 1;
const PREFIX_LENGTHS = 16;
const CONTROL_WORDS = PREFIX_LENGTHS + MAX_PREFIX_BYTES + 1;

const ENTRY_TOPIC = 2;
const IS_OVERRUN = 3;
const LAST_HIGH = 4;
const LAST_LOW = 5;
const LOW_RANGE = 2 ** 30;
const COUNT_WORDS_AT = 6;
/** The maximum length of a channel name or pattern, which is the same as for keys. */
export const MAX_NAME_BYTES = (1 << 24) - 2;
/** The default address space for names. */
export const REGISTRY_BYTES = 2 ** 30;

export interface RegistryMemory {
  control: SharedArrayBuffer;
  arena: ArenaMemory;
}

/**
 * Allocates the shared memory of an empty registry. One thread calls this and shares the result with all other threads.
 */
export function createRegistry(arenaBytes = REGISTRY_BYTES): RegistryMemory {
  return { control: new SharedArrayBuffer(CONTROL_WORDS * 4), arena: createArenaMemory(tableCapacity(arenaBytes)) };
}

function keyBytesAt(workers: number): number {
  return (COUNT_WORDS_AT + workers) * 4;
}

/** Returns false only if the pattern cannot match a channel of keyspace events. */
function mayMatchEvents(pattern: Buffer): boolean {
  const [literal] = pattern.toString('latin1', 0, EVENT_CHANNEL_START.length).split(/[*?[\\]/);
  return EVENT_CHANNEL_START.startsWith(literal);
}

function startsWith(name: Buffer, prefix: string): boolean {
  return name.toString('latin1', 0, prefix.length) === prefix;
}

function tableOf(topic: number, name: Buffer): number {
  return topic === TOPIC.pattern && mayMatchEvents(name) ? EVENT_PATTERNS : topic;
}

/**
 * A worker's view of the shared subscription counts. Its publish methods append a record to the event log only if the
 * record has a subscriber.
 */
export class SubscriptionRegistry {
  private readonly words: Int32Array;
  private readonly arena: Arena;
  private readonly table: HashTable;
  private readonly hasher: HalfSipHash;
  private readonly worker: number;
  private readonly workers: number;
  private readonly nameAt: number;
  /** The registry entries that match the record being published. Only the first `matchCount` elements are valid. */
  private readonly matches: Handle[] = [];
  private matchCount = 0;
  /** Maps an entry to the bytes of the log that it has used since this thread's burst began. */
  private readonly burstBytes = new Map<Handle, number>();

  constructor(memory: RegistryMemory, worker: number, workers: number, hashKey: [number, number]) {
    this.words = new Int32Array(memory.control);
    this.arena = new Arena(memory.arena);
    this.nameAt = keyBytesAt(workers);
    this.table = new HashTable(this.arena, this.nameAt, this.nameAt);
    this.hasher = new HalfSipHash(hashKey[0], hashKey[1]);
    this.worker = worker;
    this.workers = workers;
  }

  /** Returns the number of names of this topic that have subscribers. Takes no lock. */
  names(topic: number): number {
    return this.words[COUNTS + topic] + (topic === TOPIC.pattern ? this.words[COUNTS + EVENT_PATTERNS] : 0);
  }

  /** True if any channel or pattern has subscribers. Takes no lock. */
  get anyChannel(): boolean {
    return this.names(TOPIC.channel) !== 0 || this.names(TOPIC.pattern) !== 0;
  }

  /**
   * Registers a subscription for a connection of this worker. Returns the current head of the log, which is where the
   * subscription starts, or -1 if there is not enough memory.
   */
  add(topic: number, name: Buffer, log: EventLog): number {
    lockWord(this.words, LOCK);
    const added = this.adjust(topic, name, 1);
    const head = added ? log.head() : -1;
    unlockWord(this.words, LOCK);
    return head;
  }

  /** Removes a subscription of a connection of this worker. */
  remove(topic: number, name: Buffer): void {
    lockWord(this.words, LOCK);
    this.adjust(topic, name, -1);
    unlockWord(this.words, LOCK);
  }

  private adjust(topic: number, name: Buffer, by: number): boolean {
    const { table, arena, words } = this;
    const rootAt = ROOTS + tableOf(topic, name);
    const hash = this.hasher.hash(name, 0, name.length);
    let entry = this.find(tableOf(topic, name), name, 0, name.length);
    if (entry === 0) {
      if (!arena.reserve(table.growthBytes(words[rootAt] as Handle, 1) + this.nameAt + name.length + 64)) return false;
      words[rootAt] ||= table.create();
      entry = this.create(words[rootAt] as Handle, hash, name);
      this.arena.setWord(entry, ENTRY_TOPIC, topic);
      this.countName(topic, name, 1);
    }
    if (by > 0) this.arena.setWord(entry, IS_OVERRUN, 0);
    const counts = this.countsOf(entry);
    arena.i32[segmentOf(entry)][counts + this.worker] += by;
    if (by > 0 || this.receivers(entry) > 0) return true;
    table.remove(words[rootAt] as Handle, hash, entry);
    arena.release(entry);
    this.countName(topic, name, -1);
    return true;
  }

  private countName(topic: number, name: Buffer, by: number): void {
    const { words } = this;
    Atomics.add(words, COUNTS + tableOf(topic, name), by);
    if (topic === PREFIX_TOPIC) words[PREFIX_LENGTHS + name.length] += by;
    if (topic === TOPIC.channel && startsWith(name, '__keyspace@')) Atomics.add(words, KEYSPACE_CHANNELS, by);
    if (topic === TOPIC.channel && startsWith(name, '__keyevent@')) Atomics.add(words, KEYEVENT_CHANNELS, by);
  }

  private create(root: Handle, hash: number, name: Buffer): Handle {
    const { arena } = this;
    const entry = arena.allocateZeroed(this.nameAt + name.length);
    const at = wordIndex(entry);
    const i32 = arena.i32[segmentOf(entry)];
    i32[at] = hash;
    i32[at + 1] = name.length;
    name.copy(arena.buf[segmentOf(entry)], (at << 2) + this.nameAt);
    this.table.insert(root, hash, entry);
    return entry;
  }

  /** Returns the Int32 index of the first count of an entry. */
  private countsOf(entry: Handle): number {
    return wordIndex(entry) + COUNT_WORDS_AT;
  }

  private receivers(entry: Handle): number {
    const i32 = this.arena.i32[segmentOf(entry)];
    const at = this.countsOf(entry);
    let sum = 0;
    for (let worker = 0; worker < this.workers; worker++) sum += i32[at + worker];
    return sum;
  }

  /**
   * Returns the position of the last record that was appended for the subscribers of a name, or -1 if there was none.
   */
  lastRecord(topic: number, name: Buffer): number {
    lockWord(this.words, LOCK);
    const entry = this.find(tableOf(topic, name), name, 0, name.length);
    const position =
      entry === 0 ? -1 : this.arena.word(entry, LAST_HIGH) * LOW_RANGE + this.arena.word(entry, LAST_LOW) - 1;
    unlockWord(this.words, LOCK);
    return position;
  }

  /** Returns the number of connections of all workers that have subscribed to this channel or shard channel. */
  count(topic: number, buf: Buffer, start: number, end: number): number {
    lockWord(this.words, LOCK);
    const entry = this.find(topic, buf, start, end);
    const receivers = entry === 0 ? 0 : this.receivers(entry);
    unlockWord(this.words, LOCK);
    return receivers;
  }

  // ---- appending records that somebody wants

  /**
   * Publishes a message on a channel or shard channel, and returns the number of receivers. Nothing is appended if
   * there are no receivers or `log` is null. Name and message together must not exceed `log.maxBytes`. `shard`
   * identifies the journal that must be durable before delivery (see EventLog).
   */
  publish(
    isShard: boolean,
    log: EventLog | null,
    buf: Buffer,
    nameStart: number,
    nameEnd: number,
    start: number,
    end: number,
    shard = -1,
  ): number {
    if (isShard ? this.names(TOPIC.shardChannel) === 0 : !this.anyChannel) return 0;
    this.lockForMatches();
    this.matchName(isShard ? TOPIC.shardChannel : TOPIC.channel, buf, nameStart, nameEnd);
    if (!isShard) {
      this.matchPatterns(TOPIC.pattern, buf, nameStart, nameEnd);
      this.matchPatterns(EVENT_PATTERNS, buf, nameStart, nameEnd);
    }
    let receivers = 0;
    for (let i = 0; i < this.matchCount; i++) receivers += this.receivers(this.matches[i]);
    if (log !== null && this.admit(log, nameEnd - nameStart + end - start)) {
      const kind = isShard ? EVENT.shardMessage : EVENT.message;
      this.markRecord(log.append(kind, shard, 0, 0, buf, nameStart, nameEnd, buf, start, end));
    }
    unlockWord(this.words, LOCK);
    return receivers;
  }

  /** The bits of CHANNELS for the kinds of channel that a subscription may cover. Takes no lock. */
  get eventChannels(): number {
    const { words } = this;
    if (words[COUNTS + EVENT_PATTERNS] !== 0) return BOTH_CHANNELS;
    const keyspace = words[KEYSPACE_CHANNELS] === 0 ? 0 : CHANNELS.keyspace;
    return keyspace | (words[KEYEVENT_CHANNELS] === 0 ? 0 : CHANNELS.keyevent);
  }

  /**
   * Appends an EVENT.keyEvent for key[start, end) if its keyspace or keyevent channel has a subscriber. `channels`
   * contains the two channel names, split at `middle` and ending at `channelsEnd`. An empty name means that the channel
   * is disabled or has no subscriber.
   */
  publishKeyEvent(
    log: EventLog,
    channels: Buffer,
    middle: number,
    channelsEnd: number,
    shard: number,
    db: number,
    extra: number,
    key: Buffer,
    start: number,
    end: number,
  ): void {
    this.lockForMatches();
    this.matchEventChannel(channels, 0, middle);
    this.matchEventChannel(channels, middle, channelsEnd);
    if (this.admit(log, end - start)) this.markRecord(log.append(EVENT.keyEvent, shard, db, extra, key, start, end));
    unlockWord(this.words, LOCK);
  }

  /** Appends an EVENT.invalidate for key[start, end) if a client tracks a prefix of it. Returns true if it did. */
  publishChange(
    log: EventLog,
    shard: number,
    db: number,
    hash: number,
    by: number,
    key: Buffer,
    start: number,
    end: number,
  ): boolean {
    this.lockForMatches();
    const maxLength = Math.min(end - start, MAX_PREFIX_BYTES);
    for (let length = 0; length <= maxLength; length++)
      if (this.words[PREFIX_LENGTHS + length] !== 0) this.matchName(PREFIX_TOPIC, key, start, start + length);
    const dbBytes = db === 0 ? 0 : DATABASE.writeInt32LE(db);
    const isWanted = this.admit(log, end - start + dbBytes);
    if (isWanted) this.markRecord(log.append(EVENT.invalidate, shard, hash, by, key, start, end, DATABASE, 0, dbBytes));
    unlockWord(this.words, LOCK);
    return isWanted;
  }

  private lockForMatches(): void {
    lockWord(this.words, LOCK);
    this.matchCount = 0;
  }

  private matchEventChannel(buf: Buffer, start: number, end: number): void {
    if (start === end) return;
    if (this.names(TOPIC.channel) !== 0) this.matchName(TOPIC.channel, buf, start, end);
    this.matchPatterns(EVENT_PATTERNS, buf, start, end);
  }

  private matchName(topic: number, buf: Buffer, start: number, end: number): void {
    const entry = this.find(topic, buf, start, end);
    if (entry !== 0) this.matches[this.matchCount++] = entry;
  }

  private matchPatterns(table: number, buf: Buffer, start: number, end: number): void {
    if (this.words[COUNTS + table] === 0) return;
    this.forEach(table, (entry) => {
      const at = this.nameStart(entry);
      const bytes = this.arena.buf[segmentOf(entry)];
      if (globMatch(bytes, at, at + this.nameBytes(entry), buf, start, end, false))
        this.matches[this.matchCount++] = entry;
    });
  }

  /**
   * Returns true if any matched entry should receive a record with `bytes` of payload. During a burst, it first marks
   * the names that use too much of the log as overrun.
   */
  private admit(log: EventLog, bytes: number): boolean {
    const { burstBytes } = this;
    const { isInBurst } = log;
    if (!isInBurst && burstBytes.size > 0) burstBytes.clear();
    let isWanted = false;
    for (let i = 0; i < this.matchCount; i++) {
      const entry = this.matches[i];
      if (this.arena.word(entry, IS_OVERRUN) !== 0) continue;
      const used = isInBurst ? (burstBytes.get(entry) ?? 0) + RECORD_HEADER_BYTES + bytes : 0;
      if (isInBurst) burstBytes.set(entry, used);
      if (isInBurst && used > log.burstCapacity / 2) this.overrun(log, entry);
      else isWanted = true;
    }
    return isWanted;
  }

  private overrun(log: EventLog, entry: Handle): void {
    const at = this.nameStart(entry);
    const name = this.arena.buf[segmentOf(entry)];
    const topic = this.arena.word(entry, ENTRY_TOPIC);
    this.arena.setWord(entry, IS_OVERRUN, 1);
    this.setLastRecord(entry, log.append(EVENT.overrun, -1, topic, 0, name, at, at + this.nameBytes(entry)));
  }

  private markRecord(position: number): void {
    for (let i = 0; i < this.matchCount; i++) this.setLastRecord(this.matches[i], position);
  }

  // ---- entries

  private setLastRecord(entry: Handle, position: number): void {
    const high = Math.floor((position + 1) / LOW_RANGE);
    this.arena.setWord(entry, LAST_HIGH, high);
    this.arena.setWord(entry, LAST_LOW, position + 1 - high * LOW_RANGE);
  }

  private find(table: number, buf: Buffer, start: number, end: number): Handle {
    const root = this.words[ROOTS + table] as Handle;
    this.arena.pool.follow();
    return root === 0 ? 0 : this.table.find(root, this.hasher.hash(buf, start, end), buf, start, end);
  }

  private nameStart(entry: Handle): number {
    return byteIndex(entry) + this.nameAt;
  }

  private nameBytes(entry: Handle): number {
    return this.arena.i32[segmentOf(entry)][wordIndex(entry) + 1] & 0xffffff;
  }

  private forEach(topic: number, visit: (entry: Handle) => void): void {
    if (this.words[ROOTS + topic] === 0) return;
    let cursor = 0;
    do cursor = this.table.scan(this.words[ROOTS + topic] as Handle, cursor, visit);
    while (cursor !== 0);
  }

  /**
   * Calls `visit` for each name of a topic that has subscribers. `visit` runs under the lock, and the bytes are valid
   * only during the call.
   */
  forEachName(topic: number, visit: (bytes: Buffer, start: number, end: number) => void): void {
    const visitEntry = (entry: Handle): void => {
      const at = this.nameStart(entry);
      visit(this.arena.buf[segmentOf(entry)], at, at + this.nameBytes(entry));
    };
    underWordLock(this.words, LOCK, () => {
      this.forEach(topic, visitEntry);
      if (topic === TOPIC.pattern) this.forEach(EVENT_PATTERNS, visitEntry);
    });
  }
}
