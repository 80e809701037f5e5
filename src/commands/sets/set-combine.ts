/**
 * SINTER, SUNION, SDIFF, their STORE forms, SINTERCARD, SUNIONCARD and SDIFFCARD. The STORE forms collect the result in
 * private memory before they change a key.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SET } from '../../storage/keyspace/entry.ts';
import { SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { ElementRegister, HeightHistogram, REGISTERS } from '../../storage/types/hyper-log-log/hyper-log-log.ts';
import { SET_ENCODING, SetCursor, type Sets } from '../../storage/types/sets/set-value.ts';
import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import { atLeastArgument } from '../sorted-sets/sorted-set-arguments.ts';
import { listpackIndex } from './listpack-indexes.ts';
import { replyMember, replyMembers } from './set-read.ts';
import { storeMembers } from './set-store.ts';

/** Duplicate keys are detected only if a command has more input keys than about this number. */
const FEW_KEYS = 8;
const TWO_32 = 2 ** 32;

/** Where the members of the result go: into the reply, into `collector`, or nowhere if they are only counted. */
const SINK = { reply: 0, collector: 1, nowhere: 2 } as const;

/** An input set. A missing key is an empty set. */
class SetInput {
  sets: Sets | null = null;
  root: Handle = 0;
  encoding = 0;
  count = 0;
  /** A temporary hash index of the members (see `listpackIndex`), or null. */
  index: ScoreCollector | null = null;
}

const collector = new ScoreCollector();
const cursor = reused(new SetCursor());
const pool: SetInput[] = reused([]);
/** The inputs of the running command, in the order of its arguments. */
const inputs: SetInput[] = reused([]);

/**
 * Looks up the keys in arguments `first` to `last` and clears the result. Returns false after a WRONGTYPE reply. If
 * there are many keys, duplicates among the keys after the first are skipped: they do not change the result, but
 * processing them could take hours.
 */
function openInputs(ctx: CommandContext, first: number, last: number, reply: ReplyWriter): boolean {
  collector.clear();
  inputs.length = 0;
  const seen = last - first > FEW_KEYS ? new Set<number>() : null;
  for (let arg = first; arg <= last; arg++) {
    const h = ctx.findRead(arg);
    const { ks } = ctx;
    if (h !== 0 && ks.typeOf(h) !== TYPE_SET) return reply.reject(ERR.WRONGTYPE, false);
    const index = inputs.length;
    if (index > 0 && seen !== null) {
      const set = h === 0 ? 0 : ks.shard * TWO_32 + (ks.structure(h) >>> 0);
      if (seen.has(set)) continue;
      seen.add(set);
    }
    if (pool.length === index) pool.push(new SetInput());
    const input = pool[index];
    input.sets = ks.values.sets;
    input.count = 0;
    input.index = null;
    if (h !== 0) {
      input.root = ks.structure(h);
      input.encoding = ks.encodingOf(h);
      input.count = input.sets.count(input.root, input.encoding);
    }
    inputs.push(input);
  }
  return true;
}

function openCursor(input: SetInput): boolean {
  return input.count > 0 && cursor.open(input.sets!, input.root, input.encoding);
}

/**
 * Builds hash indexes for the listpack inputs other than the first, each of which will be searched about `lookUps`
 * times. Moves `cursor`.
 */
function indexInputs(lookUps: number): void {
  for (let i = 1; i < inputs.length; i++) {
    const input = inputs[i];
    if (input.count === 0 || input.encoding !== SET_ENCODING.list) continue;
    input.index = listpackIndex(i, input.count, input.sets!.list.bytes(input.root), lookUps);
    if (input.index === null) continue;
    for (let more = openCursor(input); more; more = cursor.next())
      input.index.append(cursor.mBuf, cursor.mStart, cursor.mEnd, 0);
  }
}

function holdsMember(input: SetInput): boolean {
  if (input.index === null) return input.count > 0 && input.sets!.hasMember(input.root, input.encoding, cursor);
  cursor.load();
  return input.index.find(input.sets!.hasher, cursor.mBuf, cursor.mStart, cursor.mEnd) >= 0;
}

function keep(sink: number, reply: ReplyWriter): void {
  if (sink === SINK.nowhere) return;
  if (sink === SINK.reply) return replyMember(cursor, reply);
  cursor.load();
  collector.append(cursor.mBuf, cursor.mStart, cursor.mEnd, 0);
}

/** Finds the members that are in all inputs, at most `limit` (0 means all). Returns their number. */
function intersect(sink: number, limit: number, reply: ReplyWriter): number {
  inputs.sort(bySize);
  return filterFirst(true, sink, limit, reply);
}

function bySize(a: SetInput, b: SetInput): number {
  return a.count - b.count;
}

/** Finds the members of the first input that are in no other, at most `limit` (0 means all). Returns their number. */
function subtract(sink: number, limit: number, reply: ReplyWriter): number {
  return filterFirst(false, sink, limit, reply);
}

/**
 * Emits to `sink` the members of the first input that are in all other inputs (if `isInOthers`) or in none of them
 * (otherwise). Stops after `limit` members; 0 means no limit. Returns the number of members emitted.
 */
function filterFirst(isInOthers: boolean, sink: number, limit: number, reply: ReplyWriter): number {
  let found = 0;
  indexInputs(limit === 0 ? inputs[0].count : Math.min(limit, inputs[0].count));
  for (let more = openCursor(inputs[0]); more; more = cursor.skip(1)) {
    let other = 1;
    while (other < inputs.length && holdsMember(inputs[other]) === isInOthers) other++;
    if (other < inputs.length) continue;
    keep(sink, reply);
    if (++found === limit) break;
  }
  return found;
}

