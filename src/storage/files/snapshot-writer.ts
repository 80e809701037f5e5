/**
 * Writes the keys of shards as they were at the snapshot point, while the server keeps running. It traverses each
 * shard's copy-on-write view in short time slices under the latch, and passes the output to the sink between slices.
 *
 * Invariant 1: while the latch is held, nothing is passed to the sink and nothing blocks.
 * Invariant 2: entries returned by the traversal, and all handles in them, belong to the snapshot and stay valid
 *              between slices.
 */

import type { Handle, HandleArray } from '../../../native-free-shm/memory/handle.ts';
import type { CopyOnWriteStore } from '../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { SnapshotView } from '../../../native-free-shm/snapshots/copy-on-write-store.ts';
import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { TableWalk } from '../../../native-free-shm/tables/table-walk.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { CLOCK_MASK, NO_EXPIRY } from '../keyspace/entry.ts';
import type { Keyspace } from '../keyspace/keyspace.ts';
import { prefetchEntries } from '../keyspace/prefetcher.ts';
import { RDB_OPCODE } from '../keyspace/rdb/rdb-types.ts';
import { RdbValueWriter } from '../keyspace/rdb/rdb-value-writer.ts';
import type { RdbOutput } from './rdb/rdb-output.ts';

const SLICE_MS = 0.05;
/**
 * After a long wait for the latch, a slice lasts this fraction of the wait, up to MAX_SLICE_MS. Between slow commands,
 * slices of SLICE_MS would get about a thousandth of the time.
 */
const SLICE_PER_WAIT = 1 / 8;
const MAX_SLICE_MS = 4;
/** Entries are scattered in memory. This many are prefetched together, so that their cache misses overlap. */
const PREFETCHED_ENTRIES = 32;
/** Strings longer than this are written directly from shared memory, without being copied. */
const COPIED_BYTES = 64 * 1024;

/** A shard and its state at the snapshot point. */
export interface SnapshotShard {
  keyspace: Keyspace;
  latch: Latch;
  snapshot: CopyOnWriteStore;
  /** The table root of each database, or 0 if the database was empty. */
  roots: readonly Handle[];
  /** The number of keys with an expiry time in each database. */
  expiries: readonly number[];
}

/** The destination of a snapshot: an RDB file (rdb-output.ts), or RESTORE commands (restore-output.ts). */
export interface SnapshotOutput
  extends Pick<RdbOutput, 'out' | 'dialect' | 'selectDb' | 'flushIfLarge' | 'longString' | 'end'> {
  beginEntry?(): void;
}

/** Throttles the writing of a snapshot. */
export interface SnapshotPace {
  uptimeMs(): number;
  /**
   * Blocks until this thread has acquired a latch that was busy. Returns for how many ms the latch was seen to be busy,
   * which excludes any time that the thread waited for a core. Without this method, the writer spins.
   */
  awaitLatch?(latch: Latch): number;
  /**
   * Called between slices, without a latch, with the number of keys written. May sleep. Throws SnapshotStopped to end
   * the snapshot.
   */
  afterSlice(keys: number): void;
  /** Returns true if a delay follows every key (rdb-key-save-delay). Each slice then writes only one key. */
  isSlow(): boolean;
}

/** Thrown if the snapshot was stopped on request. */
export class SnapshotStopped extends Error {}

/** Thrown with `refusesLoss` if the output's dialect cannot represent a value. */
export class SnapshotLossy extends Error {}

/** Thrown if a shard ran out of memory for copy-on-write data, so its state at the snapshot point is lost. */
export class SnapshotOutOfMemory extends Error {
  constructor() {
    super('Out of memory for copy-on-write data of keys that were modified during the snapshot');
  }
}

/** Parameters for saving the LRU or LFU data of entries (key-usage.ts). */
export interface SavedUsage {
  /** True under an LFU policy, where the usage bits store a frequency instead of an access time. */
  isFrequency: boolean;
  /** The usage bits that a key accessed now would have. */
  now: number;
}

