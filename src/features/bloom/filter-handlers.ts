/** The handlers of the BF commands. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { MIN_REFUSED_VALUE_BYTES } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { KEY_SLACK_BYTES, typedRead, typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { EVENT_CLASS, keyEvents } from '../../storage/keyspace/key-events.ts';
import {
  configuredDefaults,
  type FilterParameters,
  type Insertion,
  type NewFilter,
  parseInsert,
  parseReserve,
  RECORD_DEFAULTS,
  shapeOf,
} from './filter-options.ts';
import { extentFor, type Shape } from './filter-shape.ts';
import { ADD, filtersOf, ROOT, TYPE_BLOOM } from './filters.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['bf.reserve', 'bf.add', 'bf.madd', 'bf.insert'] as const);
export const NOT_FOUND = 'ERR not found';
/** The insertion options of BF.ADD and BF.MADD when the filter already exists. */
const INTO_EXISTING: Insertion = { shape: null, firstItem: 2 };

/** Returns the defaults for omitted parameters. Skein's records ignore the settings (Writer.isForeign). */
function defaultsOf(ctx: CommandContext): FilterParameters {
  return ctx.isRecord && !ctx.origin.isForeign ? RECORD_DEFAULTS : configuredDefaults(ctx.settings);
}

/**
 * Returns the root block of the filter that the last key lookup found (`ctx.entry`), or 0 if the key does not exist.
 */
function foundRoot({ ks, entry }: CommandContext): Handle {
  return entry === 0 ? 0 : ks.structure(entry);
}

/**
 * Reserves memory for `count` more items in the filter that the last key lookup found. If the key does not exist,
 * creates a filter of `newShape`. Returns the root block, or 0 after writing an error reply.
 */
function prepare(ctx: CommandContext, newShape: Shape | null, count: number, reply: ReplyWriter): Handle {
  const { ks, args } = ctx;
  const filters = filtersOf(ks);
  const found = foundRoot(ctx);
  const shape = found === 0 ? newShape : filters.shape(found);
  if (shape === null) return reply.reject(NOT_FOUND, 0);
  // Check the filter's full size: pages are allocated lazily, but a few thousand items touch all of them.
  const { bytes } = extentFor(shape, count + (found === 0 ? 0 : filters.count(found)));
  if (bytes >= MIN_REFUSED_VALUE_BYTES) ctx.budget.checkValue(ks, bytes);
  const keyBytes = args.length(1) + KEY_SLACK_BYTES;
  if (!ks.reserve(filters.growthBytes(found, shape, count) + keyBytes, keyBytes)) return reply.reject(ERR.OOM, 0);
  return found !== 0 ? found : createFilter(ctx, shape, 0);
}

/**
 * Stores an empty filter under the key in argument 1 and returns its root block. The caller must have reserved the
 * memory.
 */
export function createFilter(ctx: CommandContext, shape: Shape, items: number): Handle {
  const { ks } = ctx;
  const root = filtersOf(ks).create(shape, items);
  const { buf, starts, ends } = ctx.args;
  ctx.entry = ks.createStructure(ctx.db, ctx.hashOf(1), buf, starts[1], ends[1], TYPE_BLOOM, root, 0, NO_EXPIRY, 0);
  return root;
}

export function bfReserve(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const shape = parseReserve(args, defaultsOf(ctx), ctx.isRecord);
  if (typeof shape === 'string') return reply.error(shape);
  if (!typedWrite(ctx, 1, TYPE_BLOOM, reply)) return;
  if (ctx.entry !== 0) return reply.error('ERR item exists');
  if (prepare(ctx, shape, 0, reply) === 0) return;
  ctx.signalModified(1, EVENT['bf.reserve']);
  // Journal all parameters, because the settings may differ in a replay.
  record(ctx, 'BF.RESERVE', [shape.errorRate, shape.capacity, 'EXPANSION', shape.expansion]);
  reply.ok();
}

/** Throws BudgetError if looking up the items needs too much work, as it can in a crafted filter. */
function checkWork({ ks, args, budget }: CommandContext, root: Handle, firstItem: number): void {
  const filters = filtersOf(ks);
  if (budget.allows((args.count - firstItem) * filters.maxLookupWork(root))) return;
  for (let arg = firstItem; arg < args.count; arg++)
    filters.has(budget, root, args.buf, args.starts[arg], args.ends[arg]);
}

/**
 * Adds the items in order until the filter is full. The first rejected item gets an error
 * reply, and later items get no reply. The caller must have looked up the key.
 */
function insert(
  ctx: CommandContext,
  { shape, firstItem }: Insertion,
  name: keyof typeof EVENT,
  reply: ReplyWriter,
): void {
  const { buf, starts, ends, count } = ctx.args;
  const isNew = ctx.entry === 0;
  if (!isNew && count - firstItem > 1) checkWork(ctx, foundRoot(ctx), firstItem);
  const root = prepare(ctx, shape, count - firstItem, reply);
  if (root === 0) return;
  const filters = filtersOf(ctx.ks);
  const mark = reply.mark();
  let [end, added] = [firstItem, 0];
  let result: number = ADD.known;
  for (; end < count; end++) {
    // A record may overfill the filter: a master with a different hash function can accept an item when this filter is
    // already full, and dropping the item would cause a false negative.
    result = filters.add(root, buf, starts[end], ends[end], ctx.isRecord);
    if (result === ADD.full) break;
    if (result === ADD.added) added++;
    reply.boolean(result === ADD.added);
  }
  // A replay must fail as a whole, because an error inside an array would go unnoticed.
  const hasFailed = ctx.isRecord && end < count;
  if (hasFailed) reply.rewind(mark);
  if (result === ADD.full) {
    const isFixed = filters.word(root, ROOT.expansion) === 0;
    reply.error(isFixed ? 'ERR non scaling filter is full' : 'ERR filter is full: it has reached its max size');
  }
  if (name !== 'bf.add' && !hasFailed) reply.arrayBefore(mark, Math.min(end + 1, count) - firstItem);
  if (added === 0) return;
  ctx.ks.setStructure(ctx.db, ctx.entry, root, 0);
  ctx.signalModified(1, EVENT[name], added);
  if (isNew || name === 'bf.insert') recordInsert(ctx, isNew ? shape : null, firstItem, end);
  else if (end < count) recordUpTo(ctx, name, end);
}

