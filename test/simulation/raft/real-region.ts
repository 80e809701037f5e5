/**
 * Implements `RegionData` with the production code that creates and applies log entries and reads and writes RDB files.
 * In the server, these components communicate through messages between threads (data-link.ts, region-tasks.ts). Here
 * those messages are replaced by virtual delays.
 */

import type { LogEntry } from '../../../src/features/raft/core/raft-types.ts';
import { EntryCutter } from '../../../src/features/raft/entry-cutter.ts';
import { MODE, type SharedRegionState, STATUS, TICKET } from '../../../src/features/raft/raft-memory.ts';
import type { ApplyFailure, Done, RegionData, RegionStatus } from '../../../src/features/raft/region-ports.ts';
import { errorOf } from '../../../src/features/raft/store/store-disk.ts';
import type { Outbox } from '../../../src/server/net/outbox.ts';
import { rdbLoadSteps } from '../../../src/storage/files/rdb/rdb-load.ts';
import { RdbOutput } from '../../../src/storage/files/rdb/rdb-output.ts';
import { SnapshotWriter } from '../../../src/storage/files/snapshot-writer.ts';
import type { ShardRange } from '../../../src/storage/shard/shard-range.ts';
import type { DataRig } from '../../unit/features/raft/data-rig.ts';
import { MemoryFiles } from '../../unit/storage/journal/memory-files.ts';
import type { SimulatedProcess } from './simulated-process.ts';

export class RealRegion implements RegionData {
  private readonly process: SimulatedProcess;
  private readonly data: DataRig;
  private readonly outbox: Outbox;
  private readonly words: SharedRegionState;
  private shards: ShardRange;
  private cutter: EntryCutter | null = null;

  constructor(process: SimulatedProcess, data: DataRig, outbox: Outbox, region: number, shards: ShardRange) {
    this.process = process;
    this.data = data;
    this.outbox = outbox;
    this.words = data.raft.regions[region];
    this.shards = shards;
    const { mode } = data.raft.regionOf(shards.first);
    data.raft.assign(region, shards);
    this.setMode(mode);
  }

  load(path: string | null, done: Done): void {
    this.words.forgetData();
    this.setMode(MODE.loading);
    this.removeKeys();
    this.later(() => {
      if (path !== null) this.loadRdb(path);
      this.setMode(MODE.following);
      done(null);
    });
  }

  apply(entries: readonly LogEntry[], done: (failure: ApplyFailure | null) => void): void {
    this.later(() => {
      const { applied, failure } = this.process.splitAtFailure(entries);
      if (!applied.every(({ bytes }) => this.data.apply(Buffer.from(bytes), this.shards)))
        return this.process.violation(new Error('a latch is taken'));
      if (failure !== null) {
        this.setMode(MODE.loading);
        this.removeKeys();
      }
      done(failure);
    });
  }

  lead(done: () => void): void {
    for (const journal of this.own(this.data.journals)) journal.skipRecords();
    this.setMode(MODE.leading);
    this.later(() => {
      this.cutter = new EntryCutter(this.data.memory, this.shards);
      done();
    });
  }

  cut(index: number): Uint8Array | null {
    return this.cutter!.cut(index, this.data.rig.nowMs);
  }

  committed(index: number): void {
    this.words.status[STATUS.committed] = index;
    this.cutter!.commit(index);
  }

  pauseWrites(isPaused: boolean, done: () => void): void {
    this.later(() => {
      this.setMode(isPaused ? MODE.paused : MODE.leading);
      this.outbox.flushNow();
      done();
    });
  }

  depose(done: (needsRebuild: boolean) => void): void {
    this.cutter = null;
    this.later(() => {
      const journals = this.own(this.data.journals);
      this.setMode(MODE.deposed);
      this.outbox.flushNow();
      this.outbox.release();
      const needsRebuild = journals.some((journal) => journal.head() > journal.durable());
      for (const journal of journals) journal.skipRecords();
      this.setMode(needsRebuild ? MODE.loading : MODE.following);
      this.later(() => done(needsRebuild));
    });
  }

  /** Commands keep running between the snapshot's point in time and `begun`. */
  save(path: string, begun: () => void, done: Done): void {
    const { process } = this;
    const heads = this.own(this.data.journals).map((journal) => journal.head());
    const file = this.writeRdb();
    this.later(() => {
      this.cutter?.fence(heads);
      begun();
      process.work(process.group.conditions.saveMs, () => done(errorOf(() => process.disk.writeFile(path, file))));
    });
  }

  narrow(shards: ShardRange): void {
    this.shards = shards;
  }

  readTicket(kind: 'index' | 'log'): number {
    return this.words.newestTicket(TICKET[kind]);
  }

  publish(status: RegionStatus): void {
    this.words.store(status);
    this.outbox.release();
  }

  private later(then: () => void): void {
    this.process.work(this.process.group.conditions.workMs, then);
  }

  private own<T>(byShard: readonly T[]): T[] {
    return byShard.slice(this.shards.first, this.shards.end);
  }

  private setMode(mode: number): void {
    this.data.setMode(mode, this.words.number);
  }

  private removeKeys(): void {
    const { executor } = this.data.worker;
    const own = this.own(executor.ctx.spaces);
    executor.runUnderAllLatches({ first: own[0].shard, end: own[0].shard + own.length }, (ctx) => {
      for (const ks of own) for (let db = 0; db < ks.databases; db++) ctx.flush(ks, db);
    });
  }

  private loadRdb(path: string): void {
    const { spaces, latches, shardOfSlot } = this.data.worker.access;
    const { nowMs } = this.data.rig;
    const files = new MemoryFiles();
    files.setContent(path, this.process.disk.readFile(path));
    const owns = (shard: number): boolean => shard >= this.shards.first && shard < this.shards.end;
    const target = { files, spaces, shardOfSlot, latches, hasher: spaces[0].hasher, owns, nowMs, clockMs: nowMs };
    Array.from(rdbLoadSteps(path, { ...target, library() {}, progress() {} }));
  }

  private writeRdb(): Buffer {
    const { spaces, latches, snapshots } = this.data.worker.access;
    const pieces: Buffer[] = [];
    const output = new RdbOutput({ write: (bytes) => void pieces.push(Buffer.from(bytes)) }, true, true);
    const pace = { uptimeMs: () => 0, afterSlice() {}, isSlow: () => false };
    const writer = new SnapshotWriter(output, pace, () => false);
    for (const keyspace of this.own(spaces)) {
      const { shard, databases: length } = keyspace;
      const roots = Array.from({ length }, (_, db) => keyspace.root(db));
      const expiries = Array.from({ length }, (_, db) => keyspace.expiries.count(db));
      snapshots[shard].begin();
      writer.writeShard({ keyspace, latch: latches[shard], snapshot: snapshots[shard], roots, expiries });
    }
    output.end();
    return Buffer.concat(pieces);
  }
}
