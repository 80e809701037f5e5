/**
 * Wraps command handlers once versioning is enabled: marks the keys that a command changes, and redirects reads to the
 * connection's view. Each executor has one instance, which runs under the latches.
 */

import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { isHistoryKey } from '../../../storage/keyspace/own-keys.ts';
import type { Command } from '../../api/command.ts';
import { NOTHING_PREPARED, type Prepared } from '../../api/command-steps.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { extentOf, type HistoryEntry, type HistoryExtent } from '../../api/records/key-history.ts';
import type { KeyVersions } from '../../api/records/key-versions.ts';
import { type ReadView, ReadViewError } from '../../api/session/read-view.ts';
import { keysWithSpecs } from '../../api/spec/command-keys.ts';
import { FLAG, type KeySpec } from '../../api/spec/spec.ts';
import type { ShardRouter } from '../admit/shard-router.ts';

export const ONLY_IN_EXEC = 'SNAPSHOT A connection with a snapshot can only write inside MULTI ... EXEC';
export const UNNAMED_KEYS = 'SNAPSHOT A write on a snapshot must name all its keys';
const UNDECLARED_KEY = 'SNAPSHOT A script on a snapshot must declare the keys that it writes';

const isOnlyRead = (spec: KeySpec): boolean => spec.flags.includes('RO');

/** The parts of the Executor that this class uses. */
interface Executor {
  readonly ctx: OperationContext;
  readonly router: ShardRouter;
  mutations(): number;
}

/** Wraps the handlers of data commands while snapshots or histories are in use. */
export class VersionedCommands {
  /** The view that the commands of the running compound operation read, or null if they read the live data. */
  readView: ReadView | null = null;
  /**
   * The hashes of the keys that the operation may write. These keys have not changed since `readView` was opened, so
   * the operation reads them from the live data.
   */
  readonly writable = new Set<number>();
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly versions: KeyVersions;