/** Returns true if the key buf[start, end) in database `db` must be omitted from the snapshot. */
type LeavesOut = (db: number, buf: Buffer, start: number, end: number) => boolean;

/** Outcome of a slice. */
const SLICE = { more: 0, done: 1, longString: 2 } as const;

/** Writes the shards of one snapshot to an output, one `writeShard` call each. It takes the latches itself. */
export class SnapshotWriter {
  /** Keys written so far. */
  keys = 0;
  /** The total copy-on-write memory, in bytes, that the shards written so far had used. */
  keptBytes = 0;
  /** The longest slice in ms. */
  longestSliceMs = 0;
  /** The number of written keys that lost some data because the output's dialect cannot represent it. */
  lossyKeys = 0;
  /** True if the snapshot fails at the first such key. */
  refusesLoss = false;
  /** The result of `prefetchEntries`, which is stored only so that the loads are not optimized away. */
  seen = 0;
  private readonly output: SnapshotOutput;
  private readonly pace: SnapshotPace;
  private readonly leavesOut: LeavesOut;
  private readonly usage: SavedUsage | null;
  private shard!: SnapshotShard;
  private db = 0;
  private walk!: TableWalk;
  /** The entries that the walk has returned. Those from `nextIndex` up to `entryCount` are still to be written. */
  private readonly entries = new Int32Array(PREFETCHED_ENTRIES) as HandleArray;
  private nextIndex = 0;
  private entryCount = 0;
  private value!: RdbValueWriter;
  /** True while a value is only partly written. */
  private inValue = false;

  constructor(output: SnapshotOutput, pace: SnapshotPace, leavesOut: LeavesOut, usage: SavedUsage | null = null) {
    this.output = output;
    this.pace = pace;
    this.leavesOut = leavesOut;
    this.usage = usage;
  }

  /** Writes all databases of a shard. Releases the shard's snapshot, even if the sink or the pace throws. */
  writeShard(shard: SnapshotShard): void {
    const { arena } = shard.keyspace;
    const view = new SnapshotView(arena, shard.snapshot);
    this.shard = shard;
    this.walk = new TableWalk(view.another());
    this.value = new RdbValueWriter(view.another(), this.output.out, shard.keyspace.compressor?.decoder);
    this.value.dialect = this.output.dialect;
    try {
      for (let db = 0; db < shard.roots.length; db++) if (shard.roots[db] !== 0) this.writeDatabase(db);
    } finally {
      this.value.unpinString(arena);
      this.keptBytes += shard.snapshot.keptBytes();
      releaseSnapshot(shard, this.pace);
    }
  }

  private writeDatabase(db: number): void {
    const { shard, walk, output, pace } = this;
    this.db = db;
    this.enterShard();
    walk.start(shard.roots[db]);
    shard.latch.release();
    if (walk.count === 0) return;
    output.selectDb(db, walk.count, shard.expiries[db]);
    for (;;) {
      const sliceMs = this.enterShard();
      const begun = pace.uptimeMs();
      let outcome: number;
      try {
        outcome = this.slice(pace.isSlow() ? begun : begun + sliceMs);
      } finally {
        // The output's buffer may fail to grow. A slice changes nothing in the shard, so only the snapshot fails.
        shard.latch.release();
      }
      this.longestSliceMs = Math.max(this.longestSliceMs, pace.uptimeMs() - begun);
      if (this.refusesLoss && this.lossyKeys > 0) throw new SnapshotLossy();
      pace.afterSlice(this.keys);
      if (outcome === SLICE.longString) this.writeLongString();
      // With delays, a chunk could take longer to fill than a replica waits for bytes (repl-timeout).
      output.flushIfLarge(pace.isSlow() ? 1 : THRESHOLDS.rdbChunkBytes);
      if (outcome === SLICE.done) return;
    }
  }

  /**
   * Works like `take` for the shard's latch. Throws SnapshotOutOfMemory, without holding the latch, if the shard has
   * discarded its copy-on-write data.
   */
  private enterShard(): number {
    const { latch, snapshot } = this.shard;
    const sliceMs = take(latch, this.pace);
    if (!snapshot.hasGivenUp) return sliceMs;
    latch.release();
    throw new SnapshotOutOfMemory();
  }

