/**
 * CLIENT SNAPSHOT ON: reads the old block versions of every shard (native-free-shm/snapshots/block-versions.ts).
 *
 *   the key has not changed ──► the handler reads it in its shard
 *   it has changed ──► find its old entry ──► copy the value (value-copy.ts) ──► the handler reads the copy (old-copies.ts)
 *
 * Invariant 1: a shard's old blocks are read only after `hasEnded` returned false during the same latch acquisition.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { VersionView } from '../../../../native-free-shm/snapshots/block-versions.ts';
import { type CleanupSteps, latchFor } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import { isRangeError } from '../../../env/thrown.ts';
import { CopyTooLargeError, ValueCopy } from '../../../storage/keyspace/value-copy.ts';
import { ViewedEntry } from '../../../storage/keyspace/viewed-entry.ts';
import type { ShardVersions } from '../../../storage/shard/shard-versions.ts';
import type { Operation } from '../../api/records/operation.ts';
import type { LocalSlots } from '../../api/session/placement.ts';
import { type ReadView, ReadViewError, type ReadViewTable } from '../../api/session/read-view.ts';
import type { ClientViews } from './client-views.ts';
import { CopyOwner } from './old-copies.ts';

export const ENDED = 'SNAPSHOT The snapshot has ended: it exceeded snapshot-memory, or the data set was reloaded';
/** The number of copy steps that run immediately. A value that needs more steps is copied between commands. */
const STEPS_AT_ONCE = 8;
const VERSIONS_PER_STEP = 64;

/**
 * The data as it was when a client ran CLIENT SNAPSHOT ON. It ends early if it needs more than snapshot-memory or the
 * data is loaded again.
 */
export class ClientSnapshot implements ReadView {
  readonly atMs: number;
  readonly owner = new CopyOwner();
  /** The slots that the snapshot may read, or null if it may read all slots. */
  readonly slots: LocalSlots | null;
  /** True while a large value is being copied. The client's command waits meanwhile. */
  isCopying = false;
  private readonly readViews: ClientViews;
  private readonly versions: readonly ShardVersions[];
  private readonly epoch: number;
  /** The snapshot's reader handle in each shard, or 0 if another node serves the shard or the snapshot is closed. */
  private readonly readers: Handle[];
  /** The root of each table, by shard and database. */
  private readonly roots: Int32Array[];
  /** The number of internal keys, by shard and database. */
  private readonly internalKeys: number[][];
  private isClosed = false;

  /** Begins the snapshot. The latches of `shards` must be held. */
  constructor(readViews: ClientViews, shards: readonly number[], atMs: number, limitBytes: number) {
    const { versions, spaces } = readViews.access;
    this.readViews = readViews;
    this.atMs = atMs;
    this.slots = readViews.executor.ctx.placement?.localSlots() ?? null;
    this.versions = versions;
    this.epoch = Math.max(...versions.map((shard) => shard.lastEpoch)) + 1;
    this.readers = versions.map(() => 0);
    for (const shard of shards) this.readers[shard] = versions[shard].beginSnapshot(this.epoch, limitBytes);
    this.roots = spaces.map((ks) => ks.roots.slice(0, ks.databases));
    this.internalKeys = spaces.map((ks) => Array.from({ length: ks.databases }, (_, db) => ks.sizes.internalKeys(db)));
  }

  /** Returns true if the snapshot has ended. The answer is exact for the shards whose latches are held. */
  hasEnded(): boolean {
    return this.isClosed || this.readers.some((reader, shard) => reader !== 0 && this.hasEndedIn(shard));
  }

  private hasEndedIn(shard: number): boolean {
    return this.isClosed || this.readers[shard] === 0 || this.versions[shard].blocks.hasEnded(this.epoch);
  }

  private view(shard: number): VersionView {
    if (this.hasEndedIn(shard)) throw new ReadViewError(ENDED);
    return new VersionView(this.versions[shard].blocks, this.epoch);
  }

  private isMarked(shard: number, hash: number): boolean {
    return this.hasEndedIn(shard) || this.versions[shard].hasChanged(hash, this.epoch);
  }

  table(shard: number, db: number): ReadViewTable {
    const walk = new TableWalk(this.view(shard));
    walk.start(this.roots[shard][db] as Handle);
    return { walk, keys: new ViewedEntry(this.view(shard)), internalKeys: this.internalKeys[shard][db] };
  }

  hasChanged(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): boolean {
    if (this.isMarked(shard, hash)) return true;
    const ks = ctx.spaces[shard];
    const h = ks.find(db, hash, key, 0, key.length);
    return ks.unexpiredParts(h, this.atMs) !== ks.unexpiredParts(h, ctx.nowMs);
  }

