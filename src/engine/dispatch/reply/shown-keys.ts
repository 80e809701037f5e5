/**
 * Determines the journal positions on which a command's reply depends, and records the keys that the command changed
 * (rule "replies wait for their keys"). Runs under the latches.
 *
 * Invariant 1: a command with REACH.keys reads and changes only the keys in its arguments. Any other command may use
 *              every key of its shards.
 */

import type { Args } from '../../../resp/args.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { POLICY } from '../../../storage/journal/journal-memory.ts';
import type { Command } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { KeyChanges } from '../../api/records/key-changes.ts';
import { REACH } from '../../api/spec/command-info.ts';
import type { ShardRouter } from '../admit/shard-router.ts';
import { HEAD, type ReplyDependencies } from './reply-dependencies.ts';

/**
 * Stores the journal positions in ReplyDependencies. Call `touch` for each latched shard, and `record` after each
 * command.
 */
export class ShownKeys {
  private readonly ctx: OperationContext;
  private readonly journals: readonly Journal[];
  private readonly router: ShardRouter;
  private readonly dependencies: ReplyDependencies;

  constructor(
    ctx: OperationContext,
    journals: readonly Journal[],
    router: ShardRouter,
    dependencies: ReplyDependencies,
  ) {
    this.ctx = ctx;
    this.journals = journals;
    this.router = router;
    this.dependencies = dependencies;
  }

  /** Records that the operation uses `shard`, so replies may have to wait for its journal. Call after `ctx.begin`. */
  touch(shard: number): void {
    this.dependencies.touch(shard, this.atStart(shard));
  }

  /** Works like `touch` for all shards of a command. */
  touchCommand(command: Command, args: Args): void {
    const { ctx } = this;
    if (ctx.rules !== null) this.touchByDurabilityRule(command, args);
    else for (let i = 0; i < ctx.commandShards.count; i++) this.touch(ctx.commandShards.ids[i]);
  }

  /**
   * Like `touch`, but each key's durability rule decides whether the reply waits for an fsync
   * (rule "durable before visible", rule "durability by key").
   */
  touchByDurabilityRule(command: Command, args: Args): void {
    const { ctx, router, dependencies } = this;
    for (let i = 0; i < ctx.commandShards.count; i++)
      dependencies.mark(ctx.commandShards.ids[i], this.atStart(ctx.commandShards.ids[i]));
    const keys = router.keysOf(command, args);
    const rules = ctx.rules!;
    const showsAnyKey = keys <= 0 || (command.spec.readsUnnamedKeys?.(args) ?? null) !== null;
    // The second database of MOVE and COPY can have a rule of its own.
    if (showsAnyKey || (rules.hasDatabases && command.spec.otherDatabase !== undefined)) {
      for (const shard of ctx.commandShards) dependencies.waits[shard] = 1;
      return;
    }
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      const shard = ctx.shardOfArg[arg];
      const policy = rules.policyOf(ctx.db, args.buf, args.starts[arg], args.ends[arg], this.journals[shard].policy);
      if (policy === POLICY.always) dependencies.waits[shard] = 1;
    }
  }

  /**
   * Returns the journal position of a latched shard on which an operation depends even before it uses a key. For
   * example, FCALL depends on an earlier FUNCTION LOAD. Call it after `ctx.begin`.
   */
  private atStart(shard: number): number {
    if (this.ctx.changes === null) return HEAD;
    if (!this.ctx.mayUse(shard)) return 0;
    this.dependencies.ledger?.use(shard);
    const journal = this.journals[shard];
    return journal.changes.lastChangeOfAll(journal.latchedHead());
  }

  /**
   * Records the keys of a command that has run. `additions` is the value of `changes.additions` before the command. The
   * two differ if the command deleted an expired key.
   */
  record(command: Command, args: Args, changes: KeyChanges, additions: number): void {
    const { ctx, router } = this;
    const hasChanged = ctx.dirty > 0 || ctx.hasExplicitEffects || changes.additions !== additions;
    if (command.oneKey) return this.markKey(command.firstKey, changes, hasChanged);
    const keys = command.reach === REACH.keys ? router.keysOf(command, args) : 0;
    for (let i = 0; i < keys; i++) this.markKey(router.keyArgs[i], changes, hasChanged);
    if (keys > 0) return;
    for (let i = 0; i < ctx.commandShards.count; i++) {
      if (hasChanged) changes.addAll(ctx.commandShards.ids[i]);
      this.dependencies.mark(ctx.commandShards.ids[i], HEAD);
    }
  }

  private markKey(arg: number, changes: KeyChanges, hasChanged: boolean): void {
    const { ctx } = this;
    const shard = ctx.shardOfArg[arg];
    const hash = ctx.hashes[arg];
    if (hasChanged) changes.addKey(shard, hash);
    // The reply of a blocked client belongs to another quantum, and not all of its shards are latched.
    if (ctx.servesWaiter) return;
    const journal = this.journals[shard];
    this.dependencies.mark(shard, hasChanged ? HEAD : journal.changes.lastChange(hash, journal.latchedHead()));
  }
}
