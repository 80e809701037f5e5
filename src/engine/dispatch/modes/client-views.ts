/** Manages the read views of one thread's clients, and the cache of old values that these views share. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { VersionView } from '../../../../native-free-shm/snapshots/block-versions.ts';
import {
  type CleanupSteps,
  type DeferredCleanup,
  latchFor,
} from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import { snapshotMemoryBound } from '../../../config/snapshot-bound.ts';
import { isRangeError } from '../../../env/thrown.ts';
import { typeName } from '../../../storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import { historyKey } from '../../../storage/keyspace/own-keys.ts';
import { isPayload, PAYLOAD_TAIL_BYTES, payloadType } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RdbValueReader, READ } from '../../../storage/keyspace/rdb/rdb-value-reader.ts';
import { CopyTooLargeError, type DetachedValue, ValueCopy } from '../../../storage/keyspace/value-copy.ts';
import { ViewedEntry } from '../../../storage/keyspace/viewed-entry.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { ShardVersions } from '../../../storage/shard/shard-versions.ts';
import { SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import { RdbReader } from '../../../storage/types/encodings/rdb-reader.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { hasEntryBy, NO_KEY, type OldValue, valueInHistory } from '../../api/records/key-history.ts';
import type { Operation } from '../../api/records/operation.ts';
import type { LocalSlots } from '../../api/session/placement.ts';
import { type ReadView, ReadViewError, type ReadViewOpener, type ReadViewTable } from '../../api/session/read-view.ts';
import type { Session } from '../../api/session/session.ts';
import type { Executor } from '../run/executor.ts';
import { CopyOwner, OldCopies } from './old-copies.ts';

const BLOCKS_PER_STEP = 64;

function servedShards(ctx: Operation): number[] {
  return Array.from(ctx.commandShards).filter((shard) => ctx.mayUse(shard));
}

/** Opens and tracks the views of one thread's clients (CLIENT SNAPSHOT ON and AT). */
export class ClientViews implements ReadViewOpener {
  readonly access: ShardAccess;
  readonly executor: Executor;
  readonly cleanup: DeferredCleanup;
  /** Wakes this thread, so that it retries the commands that wait. */
  readonly wake: () => void;
  private readonly open = new Set<ReadView>();
  private oldCopies: OldCopies | null = null;
  private limitBytes = 0;
  private isFreeing = false;

  constructor(access: ShardAccess, executor: Executor, cleanup: DeferredCleanup, wake: () => void) {
    this.access = access;
    this.executor = executor;
    this.cleanup = cleanup;
    this.wake = wake;
  }

  get count(): number {
    return Math.max(...this.access.versions.map(({ blocks }) => blocks.readers));
  }

  get keptBytes(): number {
    return this.access.versions.reduce((bytes, { blocks }) => bytes + blocks.neededBytes, 0);
  }

  /** The copies of old values. They may be used only while a view is open. */
  get copies(): OldCopies {
    return this.oldCopies!;
  }

  snapshot(ctx: Operation, session: Session): ReadView | null {
    const shards = servedShards(ctx);
    if (!shards.every((shard) => this.access.versions[shard].blocks.hasCapacity())) return null;
    this.prepare(session);
    this.cleanup.expect(this.access.latches.length);
    const readView = new ClientSnapshot(this, shards, ctx.nowMs, this.limitBytes);
    this.open.add(readView);
    return readView;
  }

  history(ctx: Operation, session: Session, atMs: number): ReadView {
    this.prepare(session);
    // Advance the shards' time past `atMs`, so that no later change gets that timestamp (rule "time per shard").
    if (ctx.nowMs <= atMs)
      for (const shard of servedShards(ctx)) this.access.headers[shard].f64[SHARD_F64.newestMs] = atMs + 1;
    const readView = new HistoryView(this, atMs);
    this.open.add(readView);
    return readView;
  }

