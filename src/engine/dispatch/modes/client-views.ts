/** Manages the read views of one thread's clients, and the cache of old values that these views share. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CleanupSteps, DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import { snapshotMemoryBound } from '../../../config/snapshot-bound.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import type { Operation } from '../../api/records/operation.ts';
import type { ReadView, ReadViewOpener } from '../../api/session/read-view.ts';
import type { Session } from '../../api/session/session.ts';
import type { Executor } from '../executor.ts';
import { ClientSnapshot } from './client-snapshot.ts';
import { HistoryView } from './history-view.ts';
import { type CopyOwner, OldCopies } from './old-copies.ts';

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