/**
 * Journals the command without the arguments from index `end` on. Replay inserts every item, so rejected items must be
 * omitted.
 */
function recordUpTo(ctx: CommandContext, name: string, end: number): void {
  record(ctx, name, [], 2, end);
}

/** Journals the items in arguments [firstItem, end) as a BF.INSERT with all parameters, or else with NOCREATE. */
function recordInsert(ctx: CommandContext, shape: NewFilter | null, firstItem: number, end: number): void {
  const options =
    shape === null
      ? ['NOCREATE']
      : ['CAPACITY', shape.capacity, 'ERROR', shape.errorRate, 'EXPANSION', shape.expansion];
  record(ctx, 'BF.INSERT', [...options, 'ITEMS'], firstItem, end);
}

/** Journals the command `name key words…`, followed by arguments [first, end) of the running command. */
export function record(ctx: CommandContext, name: string, words: (string | number)[], first = 0, end = 0): void {
  const { buf, starts, ends } = ctx.args;
  const effect = ctx.effect(1, 2 + words.length + end - first);
  effect.argText(name.toUpperCase());
  effect.arg(buf, starts[1], ends[1]);
  for (const word of words) effect.argText(String(word));
  for (let arg = first; arg < end; arg++) effect.arg(buf, starts[arg], ends[arg]);
}

function add(ctx: CommandContext, name: keyof typeof EVENT, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_BLOOM, reply)) return;
  if (ctx.entry !== 0) return insert(ctx, INTO_EXISTING, name, reply);
  const shape = shapeOf({}, defaultsOf(ctx));
  if (typeof shape === 'string') reply.error(shape);
  else insert(ctx, { shape, firstItem: 2 }, name, reply);
}

export function bfAdd(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  add(ctx, 'bf.add', reply);
}

export function bfMadd(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  add(ctx, 'bf.madd', reply);
}

export function bfInsert(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const insertion = parseInsert(args, defaultsOf(ctx), ctx.isRecord);
  if (typeof insertion === 'string') reply.error(insertion);
  else if (typedWrite(ctx, 1, TYPE_BLOOM, reply)) insert(ctx, insertion, 'bf.insert', reply);
}

/**
 * Returns the root block of the filter whose key is argument 1, or 0. As in Redis, a key of another type is treated as
 * an empty filter.
 */
function findFilterRoot(ctx: CommandContext): Handle {
  const h = ctx.findRead(1);
  return h !== 0 && ctx.ks.typeOf(h) === TYPE_BLOOM ? ctx.ks.structure(h) : 0;
}

function replyHas(ctx: CommandContext, root: Handle, arg: number, reply: ReplyWriter): void {
  const { buf, starts, ends } = ctx.args;
  reply.boolean(root !== 0 && filtersOf(ctx.ks).has(ctx.budget, root, buf, starts[arg], ends[arg]));
}

export function bfExists(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  replyHas(ctx, findFilterRoot(ctx), 2, reply);
}

export function bfMexists(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const root = findFilterRoot(ctx);
  reply.array(args.count - 2);
  for (let arg = 2; arg < args.count; arg++) replyHas(ctx, root, arg, reply);
}

export function bfCard(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (typedRead(ctx, 1, TYPE_BLOOM, reply))
    reply.integer(ctx.entry === 0 ? 0 : filtersOf(ctx.ks).count(foundRoot(ctx)));
}

/**
 * The fields of BF.INFO: the option that selects the field, its name in the reply, and its word index in the root
 * block.
 */
const INFO_FIELDS = [
  ['capacity', 'Capacity', ROOT.totalCapacity],
  ['size', 'Size', ROOT.bytes],
  ['filters', 'Number of filters', ROOT.layers],
  ['items', 'Number of items inserted', ROOT.items],
  ['expansion', 'Expansion rate', ROOT.expansion],
] as const;

export function bfInfo(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error("ERR wrong number of arguments for 'bf.info' command");
  if (!typedRead(ctx, 1, TYPE_BLOOM, reply)) return;
  if (ctx.entry === 0) return reply.error(NOT_FOUND);
  const fields = args.count === 2 ? INFO_FIELDS : INFO_FIELDS.filter(([option]) => args.equalsIgnoreCase(2, option));
  if (fields.length === 0) return reply.error('ERR invalid information value');
  const hasNames = args.count === 2 || reply.resp === 3;
  if (hasNames) reply.map(fields.length);
  else reply.array(1);
  for (const [, name, index] of fields) {
    const value = filtersOf(ctx.ks).word(foundRoot(ctx), index);
    if (hasNames) reply.simple(name);
    if (index === ROOT.expansion && value === 0) reply.null();
    else reply.integer(value);
  }
}