  private prepare({ server }: Session): void {
    // Allocate now, so that a lack of address space makes this command fail instead of a later read.
    this.oldCopies ??= new OldCopies(this.access.spaces);
    this.executor.ctx.versions!.switchOn();
    this.limitBytes = snapshotMemoryBound(server.settings, this.access.liveBytes());
  }

  /**
   * Implements ReadView.find for an unchanged key: returns its entry in the live shard, or 0 if it is absent or
   * expired.
   */
  findUnchanged(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): Handle {
    const ks = (ctx.ks = ctx.spaces[shard]);
    const h = ks.find(db, hash, key, 0, key.length);
    return h === 0 || ctx.isExpired(ks, h) ? 0 : h;
  }

  /**
   * Implements ReadView.find for a changed key: points `ctx.ks` at the keyspace that holds its copy, and returns
   * `entry`, which is the copy's entry or 0 if the key did not exist.
   */
  showCopy(ctx: Operation, shard: number, entry: Handle): Handle {
    ctx.ks = entry === 0 ? ctx.spaces[shard] : this.copies.ks;
    ctx.ks.clock = ctx.spaces[shard].clock;
    return entry;
  }

  /** Drops the copies beyond the limit. Call it only between commands. */
  trimCopies(): void {
    if (this.oldCopies === null) return;
    this.oldCopies.trim(this.limitBytes / this.access.owners.inService);
    if (this.isFreeing || this.oldCopies.builder.values.objectsPending === 0) return;
    this.isFreeing = true;
    this.cleanup.addDuringOperation(this.freeDropped());
  }

  *freeDropped(): Generator<boolean, void> {
    while (this.oldCopies?.builder.freeDropped(BLOCKS_PER_STEP)) yield true;
    this.isFreeing = false;
  }

  /** Forgets a view that has closed, and drops its copies. */
  forget(readView: ReadView, owner: CopyOwner): void {
    owner.isPreparing = false;
    if (owner.copies.size > 0) this.cleanup.addDuringOperation(this.dropCopies(readView, owner));
    else this.open.delete(readView);
  }

  private *dropCopies(readView: ReadView, owner: CopyOwner): CleanupSteps {
    for (const copy of owner.copies.values()) {
      this.copies.drop(copy);
      yield true;
    }
    this.open.delete(readView);
  }

  /**
   * Closes each snapshot that has ended in any shard, so that it ends in all shards, and trims the copies. Called
   * periodically.
   */
  sweep(): void {
    for (const readView of this.open) if (readView instanceof ClientSnapshot && readView.hasEnded()) readView.close();
    if (this.open.size === 0) this.oldCopies?.releasePages();
    this.trimCopies();
  }

  get holdsPages(): boolean {
    return this.oldCopies?.builder.arena.holdsPages === true;
  }
}

// ---- CLIENT SNAPSHOT ON
//
// CLIENT SNAPSHOT ON: reads the old block versions of every shard (native-free-shm/snapshots/block-versions.ts).
//
//   the key has not changed ──► the handler reads it in its shard
//   it has changed ──► find its old entry ──► copy the value (value-copy.ts) ──► the handler reads the copy (old-copies.ts)
//
// Invariant 1: a shard's old blocks are read only after `hasEnded` returned false during the same latch acquisition.

export const ENDED = 'SNAPSHOT The snapshot has ended: it exceeded snapshot-memory, or the data set was reloaded';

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
    return { walk, keys: new ViewedEntry(this.view(shard), undefined), internalKeys: this.internalKeys[shard][db] };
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
    for (let i = 0; i < THRESHOLDS.oldCopyStepsAtOnce; i++) if (this.step(copy, db, key)) return true;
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
      return keys.isExpiredAt(this.atMs)
        ? null
        : new ValueCopy(this.view(shard), h, copies.builder, this.readViews.access.compressor.decoder);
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
    return blocks.collect(THRESHOLDS.collectedVersionsPerStep);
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

// ---- CLIENT SNAPSHOT AT
//
// CLIENT SNAPSHOT AT: reads past values from the histories of keys (src/engine/api/records/key-history.ts). Unlike
// CLIENT SNAPSHOT ON, it retains nothing in the shards.

