/**
 * Finds the *route* of a command: its shards (`ctx.commandShards`), and the hash and shard of each key argument. No
 * other code changes a route.
 *
 * A pipeline batch routes its commands before it acquires its latches, so that only the multi-key commands of its
 * transactions hash keys under them. A single-key command keeps its route in its Args, and the routes of multi-key
 * commands are saved here:
 *
 *   saved, for each command:   number of shards │ shards │ hash and shard of argument 1, 2, …
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import type { Args } from '../../../resp/args.ts';
import { MAX_KEY_BYTES } from '../../../storage/keyspace/entry.ts';
import { Prefetcher } from '../../../storage/keyspace/prefetcher.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import type { ReadonlyShardList, ShardList } from '../../../storage/shard/shard-list.ts';
import { ShardSet } from '../../../storage/shard/shard-set.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { ERR } from '../../api/errors.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { type CommandInfo, REACH } from '../../api/spec/command-info.ts';
import { keyPositions } from '../../api/spec/command-keys.ts';
import { SHARD_CHOICE } from '../../api/spec/spec.ts';

/** Outcomes of `route` that are not a shard. */
export const SEVERAL_SHARDS = -1;
const KEY_TOO_LONG = -2;
const CROSS_REGION = -3;

/** The number of keys of a multi-key command that are prefetched together. */
const KEYS_AHEAD = 32;
const WORDS_PER_ARGUMENT = 3;

/** Returns the error for an outcome of `route` below SEVERAL_SHARDS. */
export function routeError(outcome: number): string {
  if (outcome === CROSS_REGION) return ERR.CROSS_REGION;
  if (outcome !== KEY_TOO_LONG) throw new Error(`${outcome} is not a routing error code`);
  return `ERR key is too long: ${MAX_KEY_BYTES} bytes at most`;
}

/** Routes commands to their shards, and stores the result in one OperationContext. It needs no latch. */
export class ShardRouter {
  /** The indexes of the key arguments that `keysOf` has found. */
  keyArgs = new Int32Array(64);
  private readonly ctx: OperationContext;
  private readonly hasher: HalfSipHash;
  private readonly shards: number;
  private readonly needsSlots: boolean;
  private readonly shardOfSlot: Uint8Array;
  private readonly selected: ShardList;
  private readonly needed = new ShardSet();
  private readonly prefetcher = new Prefetcher(KEYS_AHEAD);
  private readonly saved = new Int32Array(THRESHOLDS.savedArguments * WORDS_PER_ARGUMENT);
  private savedWords = 0;

  constructor(ctx: OperationContext, hasher: HalfSipHash) {
    this.ctx = ctx;
    this.selected = ctx.commandShards as ShardList;
    this.hasher = hasher;
    this.shards = ctx.spaces.length;
    this.needsSlots = this.shards > 1 || ctx.spaces[0].slots !== null;
    this.shardOfSlot = ctx.shardOfSlot;
  }

  /** Computes hash and shard of key argument `arg`. Returns the shard or KEY_TOO_LONG. */
  private locate(args: Args, arg: number): number {
    const ctx = this.ctx;
    const start = args.starts[arg];
    const end = args.ends[arg];
    if (args.located === arg) {
      ctx.hashes[arg] = args.keyHash;
      return (ctx.shardOfArg[arg] = args.keyShard);
    }
    if (end - start > MAX_KEY_BYTES) return KEY_TOO_LONG;
    ctx.hashes[arg] = this.hasher.hash(args.buf, start, end);
    return (ctx.shardOfArg[arg] = this.shards === 1 ? 0 : this.shardOfSlot[slotOf(args.buf, start, end)]);
  }

  /**
   * Stores hash and shard of key argument `arg` in `args`, before the command runs. Returns -1 if the argument is
   * missing or too long.
   */
  locateAhead(args: Args, arg: number): number {
    if (arg >= args.count) return -1;
    const start = args.starts[arg];
    const end = args.ends[arg];
    if (end - start > MAX_KEY_BYTES) return -1;
    args.keyHash = this.hasher.hash(args.buf, start, end);
    args.located = arg;
    return (args.keyShard = this.needsSlots ? this.shardOfSlot[(args.keySlot = slotOf(args.buf, start, end))] : 0);
  }

