/** One thread's access to all shards: headers, latches, keyspaces, doorbells and heartbeats in the shared memory. */

import type { GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { Arena, type ArenaMemory } from '../../../native-free-shm/memory/arena.ts';
import { PagePool } from '../../../native-free-shm/memory/page-pool.ts';
import { CopyOnWriteStore } from '../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { SnapshotMemoryGauge } from '../../../native-free-shm/snapshots/snapshot-memory-gauge.ts';
import { DOORBELL_WORDS, Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { Heartbeats } from '../../../native-free-shm/sync/heartbeats.ts';
import { Latch } from '../../../native-free-shm/sync/latch.ts';
import { LatchPriority } from '../../../native-free-shm/sync/latch-priority.ts';
import { LatchQueue } from '../../../native-free-shm/sync/latch-queue.ts';
import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import { ReaderFlags } from '../../../native-free-shm/sync/reader-flags.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../native-free-shm/sync/spin-limits.ts';
import { TicketLock } from '../../../native-free-shm/sync/ticket-lock.ts';
import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import type { Platform } from '../../env/host.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import { FrameCounts } from '../keyspace/compression/frame-counts.ts';
import { KeyIndex } from '../keyspace/key-index.ts';
import { KeyUsage } from '../keyspace/key-usage.ts';
import { Keyspace } from '../keyspace/keyspace.ts';
import { StringCompressor } from '../types/compression/string-compressor.ts';
import { SizeLimits } from '../types/size-limits.ts';
import { InterestTable } from './interest-table.ts';
import { LatchSet } from './latch-set.ts';
import { ShardOwners } from './shard-owners.ts';
import { attachVersions, type ShardVersions } from './shard-versions.ts';
import {
  FIRST_WORKER,
  PAUSE_BITS,
  PROCESS,
  SHARD,
  ShardHeader,
  type SharedMemory,
  STATE,
  STATE_GENERATION,
} from './shared-memory.ts';

/** An arena that runs an assertion before each change. Only the tests use it. */
class AssertingArena extends Arena {
  private readonly assertMayWrite: () => void;

  constructor(memory: ArenaMemory, assertMayWrite: () => void) {
    super(memory);
    this.assertMayWrite = assertMayWrite;
  }

  override mustBeWritable(): void {
    super.mustBeWritable();
    this.assertMayWrite();
  }
}

/** The part of a thread's host with which the thread waits for latches. */
type LatchScheduler = Scheduler & Pick<Platform, 'pause'>;

/** Opens the shared memory for one thread. Its arrays are indexed by shard, unless they say otherwise. */
export class ShardAccess {
  readonly process: Int32Array;
  /** A one-element view of PROCESS.pauseEndMs. */
  readonly pauseEnd: Float64Array;
  readonly headers: readonly ShardHeader[];
  readonly latches: readonly Latch[];
  readonly latched: LatchSet;
  readonly latchQueue: LatchQueue;
  readonly spinLimits: SpinLimits;
  readonly scheduler: LatchScheduler;
  readonly readers: ReaderFlags;
  readonly spaces: readonly Keyspace[];
  /** The distinct page pools that the shards allocate from. */
  readonly pools: readonly PagePool[];
  /** The shard of each hash slot. */
  readonly shardOfSlot: Uint8Array;
  readonly owners: ShardOwners;
  /** Each shard's copy-on-write store, which preserves the original bytes for a running snapshot. */
  readonly snapshots: readonly CopyOnWriteStore[];
  /** The versions of each shard's keys, for OBJECT VERSION and CLIENT SNAPSHOT. */
  readonly versions: readonly ShardVersions[];
  /** Memory used by all snapshots. */
  readonly snapshotMemory: SnapshotMemoryGauge;
  /** The doorbells, indexed by thread number. */
  readonly doorbells: readonly Doorbell[];
  readonly heartbeats: Heartbeats;
  readonly latchPriority: LatchPriority;
  /** See PROCESS.copyLock. */
  readonly copyLock: TicketLock;
  /** The size limits of compact encodings such as listpacks. Each thread updates its copy when the settings change. */
  readonly limits = new SizeLimits();
  /** The LRU or LFU configuration for recording key accesses. Each thread updates its copy when the settings change. */
  readonly usage: KeyUsage;
  readonly compressor: StringCompressor;

  /** `thread` is the number of this thread, and `threads` the highest thread number in use. */
  constructor(shared: SharedMemory, thread: number, threads: number, scheduler: LatchScheduler) {
    this.scheduler = scheduler;
    this.process = new Int32Array(shared.process);
    this.usage = new KeyUsage(new Uint32Array(shared.process, PROCESS.usageSeconds * 4, 1));
    this.pauseEnd = new Float64Array(shared.process, PROCESS.pauseEndMs * 4, 1);
    this.headers = shared.shards.map((shard) => new ShardHeader(shard.header));
    this.doorbells = Array.from(
      { length: threads + 1 },
      (_, number) => new Doorbell(this.process, PROCESS.doorbells + number * DOORBELL_WORDS),
    );
    this.heartbeats = new Heartbeats(this.process, PROCESS.heartbeats);
    const readers = (this.readers = new ReaderFlags(shared.readers));
    const spinLimits = (this.spinLimits = new SpinLimits(scheduler, this.process, PROCESS.spinLimits));
    this.latches = this.headers.map(({ i32 }, shard) => {
      const pool = PagePool.of(shared.shards[shard].arena.pool);
      return new Latch(
        i32,
        SHARD.latch,
        thread,
        this.doorbells,
        spinLimits,
        this.heartbeats,
        () => readers.awaitReaders(shard),
        pool,
      );
    });
    this.latchQueue = new LatchQueue(this.process, PROCESS.latchQueue, this.latches, spinLimits);
    const latched = (this.latched = new LatchSet(this.latches));
    const hasher = new HalfSipHash(shared.hashKey[0], shared.hashKey[1]);
    this.spaces = shared.shards.map(
      (shard, i) =>
        new Keyspace(
          i,
          ASSERTS_LATCHES ? new AssertingArena(shard.arena, () => latched.assertMayWrite(i)) : new Arena(shard.arena),
          shard.roots,
          shared.databases,
          hasher,
          this.limits,
          this.usage,
          shared.hasSlotIndex,
          shard.sizes,
        ),
    );
    this.compressor = new StringCompressor(shared.dictionaries);
    for (const ks of this.spaces) {
      ks.index = new KeyIndex(shared.shards[ks.shard].index);
      ks.compressor = this.compressor;
      ks.frameCounts = new FrameCounts(shared.shards[ks.shard].compression);
    }
    this.shardOfSlot = new Uint8Array(shared.slots);
    this.owners = new ShardOwners(shared.owners);
    this.snapshotMemory = new SnapshotMemoryGauge(this.process, PROCESS.snapshotMemory, () => {
      return (Atomics.or(this.process, PROCESS.state, STATE.snapshotFull) & STATE.snapshotFull) === 0;
    });
    this.snapshots = shared.shards.map(
      (shard, i) => new CopyOnWriteStore(shard.snapshot, this.spaces[i].arena, this.snapshotMemory),
    );
    const garbageLimits = this.spaces.flatMap((ks) => [ks.garbage, ks.index!.garbage]);
    for (const limit of garbageLimits) limit.all = garbageLimits;
    for (const ks of this.spaces) ks.garbage.snapshot = this.snapshots[ks.shard];
    const arenas = this.spaces.map((ks) => ks.arena);
    this.pools = [...new Set(arenas.map(({ pool }) => pool))];
    this.versions = attachVersions(shared.versions, arenas, this.snapshots);
    this.latchPriority = new LatchPriority(this.process, PROCESS.latchPriority, thread, this.doorbells);
    this.copyLock = new TicketLock(this.process, PROCESS.copyLock, thread, this.doorbells);
  }

  /**
   * Updates this thread's views of pools that other threads have grown (PagePool.follow). Call it before reading
   * without a latch; acquiring a latch does this automatically.
   */
  followPools(): void {
    for (let i = 0; i < this.pools.length; i++) this.pools[i].follow();
  }

  /** Returns the live bytes of all shards: data, their tables and secondary indexes. */
  liveBytes(): number {
    let sum = 0;
    for (const space of this.spaces) sum += space.arena.liveBytes() + space.index!.arena.liveBytes();
    return sum;
  }

  /**
   * Returns the active CLIENT PAUSE: monotonic ms of its end (0 if there is none), and whether it pauses all commands.
   */
  pauseState(): { endMs: number; all: boolean } {
    const bits = this.stateBits();
    const endMs = (bits & PAUSE_BITS) === 0 ? 0 : this.pauseEnd[0];
    return { endMs, all: (bits & STATE.pausedAll) !== 0 };
  }

  /**
   * Creates this thread's view of each shard's interest table, which records WATCHed keys, blocked clients and key
   * locks. `watchWords` has one word per client, in which a write to a watched key is flagged (see ClientRecords).
   */
  interestTables(shared: SharedMemory, watchWords: GrowingMemory): InterestTable[] {
    return shared.shards.map(
      (shard, i) => new InterestTable(shard.interest, this.spaces[i], this.headers[i].i32, watchWords),
    );
  }

  /**
   * Checks that this thread holds no latch. Throws if it does: the latch was never released, the shard is unusable, and
   * the process must end (rule "half a change ends the process").
   */
  mustHoldNothing(): void {
    const shard = heldByMe(this.latches);
    if (shard >= 0) throw new Error(`the latch of shard ${shard} was not released`);
  }

  stateBits(): number {
    return this.process[PROCESS.state];
  }

  setState(bit: number, on: boolean): void {
    if (on) Atomics.or(this.process, PROCESS.state, bit);
    else Atomics.and(this.process, PROCESS.state, ~bit);
  }

  /**
   * Increments the state generation, so that in all threads the commands that have not started yet are checked by the
   * gate again, and a stepped copy starts over. Call it when permissions or roles change, a client is killed, or a load
   * replaces the data.
   */
  renewGeneration(): void {
    Atomics.add(this.process, PROCESS.state, STATE_GENERATION);
  }

  /** Resumes writes that wait for snapshot memory, if there is free space again. Call after freeing such memory. */
  admitWrites(): void {
    if ((this.stateBits() & STATE.snapshotFull) === 0 || !this.snapshotMemory.hasCapacity()) return;
    this.setState(STATE.snapshotFull, false);
    this.wakeWorkers();
  }

  wakeWorkers(): void {
    for (const worker of this.owners.running()) this.wakeWorker(worker);
  }

  wakeWorker(worker: number): void {
    this.doorbells[FIRST_WORKER + worker].ring();
  }
}