  find(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): Handle {
    const { readViews } = this;
    if (!this.isMarked(shard, hash) || readViews.executor.versioned.writable.has(hash))
      return readViews.findUnchanged(ctx, shard, db, hash, key);
    const copy = this.beginCopy(shard, db, hash, key);
    if (copy !== null) while (!this.step(copy, db, key));
    if (this.isClosed) throw new ReadViewError(ENDED);
    return readViews.showCopy(ctx, shard, readViews.copies.find(this.owner, db, key));
  }

  /**
   * Copies a key's old value before a command that uses the key runs. Returns false if the value is large and is copied
   * in the background. The command must then wait while `isCopying` is true.
   */
  prepare(shard: number, db: number, hash: number, key: Buffer): boolean {
    if (this.hasEndedIn(shard) || !this.isMarked(shard, hash)) return true;
    const copy = this.beginCopy(shard, db, hash, key);
    if (copy === null) return true;
    for (let i = 0; i < STEPS_AT_ONCE; i++) if (this.step(copy, db, key)) return true;
    this.isCopying = this.owner.isPreparing = true;
    this.readViews.cleanup.addDuringOperation(this.copyRest(copy, shard, db, Buffer.from(key)));
    return false;
  }

  /** Starts to copy the key's old value. Returns null if there is a copy already, or if the key did not exist. */
  private beginCopy(shard: number, db: number, hash: number, key: Buffer): ValueCopy | null {
    const { copies } = this.readViews;
    if (copies.find(this.owner, db, key) !== 0) return null;
    const { walk, keys } = this.table(shard, db);
    walk.onlyBucket(walk.bucketOf(hash));
    for (let h = walk.next(); h !== 0; h = walk.next()) {
      keys.entry(h);
      if (key.compare(keys.keyBuf, keys.keyStart, keys.keyEnd) !== 0) continue;
      return keys.isExpiredAt(this.atMs) ? null : new ValueCopy(this.view(shard), h, copies.builder);
    }
    return null;
  }

  /**
   * Copies one chunk of the value, and calls `release` as soon as the latch is no longer needed. Returns true if the
   * copy is complete or the snapshot has ended.
   */
  private step(copy: ValueCopy, db: number, key: Buffer, release?: () => void): boolean {
    try {
      try {
        copy.read();
      } finally {
        release?.();
      }
      copy.build();
      if (copy.isRead) this.readViews.copies.add(this.owner, db, key, copy.value);
      return copy.isRead;
    } catch (error) {
      // A RangeError means that no buffer of that size could be allocated.
      if (!(error instanceof CopyTooLargeError || isRangeError(error))) throw error;
      copy.drop();
      this.close();
      return true;
    }
  }

  private *copyRest(copy: ValueCopy, shard: number, db: number, key: Buffer): CleanupSteps {
    const { readViews } = this;
    const latch = readViews.access.latches[shard];
    const release = (): void => latch.release();
    readViews.trimCopies();
    yield* readViews.freeDropped();
    for (;;) {
      while (!latchFor(latch)) yield false;
      if (this.hasEndedIn(shard)) {
        release();
        copy.drop();
        break;
      }
      if (this.step(copy, db, key, release)) break;
      yield true;
    }
    this.isCopying = false;
    readViews.wake();
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    const { access, cleanup } = this.readViews;
    for (const [shard, latch] of access.latches.entries()) {
      // If the latch is not free, defer the cleanup: this thread may hold it for a command that is reading old blocks.
      const isFree = latch.tryAcquire();
      const isDone = isFree && !this.endIn(shard);
      if (isFree) latch.release();
      if (!isDone) cleanup.addDuringOperation(this.endLater(shard));
    }
    this.readViews.forget(this, this.owner);
  }

  /** Ends the snapshot in a latched shard. Returns true if there are more old versions to free. */
  private endIn(shard: number): boolean {
    const { blocks } = this.versions[shard];
    if (this.readers[shard] !== 0 && !blocks.hasEnded(this.epoch)) blocks.end(this.readers[shard]);
    this.readers[shard] = 0;
    return blocks.collect(VERSIONS_PER_STEP);
  }

  private *endLater(shard: number): CleanupSteps {
    const latch = this.readViews.access.latches[shard];
    for (let hasMore = true; hasMore; yield true) {
      while (!latchFor(latch)) yield false;
      hasMore = this.endIn(shard);
      latch.release();
    }
  }
}
