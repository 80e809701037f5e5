/**
 * The table of connected replicas, in shared memory. INFO, ROLE and WAIT read it, and the worker that serves a replica
 * writes that replica's entry.
 *
 * Invariant 1: an entry belongs to one worker from `claim` to `release`. The only exception is the initial cursor of a
 *              full synchronization, which the acceptor sets.
 * Invariant 2: entries are claimed and released, and cursors are moved, only under the stream's lock (stream-log.ts).
 */

import { bufferOf } from '../../../native-free-shm/shared-bytes.ts';
import { MAX_REPLICAS, REPLICA_WORDS, type ReplicationMemory, StreamWords } from './replication-memory.ts';

/** The states, in the order in which a replica passes through them. */
export const REPLICA_STATE = { free: 0, waiting: 1, loading: 2, online: 3 } as const;
/** The base of a replica whose snapshot has omitted data. */
export const NO_BASE = -1;
/** The longest address that a replica may announce. */
export const MAX_ADDRESS_BYTES = 255;

/** The states as INFO names them. */
const STATE_NAMES = ['', 'wait_bgsave', 'send_bulk', 'online'];

const STATE = 0;
const PORT = 1;
const ADDRESS_LENGTH = 2;
const STOPPED = 3;
const FOREIGN = 14;
const ARCHIVER = 15;
const ADDRESS = 18;
// Float64
const CLIENT = 2;
const CURSOR = 3;
const ACKED = 4;
const ACKED_MS = 5;
const SYNCED = 6;
const BASE = 8;

/**
 * Identifies a replica by its table index and client id. The index alone is not enough for other threads, because the
 * entry may since have been reused for another replica.
 */
export interface ReplicaRef {
  readonly index: number;
  /** The client id of the replica's connection. */
  readonly client: number;
}

export interface ReplicaKind {
  /** True if the replica is not a Skein server. */
  readonly isForeign: boolean;
  /** True if it only stores the stream, and can never replace its master. */
  readonly isArchiver: boolean;
}

export interface ReplicaStats extends ReplicaRef {
  isForeign: boolean;
  isArchiver: boolean;
  /** The address on which the replica listens. */
  ip: string;
  port: number;
  state: string;
  isOnline: boolean;
  /** True if the replica cannot apply the stream, and only repeats its last good offset in its ACKs. */
  hasStopped: boolean;
  /** True if the replica has not been sent all data, because the dialect cannot express it, or may lack a module. */
  lacksWrites: boolean;
  /** The last offset that the replica acknowledged (-1 if none yet), and the time of its last ACK in monotonic ms. */
  acked: number;
  ackedMs: number;
}

/** One thread's view of the table of replicas. Every `index` parameter is an index into this table. */
export class ReplicaTable {
  private readonly words: StreamWords;
  private readonly bytes: Buffer;

  constructor(memory: ReplicationMemory) {
    this.words = new StreamWords(memory);
    this.bytes = bufferOf(memory.control);
  }

  private wordAt(index: number): number {
    return this.words.replicas + index * REPLICA_WORDS;
  }

  private doubleAt(index: number): number {
    return this.wordAt(index) / 2;
  }

  private stateOf(index: number): number {
    return Atomics.load(this.words.i32, this.wordAt(index) + STATE);
  }

  setState(index: number, state: number): void {
    Atomics.store(this.words.i32, this.wordAt(index) + STATE, state);
  }

  /** Adds a replica that waits for a snapshot. Returns its index, or -1 if the table is full. */
  claim(client: number, ip: string, port: number, nowMs: number, { isForeign, isArchiver }: ReplicaKind): number {
    const { i32, f64 } = this.words;
    let index = 0;
    while (this.stateOf(index) !== REPLICA_STATE.free) if (++index === MAX_REPLICAS) return -1;
    const at = this.wordAt(index);
    const first = this.doubleAt(index);
    i32[at + PORT] = port;
    i32[at + STOPPED] = 0;
    i32[at + FOREIGN] = Number(isForeign);
    i32[at + ARCHIVER] = Number(isArchiver);
    i32[at + ADDRESS_LENGTH] = this.bytes.write(ip, (at + ADDRESS) * 4, MAX_ADDRESS_BYTES, 'latin1');
    f64[first + CLIENT] = client;
    f64[first + CURSOR] = Number.POSITIVE_INFINITY;
    f64[first + ACKED] = f64[first + SYNCED] = -1;
    f64[first + ACKED_MS] = nowMs;
    // Until its snapshot is written, a replica is neither known to have all data nor to lack some.
    f64[first + BASE] = Number.NaN;
    this.setState(index, REPLICA_STATE.waiting);
    return index;
  }

  release(index: number): void {
    this.setCursor(index, Number.POSITIVE_INFINITY);
    this.setState(index, REPLICA_STATE.free);
  }

  /** Returns true if the replica is not a Skein server. */
  isForeign(index: number): boolean {
    return this.words.i32[this.wordAt(index) + FOREIGN] === 1;
  }

  /** Sets the *base* of a foreign replica: the position up to which it has been sent all data, or NO_BASE. */
  setBase(index: number, base: number): void {
    const { f64, lowestBase } = this.words;
    f64[this.doubleAt(index) + BASE] = base;
    f64[lowestBase] = Math.min(f64[lowestBase], base);
  }

  /** Returns a position within the last operation that other servers may not have applied completely, or 0. */
  private lastGap(): number {
    const { i32, f64, omitted, moduleWrite, assumesModules } = this.words;
    return Atomics.load(i32, assumesModules) === 1 ? f64[omitted] : Math.max(f64[omitted], f64[moduleWrite]);
  }