  /**
   * Writes the command's shards to `ctx.commandShards`. Returns the shard if there is only one, SEVERAL_SHARDS, or a
   * code for `routeError`. A command with invalid arguments is routed to shard 0, where its handler replies with the
   * error.
   */
  route(command: CommandInfo, args: Args, db: number): number {
    if (!command.oneKey) return this.routeMany(command, args, db);
    const shard = this.locate(args, command.firstKey);
    return shard < 0 ? shard : this.selectShard(shard);
  }

  /**
   * Works like `route` for a record of the journal of shard `own`: it applies to that shard only, even if the command
   * uses others.
   */
  routeReplay(command: CommandInfo, args: Args, db: number, own: number): number {
    if (command.reach === REACH.keys) return this.route(command, args, db);
    if (command.reach === REACH.chosen) this.routeKeys(command, args, db);
    return this.selectShard(own);
  }

  /** Routes a step, or background work, to one shard. Returns that shard. */
  selectShard(shard: number): number {
    this.selected.setOne(shard);
    return shard;
  }

  /** Routes EXEC or a script to the shards of all its commands, or background work to several shards. */
  selectShards(shards: ReadonlyShardList): void {
    this.selected.copy(shards);
  }

  private routeMany(command: CommandInfo, args: Args, db: number): number {
    if (command.reach === REACH.all) {
      const isTooLong = command.spec.keys.length > 0 && this.routeKeys(command, args, db) === KEY_TOO_LONG;
      return isTooLong ? KEY_TOO_LONG : this.selectAllShards();
    }
    if (command.reach === REACH.chosen) {
      const shard = command.spec.shardChoice!(args, this.ctx.spaces, db, this.shardOfSlot);
      if (shard === SHARD_CHOICE.all) return this.selectAllShardsWithKeys(command, args, db);
      if (shard !== SHARD_CHOICE.keys) return this.selectShard(shard);
    }
    return this.routeKeys(command, args, db);
  }

  private routeKeys(command: CommandInfo, args: Args, db: number): number {
    const shard = this.routeAhead(command, args, db);
    this.prefetch();
    return shard;
  }

  /** Prefetches the keys that `routeAhead` has left, unless there is only one, whose lookup follows anyway. */
  prefetch(): void {
    if (this.prefetcher.count > 1) this.prefetcher.run();
    this.prefetcher.count = 0;
  }

  /**
   * Works like `route` for a command that reaches only its keys. The caller must call `prefetch` afterwards, and may
   * route more commands before that, so that their cache misses overlap.
   */
  private routeAhead(command: CommandInfo, args: Args, db: number): number {
    const { ctx, needed, selected } = this;
    const keys = this.keysOf(command, args);
    // The arguments are invalid. Any shard will do, because the handler replies with an error before it looks up a key.
    if (keys < 0) return this.selectShard(0);
    needed.clear();
    for (let i = 0; i < keys; i++) {
      const arg = this.keyArgs[i];
      const shard = this.locate(args, arg);
      if (shard < 0) return shard;
      needed.add(shard);
      this.prefetcher.add(ctx.spaces[shard], db, ctx.hashes[arg]);
    }
    selected.copySet(needed);
    if (selected.count === 0) return this.selectShard(0);
    return selected.count === 1 ? selected.ids[0] : SEVERAL_SHARDS;
  }

  /**
   * Routes a multi-key command of a pipeline batch, and sets `args.keyShard` to its only shard or to SEVERAL_SHARDS.
   * Returns false if there is no room or the command cannot be routed. Call `forgetSaved` before the first command of
   * a batch, and `prefetch` after the last.
   */
  save(command: CommandInfo, args: Args, db: number): boolean {
    const { saved, selected, ctx, savedWords: start } = this;
    if (start + args.count * WORDS_PER_ARGUMENT > saved.length) return false;
    args.keyShard = this.routeAhead(command, args, db);
    if (args.keyShard < SEVERAL_SHARDS) return false;
    this.savedWords += args.count * WORDS_PER_ARGUMENT;
    let at = start;
    saved[at++] = selected.count;
    for (let i = 0; i < selected.count; i++) saved[at++] = selected.ids[i];
    for (let arg = 1; arg < args.count; arg++) {
      saved[at++] = ctx.hashes[arg];
      saved[at++] = ctx.shardOfArg[arg];
    }
    args.savedRoute = start;
    return true;
  }

