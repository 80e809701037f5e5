/**
 * JSON.MSET, which applies all its changes or none. Later changes to a key depend on earlier ones, so several changes
 * to one key are applied to a copy of its document, which then replaces the original.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { isAllocationFailure, isRangeError } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { JsonError } from '../json-error.ts';
import { ChangePlan } from '../store/change-plan.ts';
import { ENCODING, TYPE_JSON } from '../store/documents.ts';
import type { JsonValue } from '../store/json-value.ts';
import { MemoryNeed } from '../store/memory-need.ts';
import { openRoot } from '../stored-documents.ts';
import type { Text } from '../text/compact-text.ts';
import {
  documentEntry,
  JSON_EVENT,
  missingPath,
  pathArgument,
  reserveMemory,
  valueArgument,
} from './document-access.ts';
import { createDocument, linkDocument, NOT_AT_ROOT, planSet, reserveDocument } from './set-documents.ts';

/** The number of changes is limited because each one retains JavaScript heap objects until the command finishes. */
const MAX_CHANGES = 100_000;
const HEAP_BYTES_PER_CHANGE = 2048;
/** The memory needed for a new entry, excluding the key's bytes. */
const ENTRY_BYTES = 128;

/** The pending change to one key: either its document is replaced by `root`, or `plan` is applied to it. */
interface KeyChange {
  /** The argument indexes at which this key occurs. */
  readonly args: number[];
  entry: Handle;
  root: Handle;
  plan: ChangePlan | null;
}

export function jsonMset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 3 !== 1) throw new JsonError("ERR wrong number of arguments for 'json.mset' command");
  if (args.count > 3 * MAX_CHANGES + 1) throw new JsonError(`ERR JSON.MSET can have at most ${MAX_CHANGES} keys`);
  ctx.budget.hold(((args.count - 1) / 3) * HEAP_BYTES_PER_CHANGE);
  const changes = changesByKey(ctx, args);
  try {
    for (const change of changes) change.entry = documentEntry(ctx, ctx.findWrite(change.args[0]));
    for (const change of changes) prepare(ctx, change);
    reserveAll(ctx, changes);
  } catch (error) {
    for (const change of changes) dropRoot(ctx, change);
    // The arena has already been modified, so any error other than a CommandError would terminate the process.
    throw isAllocationFailure(error) ? new JsonError(ERR.NO_BUFFER) : error;
  }
  for (const change of changes) {
    const { entry, root, plan } = change;
    const [arg] = change.args;
    const ks = ctx.space(arg);
    if (plan === null) linkDocument(ctx, arg, entry, root);
    else if (plan.isEmpty) continue;
    else ks.setStructure(ctx.db, entry, plan.apply(), ENCODING.document);
    ctx.signalModified(arg, JSON_EVENT['json.mset']);
  }
  for (const change of changes) {
    ctx.space(change.args[0]);
    change.plan?.cleanUp();
  }
  // Across several shards, write one record per shard. With a single shard, the command is journaled unchanged.
  if (ctx.isCrossShard && ctx.dirty > 0) for (const shard of ctx.commandShards) recordShard(ctx, args, shard);
  reply.ok();
}

function changesByKey(ctx: CommandContext, args: Args): KeyChange[] {
  const changes: KeyChange[] = [];
  const byHash = new Map<number, KeyChange[]>();
  for (let arg = 1; arg < args.count; arg += 3) {
    const key = args.buf.subarray(args.starts[arg], args.ends[arg]);
    const similar = byHash.get(ctx.hashOf(arg)) ?? [];
    const same = similar.find((change) => args.equals(change.args[0], key));
    if (same !== undefined) same.args.push(arg);
    else {
      const change: KeyChange = { args: [arg], entry: 0, root: 0, plan: null };
      changes.push(change);
      byHash.set(ctx.hashOf(arg), [...similar, change]);
    }
  }
  return changes;
}

function prepare(ctx: CommandContext, change: KeyChange): void {
  const ks = ctx.space(change.args[0]);
  const open = (root: Handle): JsonValue => openRoot(ks, ctx.hashOf(change.args[0]), root, ctx.budget);
  const useDocument = (text: Text): void => {
    dropRoot(ctx, change);
    reserveDocument(ctx, change.args[0], text);
    change.root = createDocument(ks, text);
  };
  for (const arg of change.args) {
    const { heapBytes } = ctx.budget;
    const path = pathArgument(ctx, arg + 1);
    const text = valueArgument(ctx, arg + 2);
    if (path.segments.length === 0) {
      useDocument(text);
      continue;
    }
    if (change.root === 0 && change.entry === 0) throw new JsonError(NOT_AT_ROOT);
    if (change.root === 0 && change.args.length > 1) useDocument(open(ks.structure(change.entry)).copy());
    const root = change.root === 0 ? ks.structure(change.entry) : change.root;
    const plan = new ChangePlan(ks, root);
    catchStackOverflow(() => planSet(plan, open(root), path, text, null));
    // JSON.SET replies null when it can set nothing, but JSON.MSET has one reply for all keys and must fail instead. A
    // replayed record must not fail on input that its writer accepted.
    if (plan.isEmpty && !ctx.isRecord) throw missingPath(path);
    if (change.root === 0) change.plan = plan;
    else {
      reserveMemory(ks, plan.addNeed(new MemoryNeed()));
      change.root = plan.apply();
      plan.cleanUp();
      ctx.budget.releaseTo(heapBytes);
    }
  }
}

/**
 * Runs `plan` and converts a RangeError (such as a stack overflow) into a JsonError. Planning itself modifies nothing,
 * but the documents of earlier keys are already allocated, so any error other than a CommandError would terminate the
 * process.
 */
function catchStackOverflow(plan: () => void): void {
  try {
    plan();
  } catch (error) {
    if (isAllocationFailure(error)) throw error;
    throw isRangeError(error) ? new JsonError(`ERR the path cannot be followed: ${error.message}`) : error;
  }
}

function dropRoot(ctx: CommandContext, change: KeyChange): void {
  if (change.root !== 0) ctx.space(change.args[0]).values.drop(TYPE_JSON, change.root, ENCODING.document);
  change.root = 0;
}

function reserveAll(ctx: CommandContext, changes: readonly KeyChange[]): void {
  const needs = Array.from({ length: ctx.shards }, () => new MemoryNeed());
  for (const { args, plan } of changes) {
    const need = needs[ctx.shardOfArg[args[0]]];
    if (plan === null) need.add(ctx.args.length(args[0]) + ENTRY_BYTES);
    else plan.addNeed(need);
  }
  for (const shard of ctx.commandShards) reserveMemory(ctx.spaceOf(shard), needs[shard]);
}

/** Journals a JSON.MSET that contains only the keys of this shard (rule "closed records"). */
function recordShard(ctx: CommandContext, args: Args, shard: number): void {
  const own: number[] = [];
  for (let arg = 1; arg < args.count; arg += 3) if (ctx.shardOfArg[arg] === shard) own.push(arg, arg + 1, arg + 2);
  const effect = ctx.effectIn(ctx.spaceOf(shard), ctx.db, 1 + own.length);
  effect.argText('JSON.MSET');
  for (const arg of own) effect.arg(args.buf, args.starts[arg], args.ends[arg]);
}
