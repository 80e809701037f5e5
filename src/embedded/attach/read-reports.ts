/**
 * Reports an attached thread's local reads to the server: the hit and miss counts for INFO, and the accessed keys
 * ("touches"), so that LRU and LFU eviction do not treat those keys as unused.
 *
 * The first read after a collection wakes the server, which collects again COLLECT_MS later. Touches that do not fit
 * into the ring until then are dropped. The server therefore receives a sample, and its work per thread is bounded
 * regardless of the read rate.
 *
 *   a touch:  Int32 database | Int32 hash | the key          the message kind is the shard number
 */

import { copyInto } from '../../../native-free-shm/bytes.ts';
import type { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { RingReader, RingWriter } from '../../../native-free-shm/sync/ring.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Timer } from '../../env/host.ts';
import type { Args } from '../../resp/args.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { LOADING_BITS } from '../../storage/shard/shared-memory.ts';
import { CallCollector } from './attached-calls.ts';
import { SLOT, type SlotMemory } from './link-memory.ts';

const COLLECT_MS = 20;
/**
 * The maximum number of touches per collection. It covers a full ring, and prevents a thread that keeps reading from
 * prolonging the collection.
 */
const MAX_TOUCHES = 4096;
const HEADER_BYTES = 8;
const HAS_REPORT = SLOT.hasReport;
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const REPORTED = [HITS, MISSES];

/** Writes the read reports on the attached thread. */
export class ReadReporter {
  private readonly counters: Float64Array;
  private readonly words: Int32Array;
  private readonly touches: RingWriter;
  private readonly serverBell: Pick<Doorbell, 'ring'>;

  constructor(slot: SlotMemory, serverBell: Pick<Doorbell, 'ring'>) {
    this.counters = new Float64Array(slot.counters);
    this.words = new Int32Array(slot.words);
    this.touches = new RingWriter(slot.touches, null, 0);
    this.serverBell = serverBell;
  }

  /**
   * Records an access to the key in argument `arg`, or drops it if the ring is full. Returns false if the key is too
   * long for a ring message.
   */
  touch(shard: number, db: number, hash: number, args: Args, arg: number): boolean {
    const { touches } = this;
    const keyBytes = args.length(arg);
    if (HEADER_BYTES + keyBytes > touches.maxWholeBytes) return false;
    const at = touches.reserve(shard, HEADER_BYTES + keyBytes);
    if (at < 0) return true;
    touches.buf.writeInt32LE(db, at);
    touches.buf.writeInt32LE(hash, at + 4);
    copyInto(touches.buf, at + HEADER_BYTES, args.buf, args.starts[arg], keyBytes);
    return true;
  }

  /** Publishes the counts and touches of a completed read, and wakes the server unless a report is already pending. */
  finish(hits: number, misses: number): void {
    this.counters[HITS] += hits;
    this.counters[MISSES] += misses;
    this.touches.publish();
    if (Atomics.load(this.words, HAS_REPORT) !== 0) return;
    Atomics.store(this.words, HAS_REPORT, 1);
    this.serverBell.ring();
  }
}

/** Collects an attached thread's read reports on the server's thread, and applies them to statistics and usage bits. */
export class ReadCollector {
  private readonly worker: WorkerThread;
  private readonly words: Int32Array;
  private readonly counters: Float64Array;
  private readonly collected = REPORTED.map(() => 0);
  private readonly touches: RingReader;
  private readonly calls: CallCollector;
  private timer: Timer | null = null;
  /** The uptime of the last collection, in ms. */
  private collectedMs = 0;

  /** SLOWLOG shows `name` as the client's name. */
  constructor(slot: SlotMemory, worker: WorkerThread, name: string) {
    this.calls = new CallCollector(slot, worker, name);
    this.worker = worker;
    this.words = new Int32Array(slot.words);
    this.counters = new Float64Array(slot.counters);
    this.touches = new RingReader(slot.touches, null, 0);
  }

  /** Schedules a collection if the thread has read something. */
  poll(): void {
    if (this.timer !== null || Atomics.load(this.words, HAS_REPORT) === 0) return;
    this.timer = this.worker.host.after(COLLECT_MS, () => this.collect());
    this.timer.unref();
  }

  /**
   * Collects immediately if a collection is overdue. The timer cannot fire while the application calls `server.db` in a
   * synchronous loop, but such a loop can trigger evictions.
   */
  collectIfDue(): void {
    if (Atomics.load(this.words, HAS_REPORT) === 0) return;
    if (this.worker.host.clock.uptimeMs() >= this.collectedMs + COLLECT_MS) this.collect();
  }

  collect(): void {
    const { worker, collected } = this;
    this.timer?.close();
    this.timer = null;
    Atomics.store(this.words, HAS_REPORT, 0);
    worker.readClock();
    this.collectedMs = worker.host.clock.uptimeMs();
    for (const [i, counter] of REPORTED.entries()) {
      const count = this.counters[counter];
      worker.counters[counter] += count - collected[i];
      collected[i] = count;
    }
    this.calls.collect();
    this.touches.drain(this.onTouch, MAX_TOUCHES);
  }

  private readonly onTouch = (shard: number, buf: Buffer, start: number, end: number): void => {
    const { access, executor } = this.worker;
    if ((access.stateBits() & LOADING_BITS) !== 0 || !access.latches[shard].tryAcquire()) return;
    const ks = access.spaces[shard];
    const h = ks.find(buf.readInt32LE(start), buf.readInt32LE(start + 4), buf, start + HEADER_BYTES, end);
    ks.clock = executor.time.usageBits();
    if (h !== 0) ks.touch(h);
    access.latches[shard].release();
  };
}
