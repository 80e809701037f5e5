/**
 * Notifies clients of changed keys: WATCH, blocked clients, then subscribers and client-side caches. Runs under the
 * latches of the operation, after its effects are published, and never blocks.
 */

import { HASH_EVENT, type KeyEvent, LIFECYCLE_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { InterestTable } from '../../storage/shard/interest-table.ts';
import { INTEREST, NOTIFY, SHARD } from '../../storage/shard/shared-memory.ts';
import type { ChangeListeners, OperationContext } from '../api/operation-context.ts';
import { changesValue } from '../pubsub/change-pushes.ts';
import type { PushHub } from '../pubsub/push-hub.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { DeferredReports } from './account/deferred-reports.ts';
import type { LocalExpiries } from './maintenance/local-expiries.ts';
import type { ReadyKeys } from './waiting/ready-keys.ts';

const NO_KEY = Buffer.alloc(0);
/** An internal event that stands for flushing a whole database. It is never sent to clients. */
const FLUSHED: KeyEvent = { name: 'flushed', nameBytes: Buffer.alloc(0), classBit: 0, index: -1 };

/** The ChangeListeners of a worker's commands. A command context calls them; handlers do not. */
export class ModificationNotifier implements ChangeListeners {
  private readonly tables: readonly InterestTable[];
  private readonly pushes: PushHub;
  private readonly readyKeys: ReadyKeys;
  private readonly localExpiries: LocalExpiries;
  private readonly reports: DeferredReports;
  /** True if the current operation has flushed a database while clients use tracking. */
  private flushed = false;

  /** `tables` contains the interest table of each shard. */
  constructor(
    tables: readonly InterestTable[],
    pushes: PushHub,
    readyKeys: ReadyKeys,
    localExpiries: LocalExpiries,
    reports: DeferredReports,
  ) {
    this.reports = reports;
    this.localExpiries = localExpiries;
    this.tables = tables;
    this.pushes = pushes;
    this.readyKeys = readyKeys;
  }

  flushing(ctx: OperationContext, ks: Keyspace, db: number): void {
    if (this.watchesIn(ctx, ks.shard)) this.tables[ks.shard].flushing(db);
    this.pushes.changes.forgetShard(ks.shard);
    const { anyTracking } = this.pushes.changes;
    if (waitersIn(ctx, ks.shard) && this.readyKeys.flushing(ks.shard, db)) recordReady(ctx, ks, db);
    if (this.flushed || !anyTracking) return;
    this.flushed = true;
    // Signal a placeholder key, because `touched` is called only if a key was modified.
    ctx.signalKeyEvent(ks, db, NO_KEY, 0, 0, FLUSHED);
  }

  swapping(ctx: OperationContext, ks: Keyspace, a: number, b: number): void {
    if (this.watchesIn(ctx, ks.shard)) this.tables[ks.shard].swapping(a, b, ctx.nowMs);
    if (!waitersIn(ctx, ks.shard)) return;
    if (this.readyKeys.swapping(ks.shard, a, b)) recordReady(ctx, ks, a);
    if (b < ks.databases && this.readyKeys.swapping(ks.shard, b, a)) recordReady(ctx, ks, b);
  }

  touched(ctx: OperationContext): void {
    const { modified } = ctx;
    let localEvents = 0;
    let invalidatedBy = Number.NaN;
    for (let i = 0; i < modified.count; i++) {
      const ks = modified.spaces[i];
      const event = modified.events[i];
      if (event === FLUSHED) continue;
      const start = modified.starts[i];
      const end = modified.ends[i];
      const hash = modified.hashes[i];
      // Invalidate a repeated key only once, because a script may change the same key many times.
      if (!modified.repeatsKey(i) || modified.dbs[i] !== modified.dbs[i - 1]) invalidatedBy = Number.NaN;
      if (this.watchesIn(ctx, ks.shard))
        this.tables[ks.shard].touched(modified.dbs[i], hash, modified.bytes, start, end);
      if (waitersIn(ctx, ks.shard)) this.readyKeys.changed(ks.shard, modified.dbs[i], hash, modified.bytes, start, end);
      if ((ctx.listening & NOTIFY.localWrites) !== 0 && !ctx.origin.obeysUpstream) {
        this.localExpiries.record(ks, modified.dbs[i], hash, modified.bytes, start, end);
        if (!isByServer(event) && localEvents++ === 0) ctx.counters[COUNTER.localWrites]++;
      }
      const by = isByServer(event) ? -1 : this.pushes.reads.client;
      this.pushes.changes.changed(
        ks.shard,
        modified.dbs[i],
        event,
        hash,
        modified.bytes,
        start,
        end,
        by,
        by === invalidatedBy,
      );
      if (changesValue(event)) invalidatedBy = by;
    }
    if (this.flushed) {
      this.flushed = false;
      this.pushes.changes.invalidateAll();
    }
    modified.clear();
    this.readyKeys.serve();
  }

  missed(ctx: OperationContext, ks: Keyspace, arg: number): void {
    const { args, db } = ctx;
    const { signalsMisses } = ctx.settings;
    if (signalsMisses) this.reports.enforceLimit(args.length(arg));
    if (signalsMisses && this.reports.isDeferring) this.deferMiss(ks.shard, db, args.bytes(arg));
    else this.pushMiss(ks.shard, db, args.buf, args.starts[arg], args.ends[arg]);
  }

  private deferMiss(shard: number, db: number, key: Buffer): void {
    this.reports.add(key.length, () => this.pushMiss(shard, db, key, 0, key.length));
  }

  private pushMiss(shard: number, db: number, buf: Buffer, start: number, end: number): void {
    this.pushes.changes.changed(shard, db, LIFECYCLE_EVENT.keymiss, 0, buf, start, end, -1);
  }

  private watchesIn(ctx: OperationContext, shard: number): boolean {
    return (ctx.headerWords[shard][SHARD.interest] & INTEREST.watches) !== 0;
  }
}

/** Returns true for expiry and eviction events, which no client requested even if a client's command triggered them. */
function isByServer(event: KeyEvent | null): boolean {
  return event === LIFECYCLE_EVENT.expired || event === LIFECYCLE_EVENT.evicted || event === HASH_EVENT.hexpired;
}

/** Signals a placeholder key, so that `touched` is called and serves the blocked clients. */
function recordReady(ctx: OperationContext, ks: Keyspace, db: number): void {
  ctx.signalKeyEvent(ks, db, NO_KEY, 0, 0, FLUSHED);
}

function waitersIn(ctx: OperationContext, shard: number): boolean {
  return (ctx.headerWords[shard][SHARD.interest] & INTEREST.waiters) !== 0;
}