/** Collects the members of all inputs without duplicates, at most `limit` (0 means all). */
function unite(limit: number): void {
  for (const input of inputs) {
    for (let more = openCursor(input); more; more = cursor.next()) {
      if (collector.find(input.sets!.hasher, cursor.mBuf, cursor.mStart, cursor.mEnd) >= 0) continue;
      collector.addMissing(cursor.mBuf, cursor.mStart, cursor.mEnd, 0);
      if (collector.count === limit) return;
    }
  }
}

/** Estimates the cardinality of the union with a HyperLogLog, which avoids storing the members. */
function estimateUnion(): number {
  const heights = new Uint8Array(REGISTERS);
  const register = new ElementRegister();
  for (const input of inputs) {
    for (let more = openCursor(input); more; more = cursor.next()) {
      register.locate(cursor.mBuf, cursor.mStart, cursor.mEnd);
      if (register.height > heights[register.index]) heights[register.index] = register.height;
    }
  }
  const histogram = new HeightHistogram();
  for (let i = 0; i < REGISTERS; i++) histogram.registers[heights[i]]++;
  return histogram.cardinality();
}

export function sinter(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openInputs(ctx, 1, args.count - 1, reply)) return;
  const mark = reply.mark();
  reply.setBefore(mark, intersect(SINK.reply, 0, reply));
}

export function sdiff(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openInputs(ctx, 1, args.count - 1, reply)) return;
  const mark = reply.mark();
  reply.setBefore(mark, subtract(SINK.reply, 0, reply));
}

export function sunion(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openInputs(ctx, 1, args.count - 1, reply)) return;
  const filled = inputs.filter((input) => input.count > 0);
  if (filled.length === 1) return replyMembers(filled[0].sets!, filled[0].root, filled[0].encoding, reply);
  unite(0);
  const { bytes, starts, lengths, count } = collector;
  reply.set(count);
  for (let i = 0; i < count; i++) reply.bulk(bytes, starts[i], starts[i] + lengths[i]);
}

/** Runs SINTERCARD, SDIFFCARD or SUNIONCARD. `combine` finds the members, and is null for the union. */
function replyCardinality(ctx: CommandContext, args: Args, combine: typeof intersect | null, reply: ReplyWriter): void {
  const keys = atLeastArgument(args, 1, 1, reply, 'ERR numkeys should be greater than 0');
  if (Number.isNaN(keys)) return;
  if (keys > args.count - 2) return reply.error("ERR Number of keys can't be greater than number of args");
  let limit = 0;
  let isApproximate = false;
  for (let i = 2 + keys; i < args.count; i++) {
    if (combine === null && args.equalsIgnoreCase(i, 'approx')) {
      isApproximate = true;
      continue;
    }
    if (i + 1 >= args.count || !args.equalsIgnoreCase(i, 'limit')) return reply.error(ERR.SYNTAX);
    limit = atLeastArgument(args, ++i, 0, reply, "ERR LIMIT can't be negative");
    if (Number.isNaN(limit)) return;
  }
  if (!openInputs(ctx, 2, 1 + keys, reply)) return;
  if (combine !== null) return reply.integer(combine(SINK.nowhere, limit, reply));
  const count = isApproximate ? estimateUnion() : countUnion(limit);
  reply.integer(limit === 0 ? count : Math.min(count, limit));
}

/** Returns the cardinality of the union. It may stop counting at `limit`, unless that is 0. */
function countUnion(limit: number): number {
  const filled = inputs.filter((input) => input.count > 0);
  if (filled.length === 1) return filled[0].count;
  unite(limit);
  return collector.count;
}

export function sintercard(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  replyCardinality(ctx, args, intersect, reply);
}

export function sdiffcard(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  replyCardinality(ctx, args, subtract, reply);
}

export function sunioncard(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  replyCardinality(ctx, args, null, reply);
}

export function sinterstore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openInputs(ctx, 2, args.count - 1, reply)) return;
  intersect(SINK.collector, 0, reply);
  // The result starts as an intset if the smallest input is an intset, otherwise as a listpack.
  const isIntegers = inputs[0].count > 0 && inputs[0].encoding === SET_ENCODING.integers;
  const encoding = isIntegers ? SET_ENCODING.integers : SET_ENCODING.list;
  storeMembers(ctx, 1, collector, encoding, allIntegers(inputs[0].sets!), SET_EVENT.sinterstore, reply);
}

/** Returns true if all collected members are integers. */
function allIntegers(sets: Sets): boolean {
  const { bytes, starts, lengths, count } = collector;
  let i = 0;
  while (i < count && sets.integers.probeText(bytes, starts[i], starts[i] + lengths[i])) i++;
  return i === count;
}

export function sunionstore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openInputs(ctx, 2, args.count - 1, reply)) return;
  unite(0);
  storeMembers(ctx, 1, collector, SET_ENCODING.integers, false, SET_EVENT.sunionstore, reply);
}

export function sdiffstore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openInputs(ctx, 2, args.count - 1, reply)) return;
  subtract(SINK.collector, 0, reply);
  storeMembers(ctx, 1, collector, SET_ENCODING.integers, false, SET_EVENT.sdiffstore, reply);
}