  forgetSaved(): void {
    this.savedWords = 0;
  }

  /** Returns the number of shards of a saved route. */
  savedShardCount({ savedRoute }: Args): number {
    return this.saved[savedRoute];
  }

  /** Returns shard number `i` of a saved route. */
  savedShard({ savedRoute }: Args, i: number): number {
    return this.saved[savedRoute + 1 + i];
  }

  /** Adds the shards of a saved route to `set`. */
  addSaved(args: Args, set: ShardSet): void {
    for (let i = 0; i < this.savedShardCount(args); i++) set.add(this.savedShard(args, i));
  }

  /** Works like `route` for a command whose only key has been located, or whose route is saved. */
  restore(args: Args): void {
    const { saved, selected } = this;
    const { hashes, shardOfArg } = this.ctx;
    const { located } = args;
    if (located !== 0) {
      selected.setOne((shardOfArg[located] = args.keyShard));
      hashes[located] = args.keyHash;
      return;
    }
    let at = args.savedRoute;
    selected.count = 0;
    for (let left = saved[at++]; left > 0; left--) selected.add(saved[at++]);
    for (let arg = 1; arg < args.count; arg++) {
      hashes[arg] = saved[at++];
      shardOfArg[arg] = saved[at++];
    }
  }

  /**
   * Fills `part` with the name of a command whose route is saved and with its keys in `shard`, and routes `part`. Each
   * key is the first of `step` arguments.
   */
  restorePart(whole: Args, step: number, shard: number, part: Args): void {
    const { saved } = this;
    const { hashes, shardOfArg } = this.ctx;
    const { starts, ends } = whole;
    const base = whole.savedRoute + this.savedShardCount(whole) - 1;
    let count = 1;
    for (let key = 1; key < whole.count; key += step) {
      if (saved[base + 2 * key + 1] !== shard) continue;
      hashes[count] = saved[base + 2 * key];
      shardOfArg[count] = shard;
      for (let arg = key; arg < key + step; arg++) {
        part.starts[count] = starts[arg];
        part.ends[count++] = ends[arg];
      }
    }
    part.buf = whole.buf;
    part.starts[0] = starts[0];
    part.ends[0] = ends[0];
    part.count = count;
    this.selected.setOne(shard);
  }

  /** Selects all shards, and also computes the hash and shard of each key. */
  private selectAllShardsWithKeys(command: CommandInfo, args: Args, db: number): number {
    const shard = this.routeKeys(command, args, db);
    // The patterns of SORT can name keys of any region.
    if (this.ctx.hasRegions && command.spec.keys.length > 0) return CROSS_REGION;
    return shard === KEY_TOO_LONG ? shard : this.selectAllShards();
  }

  private readonly mayUse = (shard: number): boolean => this.ctx.mayUse(shard);

  private selectAllShards(): number {
    this.selected.select(this.mayUse);
    return this.shards === 1 ? 0 : SEVERAL_SHARDS;
  }

  /**
   * Returns the number of keys of a command, or -1 if the arguments are wrong. Writes their argument indexes to
   * `keyArgs`.
   */
  keysOf(command: CommandInfo, args: Args): number {
    // Routing allocates nothing for these commands, and later callers cannot handle a failed allocation.
    if (command.oneKey || command.spec.keys.length === 0) return keyPositions(command, args, this.keyArgs);
    this.reserveFor(args);
    return keyPositions(command, args, this.keyArgs);
  }

  /**
   * Allocates what `keysOf` needs for `args`, or throws. Call it for a request that is not routed by its keys, before
   * its latches are acquired: a failed allocation under a latch ends the process.
   */
  reserveFor(args: Args): void {
    this.ctx.reserveForArgs(args.count);
    if (this.keyArgs.length < args.count) this.keyArgs = newArray(Int32Array, this.ctx.hashes.length);
  }
}