  private lacksWrites(index: number): boolean {
    return this.isForeign(index) && this.words.f64[this.doubleAt(index) + BASE] < this.lastGap();
  }

  private hasAllWrites(index: number): boolean {
    return !this.isForeign(index) || this.words.f64[this.doubleAt(index) + BASE] >= this.lastGap();
  }

  private isArchiver(index: number): boolean {
    return this.words.i32[this.wordAt(index) + ARCHIVER] === 1;
  }

  get hasForeign(): boolean {
    return this.all().some(({ index }) => this.isForeign(index));
  }

  isConnected({ index, client }: ReplicaRef): boolean {
    return this.stateOf(index) !== REPLICA_STATE.free && this.words.f64[this.doubleAt(index) + CLIENT] === client;
  }

  /**
   * Returns the offset of the next byte to send to the replica, or Infinity if it has no position yet. The stream is
   * retained from that offset on.
   */
  cursor(index: number): number {
    return this.words.f64[this.doubleAt(index) + CURSOR];
  }

  setCursor(index: number, position: number): void {
    const { i32, f64, slowest, slowestCandidate } = this.words;
    f64[this.doubleAt(index) + CURSOR] = position;
    let min = Number.POSITIVE_INFINITY;
    let candidateMin = min;
    for (let other = 0; other < MAX_REPLICAS; other++) {
      if (i32[this.wordAt(other) + STATE] === REPLICA_STATE.free) continue;
      min = Math.min(min, this.cursor(other));
      if (!this.isArchiver(other)) candidateMin = Math.min(candidateMin, this.cursor(other));
    }
    f64[slowest] = min;
    f64[slowestCandidate] = candidateMin;
  }

  /**
   * Records a REPLCONF ACK. `synced` is the offset up to which the replica's AOF is synced, or -1 if the replica did
   * not report it. Returns the lowest newly acknowledged offset, or Infinity if the ACK advanced nothing.
   */
  acknowledge(index: number, offset: number, synced: number, nowMs: number): number {
    const first = this.doubleAt(index);
    this.words.f64[first + ACKED_MS] = nowMs;
    return Math.min(this.raise(first + ACKED, offset), this.raise(first + SYNCED, synced));
  }

  /** Records whether the replica has stopped at a write that it cannot apply. Returns true if the value changed. */
  setStopped(index: number, hasStopped: boolean): boolean {
    const value = Number(hasStopped);
    return Atomics.exchange(this.words.i32, this.wordAt(index) + STOPPED, value) !== value;
  }

  private raise(word: number, offset: number): number {
    const before = this.words.f64[word];
    if (offset <= before) return Number.POSITIVE_INFINITY;
    this.words.f64[word] = offset;
    return before + 1;
  }

  all(): ReplicaStats[] {
    const { i32, f64 } = this.words;
    const found: ReplicaStats[] = [];
    for (let index = 0; index < MAX_REPLICAS; index++) {
      const state = this.stateOf(index);
      if (state === REPLICA_STATE.free) continue;
      const at = this.wordAt(index);
      const first = this.doubleAt(index);
      const ipAt = (at + ADDRESS) * 4;
      found.push({
        index,
        client: f64[first + CLIENT],
        isForeign: i32[at + FOREIGN] === 1,
        isArchiver: this.isArchiver(index),
        ip: this.bytes.toString('latin1', ipAt, ipAt + i32[at + ADDRESS_LENGTH]),
        port: i32[at + PORT],
        state: STATE_NAMES[state],
        isOnline: state === REPLICA_STATE.online,
        hasStopped: Atomics.load(i32, at + STOPPED) === 1,
        lacksWrites: this.lacksWrites(index),
        acked: f64[first + ACKED],
        ackedMs: f64[first + ACKED_MS],
      });
    }
    return found;
  }

  /**
   * Returns the *candidates*: the replicas that could replace this server, which archivers cannot. Only candidates
   * count for WAIT, min-replicas-to-write, repl-lag-limit and failovers.
   */
  candidates(): ReplicaStats[] {
    return this.all().filter(({ isArchiver }) => !isArchiver);
  }

  /** Counts the online candidates that have acknowledged `offset`. */
  countAcked(offset: number): number {
    let count = 0;
    for (let index = 0; index < MAX_REPLICAS; index++) count += Number(this.hasReached(index, ACKED, offset));
    return count;
  }

  /**
   * Counts the online candidates that have all writes before `offset`, for WAIT. With `isSynced`, counts those that
   * have synced them to their AOF. A foreign replica also acknowledges the wrapped records that it has ignored, so it
   * does not count once it lacks a write.
   */
  countCopies(offset: number, isSynced = false): number {
    const word = isSynced ? SYNCED : ACKED;
    let count = 0;
    for (let index = 0; index < MAX_REPLICAS; index++)
      count += Number(this.hasReached(index, word, offset) && this.hasAllWrites(index));
    return count;
  }

  private hasReached(index: number, word: number, offset: number): boolean {
    const isOnline = this.stateOf(index) === REPLICA_STATE.online;
    return isOnline && this.words.f64[this.doubleAt(index) + word] >= offset && !this.isArchiver(index);
  }

  /**
   * Counts the candidates that are online, are applying the stream, and have sent an ACK within `maxLagSeconds`. As in
   * Redis, the lag is rounded down to whole seconds.
   */
  countGood(maxLagSeconds: number, nowMs: number): number {
    return this.candidates().filter(
      (one) => one.isOnline && !one.hasStopped && Math.floor((nowMs - one.ackedMs) / 1000) <= maxLagSeconds,
    ).length;
  }
}
