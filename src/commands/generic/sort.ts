/** SORT and SORT_RO. Elements and weights are copied to private memory and sorted there. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reservePayloadRecord } from '../../engine/api/long-records.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import { SPACE } from '../../resp/ascii.ts';
import { parseFloatStrict } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_LIST, TYPE_SET, TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { SetCursor } from '../../storage/types/sets/set-value.ts';
import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import { SortPattern } from './sort-pattern.ts';
import { crossSlotError, SortRequest } from './sort-request.ts';

const NOT_NUMBERS = "ERR One or more scores can't be converted into double";
const LARGEST_OWN_BLOCK_BYTES = 128 * 1024;
const HEAP_BYTES_PER_PATTERN = 1024;
const MAX_REPEATED_WEIGHT_BYTES = 64 * 2 ** 20;
const WEIGHTS_TOO_BIG = 'OOM the weights of repeated elements need too much memory';
const KEPT_GETS = 64;

const request = new SortRequest();
const by = reused(new SortPattern());
const gets: SortPattern[] = reused([]);
const cursor = reused(new SetCursor());
/** The elements to sort. Without ALPHA, each element's score is its numeric sort weight. */
const elements = new ScoreCollector();
/** The weights for BY with ALPHA, indexed like the elements. A score of 0 means that the element has no weight. */
const weights = new ScoreCollector();
const results = new ScoreCollector();

/** Runs SORT, or SORT_RO if `mayStore` is false. Not reentrant, because it uses module-level buffers. */
export function sort(ctx: CommandContext, args: Args, mayStore: boolean, reply: ReplyWriter): void {
  if (!request.parse(args, mayStore, reply)) return;
  ctx.budget.hold(request.gets.length * HEAP_BYTES_PER_PATTERN);
  const refusal = ctx.splitsBySlot && !ctx.isRecord ? crossSlotError(args) : null;
  if (refusal !== null) return reply.error(refusal);
  const h = ctx.findRead(1);
  const { ks } = ctx;
  const type = h === 0 ? TYPE_LIST : ks.typeOf(h);
  if (type !== TYPE_LIST && type !== TYPE_SET && type !== TYPE_SORTED_SET) return reply.error(ERR.WRONGTYPE);
  let { isUnsorted, isAlpha, by: byArg } = request;
  if (isUnsorted && type === TYPE_SET && (request.store !== 0 || ctx.inScript)) {
    // Sort the set lexicographically anyway. A set has no defined order, but a result that is stored or returned to a
    // script must be deterministic.
    isUnsorted = false;
    isAlpha = true;
    byArg = 0;
  }
  elements.clear();
  if (h !== 0) load(ks, h, type, isUnsorted && request.isDescending && type !== TYPE_SET);
  // The LIMIT option selects elements.order[from … to - 1].
  const from = Math.min(Math.max(request.start, 0), elements.count);
  const to = request.count < 0 ? elements.count : Math.min(from + request.count, elements.count);
  if (isUnsorted) elements.inGivenOrder(to);
  const error = isUnsorted ? null : sortOrder(ctx, args, byArg, isAlpha, to);
  if (error !== null) return reply.error(error);
  for (let i = 0; i < request.gets.length; i++) {
    if (gets.length === i) gets.push(new SortPattern());
    gets[i].parse(args, request.gets[i]);
  }
  if (request.store === 0) replyResult(ctx, from, to, reply);
  else storeResult(ctx, args, from, to, reply);
  if (gets.length > KEPT_GETS) gets.length = KEPT_GETS;
}

/** Copies the elements of the list, set or sorted set in entry `h` to `elements`. */
function load(ks: Keyspace, h: Handle, type: number, isBackwards: boolean): void {
  const root = ks.structure(h);
  const encoding = ks.encodingOf(h);
  if (type === TYPE_SET) {
    for (let more = cursor.open(ks.values.sets, root, encoding); more; more = cursor.next())
      elements.append(cursor.mBuf, cursor.mStart, cursor.mEnd, 0);
  } else if (type === TYPE_LIST) {
    const { lists } = ks.values;
    lists.open(root, encoding);
    for (let more = lists.seek(isBackwards ? -1 : 0); more; more = isBackwards ? lists.prev() : lists.next()) {
      lists.load();
      elements.append(lists.list.vBuf, lists.list.vStart, lists.list.vEnd, 0);
    }
  } else {
    const { sortedSets } = ks.values;
    let more = sortedSets.seekRank(root, encoding, isBackwards ? sortedSets.count(root, encoding) - 1 : 0);
    for (; more; more = isBackwards ? sortedSets.prev() : sortedSets.next()) {
      sortedSets.loadMember();
      elements.append(sortedSets.mBuf, sortedSets.mStart, sortedSets.mEnd, 0);
    }
  }
}

/**
 * Returns the maximum number of bytes of BY weights that SORT may copy. A list can repeat an element, and each
 * occurrence gets its own copy of the weight. Without duplicates the copies cannot exceed the size of the data set, so
 * the limit is that size plus an allowance.
 */
function maxWeightBytes(ctx: CommandContext): number {
  if (ctx.isRecord) return Number.POSITIVE_INFINITY;
  return ctx.spaces.reduce((sum, ks) => sum + ks.arena.liveBytes(), MAX_REPEATED_WEIGHT_BYTES);
}