const NO_RULE = 'NOHISTORY No history-rule matches the key';
const TOO_EARLY = 'NOHISTORY The history of the key does not reach back to that time';
const NO_VALUE = 'NOHISTORY The value that the key had at that time was not kept';
const NO_LISTS = 'NOHISTORY Keys cannot be listed or counted after CLIENT SNAPSHOT AT';

/**
 * A view of the data at unix time `atMs`. Throws ReadViewError if a key's history does not cover that time, or if a
 * command lists keys.
 */
class HistoryView implements ReadView {
  readonly atMs: number;
  private readonly readViews: ClientViews;
  private readonly owner = new CopyOwner();

  constructor(readViews: ClientViews, atMs: number) {
    this.readViews = readViews;
    this.atMs = atMs;
  }

  find(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): Handle {
    const { readViews, owner } = this;
    const { rules } = readViews.executor.ctx.versions!;
    if (rules === null || rules.keepMs(db, key, 0, key.length) === 0) throw new ReadViewError(NO_RULE);
    const { f64 } = readViews.access.headers[shard];
    const nowMs = f64[SHARD_F64.newestMs];
    if (!rules.reaches(db, key, this.atMs, nowMs, f64[SHARD_F64.setBackToMs])) throw new ReadViewError(TOO_EARLY);
    const { gaps } = readViews.access.versions[shard];
    // A gap in the future is from before the clock was set back.
    const isBefore = (gapMs: number): boolean =>
      this.atMs < gapMs && (gapMs <= nowMs || f64[SHARD_F64.setBackToMs] === 0);
    if (isBefore(gaps.brokenMs(db))) throw new ReadViewError(TOO_EARLY);
    const name = historyKey(key, 0, key.length);
    const nameHash = ctx.spaces[shard].hasher.hash(name, 0, name.length);
    const mayLackEntries = isBefore(gaps.replacedMs(db)) || isBefore(gaps.erasedMs(nameHash));
    if (mayLackEntries && !hasEntryBy(ctx.spaces[shard], db, nameHash, name, this.atMs))
      throw new ReadViewError(TOO_EARLY);
    const old = valueInHistory(ctx, ctx.spaces[shard], db, key, this.atMs);
    if (old === null) return readViews.findUnchanged(ctx, shard, db, hash, key);
    if (old.type === NO_KEY.type || (old.expires >= 0 && old.expires <= this.atMs))
      return readViews.showCopy(ctx, shard, 0);
    const { copies } = readViews;
    const entry = copies.find(owner, db, key) || copies.add(owner, db, key, this.restore(old, ctx.spaces[shard].clock));
    return readViews.showCopy(ctx, shard, entry);
  }

  /**
   * Rebuilds a value from its history entry. Clients can write to a history, so the entry is validated like a RESTORE
   * payload.
   */
  private restore(old: OldValue, clock: number): DetachedValue {
    const bytes = Buffer.from(old.value, 'latin1');
    const facts = { expiry: Math.max(old.expires, -1), clock, isRaw: false };
    if (old.type === typeName(TYPE_STRING)) return { ...facts, type: TYPE_STRING, text: bytes, root: 0, encoding: 0 };
    if (!isPayload(bytes, 0, bytes.length)) throw new ReadViewError(NO_VALUE);
    const reader = new RdbValueReader(this.readViews.copies.builder);
    reader.keepsForm = true;
    const from = new RdbReader(bytes, 1, bytes.length - PAYLOAD_TAIL_BYTES);
    from.allowsRepeatedFields = true;
    if (reader.read(payloadType(bytes, 0, bytes.length), from) !== READ.ok || reader.root === 0)
      throw new ReadViewError(NO_VALUE);
    return { ...facts, type: reader.type, text: null, root: reader.root, encoding: reader.encoding };
  }

  table(): never {
    throw new ReadViewError(NO_LISTS);
  }

  hasChanged(): boolean {
    return true;
  }

  close(): void {
    this.readViews.forget(this, this.owner);
  }
}
