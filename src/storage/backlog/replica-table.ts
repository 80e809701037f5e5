/**
 * The replicas that are connected, for all threads: INFO, ROLE and WAIT read the table, the worker of each replica writes its place.
 *
 * Invariant 1: a place belongs to one worker from `claim` to `release`. Only the first cursor of a full synchronization is set by the acceptor.
 * Invariant 2: places are claimed and released, and cursors move, under the lock of the stream (stream-log.ts).
 */

import { bufferOf } from '../../../native-free-shm/shared-bytes.ts';
import { MAX_REPLICAS, REPLICA_WORDS, type ReplicationMemory, StreamWords } from './replication-memory.ts';

/** In the order in which a replica passes through them. */
export const REPLICA_STATE = { free: 0, waiting: 1, loading: 2, online: 3 } as const;
/** Longest address that a replica may announce. */
export const MAX_ADDRESS_BYTES = 255;

/** As INFO names them. */
const STATE_NAMES = ['', 'wait_bgsave', 'send_bulk', 'online'];

const STATE = 0;
const PORT = 1;
const ADDRESS_LENGTH = 2;
const STOPPED = 3;
const ADDRESS = 16;
// Float64
const CLIENT = 2;
const CURSOR = 3;
const ACKED = 4;
const ACKED_MS = 5;
const SYNCED = 6;

/** A place and its owner. The place alone is not enough for other threads: it may belong to another replica by now. */
export interface ReplicaPlace {
  readonly place: number;
  /** Id of its connection. */
  readonly client: number;
}

export interface ReplicaStats extends ReplicaPlace {
  /** Where it listens. */
  ip: string;
  port: number;
  state: string;
  isOnline: boolean;
  /** It cannot apply the stream, and only repeats its last good offset. */
  hasStopped: boolean;
  /** Offset that it has acknowledged last (-1: none yet), and when (monotonic ms). */
  acked: number;
  ackedMs: number;
}

export class ReplicaTable {
  private readonly words: StreamWords;
  private readonly bytes: Buffer;

  constructor(memory: ReplicationMemory) {
    this.words = new StreamWords(memory);
    this.bytes = bufferOf(memory.control);
  }

  private wordAt(place: number): number {
    return this.words.replicas + place * REPLICA_WORDS;
  }

  private doubleAt(place: number): number {
    return this.wordAt(place) / 2;
  }

  private stateOf(place: number): number {
    return Atomics.load(this.words.i32, this.wordAt(place) + STATE);
  }

  setState(place: number, state: number): void {
    Atomics.store(this.words.i32, this.wordAt(place) + STATE, state);
  }

  /** Returns the place of a new replica, which waits for a snapshot; -1: the table is full. */
  claim(client: number, ip: string, port: number, nowMs: number): number {
    const { i32, f64 } = this.words;
    let place = 0;
    while (this.stateOf(place) !== REPLICA_STATE.free) if (++place === MAX_REPLICAS) return -1;
    const at = this.wordAt(place);
    const first = this.doubleAt(place);
    i32[at + PORT] = port;
    i32[at + STOPPED] = 0;
    i32[at + ADDRESS_LENGTH] = this.bytes.write(ip, (at + ADDRESS) * 4, MAX_ADDRESS_BYTES, 'latin1');
    f64[first + CLIENT] = client;
    f64[first + CURSOR] = Number.POSITIVE_INFINITY;
    f64[first + ACKED] = f64[first + SYNCED] = -1;
    f64[first + ACKED_MS] = nowMs;
    this.setState(place, REPLICA_STATE.waiting);
    return place;
  }

  release(place: number): void {
    this.setCursor(place, Number.POSITIVE_INFINITY);
    this.setState(place, REPLICA_STATE.free);
  }

  isConnected({ place, client }: ReplicaPlace): boolean {
    return this.stateOf(place) !== REPLICA_STATE.free && this.words.f64[this.doubleAt(place) + CLIENT] === client;
  }

  /** Position of the next byte that the replica gets. Everything from there on is kept. Infinity: it has none yet. */
  cursor(place: number): number {
    return this.words.f64[this.doubleAt(place) + CURSOR];
  }

  setCursor(place: number, position: number): void {
    const { i32, f64, slowest } = this.words;
    f64[this.doubleAt(place) + CURSOR] = position;
    let min = Number.POSITIVE_INFINITY;
    for (let other = 0; other < MAX_REPLICAS; other++)
      if (i32[this.wordAt(other) + STATE] !== REPLICA_STATE.free) min = Math.min(min, this.cursor(other));
    f64[slowest] = min;
  }

  /**
   * `synced`: offset up to which its append-only file is synced; -1: it did not tell. Returns the least offset that this acknowledgement
   * confirms for the first time; Infinity: none.
   */
  acknowledge(place: number, offset: number, synced: number, nowMs: number): number {
    const first = this.doubleAt(place);
    this.words.f64[first + ACKED_MS] = nowMs;
    return Math.min(this.raise(first + ACKED, offset), this.raise(first + SYNCED, synced));
  }

  /** Notes whether the replica has stopped at a write that it cannot apply. Returns true if that is a change. */
  setStopped(place: number, hasStopped: boolean): boolean {
    const value = Number(hasStopped);
    return Atomics.exchange(this.words.i32, this.wordAt(place) + STOPPED, value) !== value;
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
    for (let place = 0; place < MAX_REPLICAS; place++) {
      const state = this.stateOf(place);
      if (state === REPLICA_STATE.free) continue;
      const at = this.wordAt(place);
      const first = this.doubleAt(place);
      const ipAt = (at + ADDRESS) * 4;
      found.push({
        place,
        client: f64[first + CLIENT],
        ip: this.bytes.toString('latin1', ipAt, ipAt + i32[at + ADDRESS_LENGTH]),
        port: i32[at + PORT],
        state: STATE_NAMES[state],
        isOnline: state === REPLICA_STATE.online,
        hasStopped: Atomics.load(i32, at + STOPPED) === 1,
        acked: f64[first + ACKED],
        ackedMs: f64[first + ACKED_MS],
      });
    }
    return found;
  }

  /** Replicas that have acknowledged `offset`; `isSynced`: also on their disk. */
  countAcked(offset: number, isSynced = false): number {
    const word = isSynced ? SYNCED : ACKED;
    let count = 0;
    for (let place = 0; place < MAX_REPLICAS; place++)
      if (this.stateOf(place) === REPLICA_STATE.online && this.words.f64[this.doubleAt(place) + word] >= offset)
        count++;
    return count;
  }

  /** Replicas that are online, apply the stream, and were heard within `maxLagSeconds`, counted in whole seconds as in Redis. */
  countGood(maxLagSeconds: number, nowMs: number): number {
    return this.all().filter(
      (one) => one.isOnline && !one.hasStopped && Math.floor((nowMs - one.ackedMs) / 1000) <= maxLagSeconds,
    ).length;
  }
}