/** Looks up or parses the weights and sorts `elements` up to rank `to`. Returns an error message or null. */
function sortOrder(ctx: CommandContext, args: Args, byArg: number, isAlpha: boolean, to: number): string | null {
  weights.clear();
  const maxBytes = isAlpha && byArg !== 0 ? maxWeightBytes(ctx) : 0;
  if (byArg !== 0) by.parse(args, byArg);
  const { starts, lengths, scores, count } = elements;
  for (let i = 0; i < count; i++) {
    let { bytes } = elements;
    let start = starts[i];
    let end = start + lengths[i];
    if (byArg !== 0) {
      const isFound = by.lookUp(ctx, bytes, start, end);
      if (isAlpha) {
        if (isFound && weights.memberBytes + by.vEnd - by.vStart > maxBytes) return WEIGHTS_TOO_BIG;
        if (isFound) weights.append(by.vBuf, by.vStart, by.vEnd, 1);
        else weights.append(bytes, 0, 0, 0);
      }
      if (!isFound) continue;
      bytes = by.vBuf;
      start = by.vStart;
      end = by.vEnd;
    }
    if (isAlpha) continue;
    scores[i] = numberIn(bytes, start, end);
    if (Number.isNaN(scores[i])) return NOT_NUMBERS;
  }
  // With ALPHA all scores are 0, so the tie-breaking comparator alone determines the order.
  elements.sortBy(isAlpha && byArg !== 0 ? compareWeights : elements.compareMembers, request.isDescending, to);
  return null;
}

/**
 * Parses a number like C's strtod: leading whitespace is skipped, a NUL byte ends the string, and an empty string is 0.
 */
function numberIn(bytes: Buffer, start: number, end: number): number {
  for (let i = start; i < end; i++) if (bytes[i] === 0) end = i;
  if (start === end) return 0;
  while (start < end && (bytes[start] === SPACE || (bytes[start] >= 9 && bytes[start] <= 13))) start++;
  return parseFloatStrict(bytes, start, end);
}

/** Compares two elements by their weights. Elements without a weight come first. */
function compareWeights(a: number, b: number): number {
  const { scores } = weights;
  return scores[a] !== scores[b] ? scores[a] - scores[b] : weights.compareMembers(a, b);
}

function replyResult(ctx: CommandContext, from: number, to: number, reply: ReplyWriter): void {
  const { bytes, starts, lengths, order } = elements;
  const each = request.gets.length;
  reply.array((to - from) * Math.max(each, 1));
  for (let i = from; i < to && !reply.isTruncated; i++) {
    const start = starts[order[i]];
    const end = start + lengths[order[i]];
    if (each === 0) reply.bulk(bytes, start, end);
    for (let k = 0; k < each; k++) {
      const get = gets[k];
      if (get.lookUp(ctx, bytes, start, end)) reply.bulk(get.vBuf, get.vStart, get.vEnd);
      else reply.null();
    }
  }
}

/** Collects the result in `results`. A value that a GET pattern does not find becomes an empty string. */
function collectResult(ctx: CommandContext, from: number, to: number): void {
  const { bytes, starts, lengths, order } = elements;
  const each = request.gets.length;
  results.clear();
  const target = ctx.space(request.store);
  for (let i = from; i < to; i++) {
    const start = starts[order[i]];
    const end = start + lengths[order[i]];
    if (each === 0) results.append(bytes, start, end, 0);
    for (let k = 0; k < each; k++) {
      const get = gets[k];
      if (get.lookUp(ctx, bytes, start, end)) results.append(get.vBuf, get.vStart, get.vEnd, 0);
      else results.append(bytes, 0, 0, 0);
      ctx.budget.checkValue(target, results.memberBytes + results.count);
    }
  }
}

/**
 * Stores the result as a list. The list is journaled instead of the command, because SORT can read keys of other
 * shards.
 */
function storeResult(ctx: CommandContext, args: Args, from: number, to: number, reply: ReplyWriter): void {
  collectResult(ctx, from, to);
  const { count, memberBytes, bytes, starts, lengths } = results;
  const arg = request.store;
  const old = ctx.findWrite(arg);
  const { ks } = ctx;
  if (count === 0) {
    reply.integer(0);
    if (old === 0) return;
    ks.remove(ctx.db, old);
    ctx.signalModified(arg, GENERIC_EVENT.del);
    return ctx.effectValue(arg);
  }
  const { lists } = ks.values;
  const largest = results.longestBytes() * 2 + LARGEST_OWN_BLOCK_BYTES;
  const needed = lists.growthBytes(count, memberBytes) + LARGEST_OWN_BLOCK_BYTES;
  if (!ks.reserve(needed, Math.min(largest, needed))) return reply.error(ERR.OOM);
  // With BY, the order of equal weights can differ in a replay. GET can read keys and fields that have expired.
  const isDeterministic = request.gets.length === 0 && (request.by === 0 || request.isUnsorted);
  if (!reservePayloadRecord(ctx, ks, count, memberBytes, reply, isDeterministic)) return;
  let listBytes = 0;
  for (let i = 0; i < count; i++) listBytes += lists.elementBytes(bytes, starts[i], starts[i] + lengths[i]);
  lists.create(count, memberBytes, listBytes);
  lists.expect(count, memberBytes);
  for (let i = 0; i < count; i++) lists.push(false, bytes, starts[i], starts[i] + lengths[i]);
  lists.settle();
  const { root, encoding } = lists;
  const hash = ctx.hashOf(arg);
  const start = args.starts[arg];
  const end = args.ends[arg];
  signalOverwrite(ctx, arg, replacedType(ks, old), TYPE_LIST);
  ks.createStructure(ctx.db, hash, args.buf, start, end, TYPE_LIST, root, encoding, NO_EXPIRY, old);
  ctx.signalModified(arg, GENERIC_EVENT.sortstore, count);
  ctx.effectValue(arg, isDeterministic);
  reply.integer(count);
}
