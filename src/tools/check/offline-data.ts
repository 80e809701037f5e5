/**
 * A server's shards, loaded in a single thread without clients or journals. `skein check --replay` applies records to
 * them.
 */

import { dirname } from 'node:path';
import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { SettingsStore } from '../../config/settings-store.ts';
import { CommandSettings } from '../../engine/api/command-settings.ts';
import { OperationContext } from '../../engine/api/operation-context.ts';
import { MemoryBudget } from '../../engine/dispatch/memory/memory-budget.ts';
import { Executor } from '../../engine/dispatch/run/executor.ts';
import { failHalfApplied } from '../../engine/dispatch/run/record-applier.ts';
import { ScriptRuntime } from '../../engine/scripting/script-runtime.ts';
import { createScriptStore, ScriptStore } from '../../engine/scripting/script-store.ts';
import { COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import type { Platform } from '../../env/host.ts';
import { runToEnd } from '../../env/pauses.ts';
import { systemPlatform } from '../../env/process-host.ts';
import { COMMANDS } from '../../features/list.ts';
import type { UserLines } from '../../features/raft/core/raft-types.ts';
import { Args } from '../../resp/args.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Sharding } from '../../storage/files/data-set.ts';
import { RdbFileWriter } from '../../storage/files/rdb/rdb-file-writer.ts';
import { type RdbLoaded, rdbLoadSteps } from '../../storage/files/rdb/rdb-load.ts';
import { RdbOutput } from '../../storage/files/rdb/rdb-output.ts';
import { SnapshotWriter } from '../../storage/files/snapshot-writer.ts';
import { OWN_DIALECT } from '../../storage/keyspace/rdb/dialects.ts';
import { poolCapacity } from '../../storage/shard/pool-capacity.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { createSharedMemory, FIRST_WORKER } from '../../storage/shard/shared-memory.ts';
import type { StoredState } from './other-state.ts';

/** Pacing that never pauses the snapshot writer, because no other thread waits for a latch. */
const FULL_SPEED = { uptimeMs: () => 0, afterSlice() {}, isSlow: () => false };

/** Starts empty, with a random hash key. Its script runtime throws if a record tries to run a script. */
export class OfflineData implements StoredState {
  readonly access: ShardAccess;
  /** The executor journals nothing, and its clock is at 0. */
  readonly executor: Executor;
  readonly store = new ScriptStore(createScriptStore());
  users: UserLines = [];
  private readonly platform: Platform;
  private readonly scripting = new ScriptRuntime(
    this.store,
    () => {
      throw new Error('a record cannot run a script');
    },
    (warning) => {
      throw new Error(warning);
    },
  );

  /** `compresses` is the server's `string-compression`, without which its data may not fit into the same memory. */
  constructor(
    { shards, isStriped = false }: Sharding,
    databases: number,
    compresses = false,
    platform = systemPlatform,
  ) {
    const { realClock: clock, machine } = (this.platform = platform);
    const random32 = platform.random.uint32;
    const hashKey: [number, number] = [random32() | 0, random32() | 0];
    const capacity = poolCapacity(machine.addressLimits(), shards);
    const shared = createSharedMemory({ shards, isStriped, workers: 1, databases, ...capacity, hashKey });
    const access = new ShardAccess(shared, FIRST_WORKER, FIRST_WORKER, platform);
    const counters = new Float64Array(COUNTER_NAMES.length);
    // The other defaults are sufficient, because records do not depend on settings.
    const settings = SettingsStore.create({ 'string-compression': compresses ? 'yes' : 'no' });
    const ctx = new OperationContext({
      access,
      settings: new CommandSettings(new SettingsStore(settings), access),
      counters,
      random32,
      args: new Args(),
      reply: new ReplyWriter(),
      scripting: this.scripting,
      loadedMs: clock.wallMs(),
    });
    this.access = access;
    this.executor = new Executor({
      ctx,
      commands: COMMANDS,
      journals: [],
      interests: [],
      latched: access.latched,
      latchPriority: access.latchPriority,
      latchQueue: access.latchQueue,
      spinLimits: access.spinLimits,
      doorbell: access.doorbells[FIRST_WORKER],
      hasher: new HalfSipHash(...hashKey),
      memory: new MemoryBudget(
        access.spaces,
        access.snapshots,
        () => 0,
        () => 0,
      ),
      nowMs: clock.wallMs,
      uptimeMs: clock.uptimeMs,
      awaitJournal() {},
      fail: failHalfApplied,
    });
  }

  /**
   * Loads the keys of the given shard range from an RDB file, including expired keys. Throws DamageError,
   * FileTooLargeError and system errors.
   */
  loadRdb(path: string, { first, end }: ShardRange): RdbLoaded {
    const { spaces, shardOfSlot, latches } = this.access;
    const steps = rdbLoadSteps(path, {
      files: this.platform.files,
      spaces,
      shardOfSlot,
      latches,
      hasher: spaces[0].hasher,
      owns: (shard) => shard >= first && shard < end,
      nowMs: 0,
      clockMs: this.platform.realClock.monotonicMs(),
      progress() {},
      library: (code) => this.scripting.storeGlobal(Buffer.from(code, 'latin1')),
    });
    return runToEnd(steps);
  }

  /**
   * Writes the given shard range to an RDB file and syncs it. If the range includes shard 0, the function libraries are
   * written as well. Returns the number of keys, and the number of keys that lost data because `dialect` cannot
   * represent it. On a system error, throws and leaves no file.
   */
  saveRdb(path: string, { first, end }: ShardRange, dialect = OWN_DIALECT): { keys: number; lossyKeys: number } {
    const { spaces, latches, snapshots } = this.access;
    const file = new RdbFileWriter(this.platform.files, `${path}.part`);
    try {
      const output = new RdbOutput(file, true, true, dialect);
      if (first === 0)
        for (const code of this.scripting.store.globalPayloads()) output.library(code.toString('latin1'));
      const writer = new SnapshotWriter(output, FULL_SPEED, () => false);
      for (const keyspace of spaces.slice(first, end)) {
        const { shard, databases: length } = keyspace;
        const roots = Array.from({ length }, (_, db) => keyspace.root(db));
        const expiries = Array.from({ length }, (_, db) => keyspace.expiries.count(db));
        snapshots[shard].begin();
        writer.writeShard({ keyspace, latch: latches[shard], snapshot: snapshots[shard], roots, expiries });
      }
      output.end();
      file.finish(dirname(path), path);
      return { keys: writer.keys, lossyKeys: writer.lossyKeys };
    } catch (error) {
      file.abandon();
      throw error;
    }
  }
}