  /** Writes entries until `endMs`, or until a long string has to be written without the latch. */
  private slice(endMs: number): number {
    const { value, pace } = this;
    let left = pace.isSlow() ? 1 : THRESHOLDS.snapshotElementsPerClockRead;
    for (;;) {
      if (this.inValue) {
        this.inValue = value.step(THRESHOLDS.snapshotElementsPerClockRead);
        left = 0;
      } else {
        const entry = this.nextEntry();
        if (entry === 0) return SLICE.done;
        value.entry(entry);
        left--;
        if (!this.leavesOut(this.db, value.keyBuf, value.keyStart, value.keyEnd)) {
          this.writeHead();
          this.keys++;
          if (value.isLongString(COPIED_BYTES)) {
            value.pinString(this.shard.keyspace.arena, this.shard.snapshot);
            return SLICE.longString;
          }
          value.begin();
          this.inValue = true;
        }
      }
      if (left > 0) continue;
      if (pace.uptimeMs() >= endMs) return SLICE.more;
      left = THRESHOLDS.snapshotElementsPerClockRead;
    }
  }

  /** Returns the next entry of the database, or 0 at its end. */
  private nextEntry(): Handle {
    const { entries, walk } = this;
    if (this.nextIndex === this.entryCount) {
      let count = 0;
      while (count < PREFETCHED_ENTRIES && (entries[count] = walk.next()) !== 0) count++;
      if (count === 0) return 0;
      this.seen = prefetchEntries(this.shard.keyspace, entries, count);
      this.nextIndex = 0;
      this.entryCount = count;
    }
    return entries[this.nextIndex++];
  }

  /** Writes expiry time, usage, type and key of the entry. */
  private writeHead(): void {
    const { value } = this;
    const { out } = this.output;
    this.output.beginEntry?.();
    if (value.expiry !== NO_EXPIRY) {
      out.byte(RDB_OPCODE.expireTimeMs);
      out.millis(value.expiry);
    }
    if (this.usage !== null) this.writeUsage(this.usage);
    if (value.isLossy()) this.lossyKeys++;
    value.writeType();
    out.string(value.keyBuf, value.keyStart, value.keyEnd);
  }

  private writeUsage({ isFrequency, now }: SavedUsage): void {
    const { out } = this.output;
    const { clock } = this.value;
    if (isFrequency) {
      out.byte(RDB_OPCODE.freq);
      out.byte(clock & 255);
    } else {
      out.byte(RDB_OPCODE.idle);
      out.length((now - clock) & CLOCK_MASK);
    }
  }

  private writeLongString(): void {
    const { value, output } = this;
    const bytes = value.pinnedString();
    // A compressed string comes here even if it is shorter. The file must not depend on that.
    if (bytes.length > COPIED_BYTES) output.longString(bytes);
    else output.out.string(bytes, 0, bytes.length);
    value.unpinString(this.shard.keyspace.arena);
  }
}

/** Acquires the latch. Returns for how long the caller may hold it, in ms. */
function take(latch: Latch, pace: SnapshotPace): number {
  while (!latch.acquireSpin())
    if (pace.awaitLatch !== undefined)
      return Math.min(Math.max(SLICE_PER_WAIT * pace.awaitLatch(latch), SLICE_MS), MAX_SLICE_MS);
  return SLICE_MS;
}

/** Ends the snapshot of a shard and frees its copy-on-write data, in short latch acquisitions. */
export function releaseSnapshot(
  { latch, snapshot }: Pick<SnapshotShard, 'latch' | 'snapshot'>,
  pace: SnapshotPace,
): void {
  take(latch, pace);
  snapshot.end();
  latch.release();
  for (let more = true; more;) {
    const endMs = take(latch, pace) + pace.uptimeMs();
    do more = snapshot.clear(THRESHOLDS.snapshotBucketsPerClockRead);
    while (more && pace.uptimeMs() < endMs);
    latch.release();
  }
}
