/**
 * The state of a replica's connection to its master, stored in shared memory for all threads. Worker 0 writes it.
 *
 * Invariant: any thread can end the link by calling `reset`, which sets the state `none`. Only `begin` leaves that
 *            state, so the old connection cannot undo the reset.
 */
import { LinkNotifier } from './link-notifier.ts';
import { LINK, LINK_STATE_BYTES } from './replication-memory.ts';

/** The index of the Int32 word after the state word. */
const DATA_DROPPED = 1;
/** Indexes of the Float64 words that follow. */
const DOWN_MS = 1;
const INPUT_MS = 2;
const READ_OFFSET = 3;
const SYNC_TOTAL = 4;
const SYNC_READ = 5;
/** 0 for a stream that Skein writes, and otherwise 1 plus the major version of Redis. */
const WRITER = 6;
const DURABLE_OFFSET = 7;

export interface LinkStats {
  /**
   * `downMs` is when the link was lost (0 if it was never up), and `inputMs` when the master last sent data, both in
   * monotonic ms.
   */
  downMs: number;
  inputMs: number;
  /** The replication offset after the last byte received. */
  readOffset: number;
  /**
   * The size of the snapshot being received (0 if the master did not announce it), and the number of bytes read so far.
   */
  syncTotal: number;
  syncRead: number;
}

/** One thread's view of the state and statistics of the link to the master. */
export class LinkState {
  readonly notifier: LinkNotifier;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;

  constructor(memory: SharedArrayBuffer) {
    this.i32 = new Int32Array(memory);
    this.f64 = new Float64Array(memory);
    this.notifier = new LinkNotifier(memory, LINK_STATE_BYTES);
  }

  /** One of LINK. */
  get state(): number {
    return Atomics.load(this.i32, 0);
  }

  /** Sets the state to `none`, because the server now has a different master or no master. */
  reset(): void {
    Atomics.store(this.i32, 0, LINK.none);
  }

  /** Changes the state from `none` to `down`. Called when worker 0 has been notified of the new master. */
  begin(): void {
    Atomics.store(this.i32, 0, LINK.down);
  }

  /** Changes the state. Returns false if the link has been reset. */
  moveTo(next: number): boolean {
    const { state } = this;
    return state !== LINK.none && Atomics.compareExchange(this.i32, 0, state, next) === state;
  }

  /** True if a full sync has discarded the old data and has not yet loaded the new data. */
  get isDataDropped(): boolean {
    return Atomics.load(this.i32, DATA_DROPPED) !== 0;
  }

  set isDataDropped(isDropped: boolean) {
    Atomics.store(this.i32, DATA_DROPPED, Number(isDropped));
  }

  /** The server where the replication stream originates (see Writer). Set it before the state becomes `connected`. */
  get writer(): { isForeign: boolean; redisVersion: number } {
    const word = this.f64[WRITER];
    return { isForeign: word > 0, redisVersion: Math.max(word - 1, 0) };
  }

  set writer({ isForeign, redisVersion }) {
    this.f64[WRITER] = isForeign ? redisVersion + 1 : 0;
  }

  /** The offset up to which the master's writes are as durable as this server's fsync policies require. */
  get durableOffset(): number {
    return this.f64[DURABLE_OFFSET];
  }

  set durableOffset(offset: number) {
    this.f64[DURABLE_OFFSET] = offset;
  }

  recordDown(nowMs: number): void {
    this.f64[DOWN_MS] = nowMs;
  }

  recordInput(nowMs: number): void {
    this.f64[INPUT_MS] = nowMs;
  }

  recordRead(offset: number): void {
    this.f64[READ_OFFSET] = offset;
  }

  recordSync(read: number, total: number): void {
    this.f64[SYNC_READ] = read;
    this.f64[SYNC_TOTAL] = total;
  }

  stats(): LinkStats {
    const { f64 } = this;
    return {
      downMs: f64[DOWN_MS],
      inputMs: f64[INPUT_MS],
      readOffset: f64[READ_OFFSET],
      syncTotal: f64[SYNC_TOTAL],
      syncRead: f64[SYNC_READ],
    };
  }
}