  constructor(executor: Executor, versions: KeyVersions) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.versions = versions;
  }

  run(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared): void {
    const { ctx, readView } = this;
    if (command.isWrite) {
      const refusal = readView === null ? null : this.refuseWrite(command, args);
      return refusal === null ? this.write(command, args, reply, prepared) : reply.error(refusal);
    }
    if (readView !== null && (command.flagBits & FLAG.readonly) !== 0 && !this.isWritable(command, args))
      return this.readFromView(readView, command, args, reply);
    command.run!(ctx, args, reply, prepared);
    if (ctx.dirty > 0) this.markKeys(this.executor.router.keysOf(command, args));
  }

  private write(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared): void {
    const { ctx, executor, versions } = this;
    const keys = this.writtenKeys(command, args);
    const entries = versions.writesHistory ? this.historyEntries(command, args, keys) : null;
    const histories = versions.rules === null ? null : this.namedHistories(command, args, keys);
    const mutations = executor.mutations();
    command.run!(ctx, args, reply, prepared);
    const isRecorded = ctx.dirty > 0 || ctx.hasExplicitEffects;
    // Also mark the keys after changes that produce no record, such as updating a stream consumer's seen time.
    if (isRecorded || executor.mutations() !== mutations) this.markKeys(keys);
    if (isRecorded && entries !== null) for (const entry of entries) versions.keep(entry);
    if (isRecorded && ctx.origin.obeysUpstream && versions.rules !== null) this.expectEntries(args, keys);
    if (isRecorded && histories !== null)
      for (const { arg, length, lastMs } of histories)
        if (this.extentAt(args, arg).length < length)
          versions.markErased(
            ctx.spaces[ctx.shardOfArg[arg]],
            ctx.db,
            args.bytes(arg).toString('latin1'),
            ctx.hashes[arg],
            lastMs,
          );
  }

  /** Returns the written keys that are histories, each with its extent before the command. */
  private namedHistories(command: Command, args: Args, keys: number): (HistoryExtent & { arg: number })[] | null {
    const { ctx } = this;
    // A record that adds to a stream trims only entries that the retention time no longer covers.
    if (ctx.isRecord && command.spec.group === 'stream' && (command.flagBits & FLAG.denyoom) !== 0) return null;
    let histories = null;
    for (let i = 0; i < keys; i++) {
      const arg = this.executor.router.keyArgs[i];
      if (isHistoryKey(args.buf, args.starts[arg], args.ends[arg]) && ctx.commandShards.has(ctx.shardOfArg[arg]))
        (histories ??= []).push({ arg, ...this.extentAt(args, arg) });
    }
    return histories;
  }

  private extentAt({ buf, starts, ends }: Args, arg: number): HistoryExtent {
    const { spaces, shardOfArg, db, hashes } = this.ctx;
    const ks = spaces[shardOfArg[arg]];
    return extentOf(ks, ks.find(db, hashes[arg], buf, starts[arg], ends[arg]));
  }

  private expectEntries({ buf, starts, ends }: Args, keys: number): void {
    const { ctx } = this;
    for (let i = 0; i < keys; i++) {
      const arg = this.executor.router.keyArgs[i];
      this.versions.expectEntry(ctx.shardOfArg[arg], ctx.db, buf, starts[arg], ends[arg], ctx.usedMs);
    }
  }

  /** Works like ShardRouter.keysOf, without the keys that the command only reads. */
  private writtenKeys(command: Command, args: Args): number {
    const { router } = this.executor;
    if (command.oneKey) {
      router.keyArgs[0] = command.firstKey;
      return 1;
    }
    const keys = router.keysOf(command, args);
    if (keys <= 1 || !command.spec.keys.some(isOnlyRead)) return keys;
    let count = 0;
    for (const { at, spec } of keysWithSpecs(command, args)!) if (!isOnlyRead(spec)) router.keyArgs[count++] = at;
    return count;
  }

  /**
   * Marks the keys in the first `keys` elements of `router.keyArgs` as changed. If there are none, marks all keys of
   * the held shards.
   */
  private markKeys(keys: number): void {
    const { ctx } = this;
    const { shards } = this.versions;
    if (keys <= 0) for (const shard of ctx.commandShards) shards[shard].markAllKeys();
    for (let i = 0; i < keys; i++) {
      const arg = this.executor.router.keyArgs[i];
      // The command of a blocked client runs with only some of its shards.
      if (ctx.commandShards.has(ctx.shardOfArg[arg])) shards[ctx.shardOfArg[arg]].markKey(ctx.hashes[arg]);
    }
  }

  private historyEntries(command: Command, args: Args, keys: number): HistoryEntry[] {
    const { ctx } = this;
    const { otherDatabase } = command.spec;
    const entries: HistoryEntry[] = [];
    for (let i = 0; i < keys; i++) {
      const arg = this.executor.router.keyArgs[i];
      if (!ctx.commandShards.has(ctx.shardOfArg[arg])) continue;
      const ks = ctx.spaces[ctx.shardOfArg[arg]];
      const other = otherDatabase?.key === arg ? otherDatabase.number(args) : -1;
      for (const db of other >= 0 && other < ks.databases ? [ctx.db, other] : [ctx.db]) {
        const entry = this.versions.entryFor(ks, db, ctx.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);
        if (entry !== null) entries.push(entry);
      }
    }
    return entries;
  }

  // ---- on a snapshot

  private isWritable(command: Command, args: Args): boolean {
    if (this.writable.size === 0 || hasUnnamedKeys(command, args)) return false;
    const { router } = this.executor;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) if (!this.writable.has(this.ctx.hashes[router.keyArgs[i]])) return false;
    return true;
  }

  /**
   * Returns the error for a write while a snapshot is open, or null. Only commands called by scripts are rejected here,
   * because all other commands were checked before the operation started.
   */
  private refuseWrite(command: Command, args: Args): string | null {
    if (!this.ctx.inScript || this.isWritable(command, args)) return null;
    if (this.ctx.session!.multi === null) return ONLY_IN_EXEC;
    return hasUnnamedKeys(command, args) ? UNNAMED_KEYS : UNDECLARED_KEY;
  }

  private readFromView(readView: ReadView, command: Command, args: Args, reply: ReplyWriter): void {
    const { ctx } = this;
    const { nowMs } = ctx;
    const start = reply.pos;
    const { pinned } = ctx.large;
    ctx.readView = readView;
    ctx.nowMs = readView.atMs;
    try {
      (command.spec.runInView ?? command.run!)(ctx, args, reply, NOTHING_PREPARED);
    } catch (error) {
      if (!(error instanceof ReadViewError)) throw error;
      ctx.large.dropReplies(pinned);
      reply.rewind(start);
      reply.error(error.message);
    } finally {
      ctx.readView = null;
      ctx.nowMs = nowMs;
      ctx.ks = ctx.spaces[ctx.commandShards.ids[0]];
    }
  }
}

/** Returns true if the command declares no keys, or reads keys that are not among its arguments, as SORT BY can. */
export function hasUnnamedKeys({ spec }: Command, args: Args): boolean {
  return spec.keys.length === 0 || (spec.readsUnnamedKeys?.(args) ?? null) !== null;
}
