/**
 * The connection of a replica to its master, as all threads see it. Worker 0 writes it.
 *
 * Invariant: any thread ends a connection by `reset`. Only `begin` leaves the state `none`, so the old connection
 * cannot undo that.
 */
import { LinkNews } from './link-news.ts';
import { LINK, LINK_STATE_BYTES } from './replication-memory.ts';

/** The Int32 word behind the state. */
const DATA_DROPPED = 1;
/** Float64 words behind the state. */
const DOWN_MS = 1;
const INPUT_MS = 2;
const READ_OFFSET = 3;
const SYNC_TOTAL = 4;
const SYNC_READ = 5;
const REDIS_VERSION = 6;

export interface LinkStats {
  /** When the link was lost (0 if it was never up), and when the master last sent something, in monotonic ms. */
  downMs: number;
  inputMs: number;
  /** The offset behind the last received byte. */
  readOffset: number;
  /** The size of the snapshot (0 if the master does not know it), and the bytes read so far. */
  syncTotal: number;
  syncRead: number;
}

/** One thread's view of the state and statistics of the link to the master. */
export class LinkState {
  readonly news: LinkNews;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;

  constructor(memory: SharedArrayBuffer) {
    this.i32 = new Int32Array(memory);
    this.f64 = new Float64Array(memory);
    this.news = new LinkNews(memory, LINK_STATE_BYTES);
  }

  /** One of LINK. */
  get state(): number {
    return Atomics.load(this.i32, 0);
  }

  /** Ends the link, because the server has another master or none. */
  reset(): void {
    Atomics.store(this.i32, 0, LINK.none);
  }

  /** Leaves the state `none`, once worker 0 knows of the new master. */
  begin(): void {
    Atomics.store(this.i32, 0, LINK.down);
  }

  /** Changes the state. Returns false if the link has been reset. */
  moveTo(next: number): boolean {
    const { state } = this;
    return state !== LINK.none && Atomics.compareExchange(this.i32, 0, state, next) === state;
  }

  /** True if a full sync has dropped the old data, and has not brought the new data. */
  get isDataDropped(): boolean {
    return Atomics.load(this.i32, DATA_DROPPED) !== 0;
  }

  set isDataDropped(isDropped: boolean) {
    Atomics.store(this.i32, DATA_DROPPED, Number(isDropped));
  }

  /** The major version of the Redis from which the stream stems, or 0. Set it before the link is connected. */
  get redisVersion(): number {
    return this.f64[REDIS_VERSION];
  }

  set redisVersion(version: number) {
    this.f64[REDIS_VERSION] = version;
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
