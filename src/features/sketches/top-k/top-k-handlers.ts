/** The handlers of the TOPK commands. */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { arityErrorOf } from '../../../engine/api/command-error.ts';
import type { DataHandler } from '../../../engine/api/command-spec.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { longAt } from '../../../engine/api/integer-arguments.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, keyEvents } from '../../../storage/keyspace/key-events.ts';
import { record } from '../../bloom/filter-handlers.ts';
import { hashWork } from '../murmur-hash-32.ts';
import { createSketch, doubleAt, fail, findSketch, integerAt, replyInfo, signalChange } from '../sketch-access.ts';
import { SketchDraft } from '../sketch-draft.ts';
import { HeavyKeeper, MAX_DEPTH, MAX_K, TOP_K, topKShape } from './heavy-keeper.ts';
import { TOP_K_TYPE } from './top-k-type.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['topk.reserve', 'topk.add', 'topk.incrby'] as const);
const DEFAULTS = { width: 8, depth: 7, decay: 0.9 };
const MAX_INCREMENT = 100_000;
const BAD_INCREMENT = 'TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000';
const BAD_DECAY = "TopK: invalid decay value. must be '<= 1' & '> 0'";
/** The memory for a stored item, beyond its bytes. */
const ITEM_OVERHEAD_BYTES = 16;

function find(ctx: CommandContext, use: 'read' | 'write'): HeavyKeeper {
  return new HeavyKeeper(findSketch(ctx, TOP_K_TYPE, use) ?? fail('TopK: key does not exist'), ctx.budget);
}

export function topkReserve(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3 && args.count !== 6) throw arityErrorOf(args);
  const k = integerAt(args, 2, 'TopK: invalid k', 1);
  let { width, depth, decay } = DEFAULTS;
  if (args.count === 6) {
    width = integerAt(args, 3, 'TopK: invalid width', 1);
    depth = integerAt(args, 4, 'TopK: invalid depth', 1);
    decay = doubleAt(args, 5, BAD_DECAY);
  }
  if (decay <= 0 || decay > 1) fail(BAD_DECAY);
  if (k > MAX_K || depth > MAX_DEPTH) fail(`TopK: k must be at most ${MAX_K}, and depth at most ${MAX_DEPTH}`);
  if ((ctx.entry = ctx.findWrite(1)) !== 0) fail('TopK: key already exists');
  createSketch(ctx, TOP_K_TYPE, topKShape(k, width, depth, decay));
  ctx.signalModified(1, EVENT['topk.reserve']);
  reply.ok();
}

/** Reserves memory for storing every item in the heap. */
function reserveItems({ args, ks }: CommandContext, step: number): void {
  let [total, largest] = [0, 0];
  for (let arg = 2; arg < args.count; arg += step) {
    const bytes = args.length(arg) + ITEM_OVERHEAD_BYTES;
    total += bytes;
    largest = Math.max(largest, bytes);
  }
  if (!ks.reserve(total, largest)) fail(ERR.OOM);
}

const incrementAt = (args: Args, arg: number, step: number): number => (step === 1 ? 1 : longAt(args, arg + 1));

/** Charges the work of adding the items before argument `end`. Throws BudgetError, and changes nothing. */
function chargeItems({ args, budget }: CommandContext, keeper: HeavyKeeper, step: number, end: number): void {
  let maxWork = 0;
  for (let arg = 2; arg < end; arg += step) {
    budget.spend(hashWork(keeper.depth, args.length(arg)));
    maxWork += keeper.maxWork(incrementAt(args, arg, step), args.length(arg));
  }
  if (budget.allows(maxWork)) return;
  const draft = new HeavyKeeper(new SketchDraft(keeper.sketch, budget), budget);
  for (let arg = 2; arg < end; arg += step) {
    budget.spend(0);
    draft.select(args.buf, args.starts[arg], args.ends[arg]);
    draft.add(incrementAt(args, arg, step), () => {});
  }
}

/**
 * Returns the handler of TOPK.ADD or TOPK.INCRBY. As in Redis, an invalid increment ends the command, and the record
 * then contains only the items before it.
 */
export function topkAddition(name: 'topk.add' | 'topk.incrby'): DataHandler {
  const step = name === 'topk.add' ? 1 : 2;
  const isValid = (increment: number): boolean => increment >= 0 && increment <= MAX_INCREMENT;
  return (ctx, args, reply) => {
    const { buf, starts, ends, count } = args;
    if (count % step !== 0) throw arityErrorOf(args);
    const keeper = find(ctx, 'write');
    let end = 2;
    while (end < count && isValid(incrementAt(args, end, step))) end += step;
    chargeItems(ctx, keeper, step, end);
    reserveItems(ctx, step);
    const mark = reply.mark();
    const replyItem = (item: Buffer | null): void => (item === null ? reply.null() : reply.bulk(item, 0, item.length));
    for (let arg = 2; arg < end; arg += step) {
      keeper.select(buf, starts[arg], ends[arg]);
      keeper.add(incrementAt(args, arg, step), replyItem);
    }
    if (end < count) reply.error(BAD_INCREMENT);
    reply.arrayBefore(mark, (Math.min(end + step, count) - 2) / step);
    if (end === 2) return;
    signalChange(ctx, keeper.sketch, EVENT[name], (end - 2) / step);
    if (end < count) record(ctx, name, [], 2, end);
  };
}

/** Returns a handler that writes one reply per item. */
function itemQuery(answer: (keeper: HeavyKeeper, reply: ReplyWriter) => void): DataHandler {
  return (ctx, args, reply) => {
    const keeper = find(ctx, 'read');
    reply.array(args.count - 2);
    for (let arg = 2; arg < args.count; arg++) {
      ctx.budget.spend(hashWork(keeper.depth, args.length(arg)));
      keeper.select(args.buf, args.starts[arg], args.ends[arg]);
      answer(keeper, reply);
    }
  };
}

export const topkQuery = itemQuery((keeper, reply) => reply.boolean(keeper.heapIndex() >= 0));
export const topkCount = itemQuery((keeper, reply) => reply.integer(keeper.estimate()));

export function topkList(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) throw arityErrorOf(args);
  const withCounts = args.count === 3;
  if (withCounts && !args.equalsIgnoreCase(2, 'withcount')) fail(ERR.SYNTAX);
  const keeper = find(ctx, 'read');
  const counts = Array.from({ length: keeper.k }, (_, index) => keeper.countAt(index));
  const listed = [...counts.keys()].filter((index) => counts[index] > 0).sort((a, b) => counts[b] - counts[a]);
  reply.array(listed.length * (withCounts ? 2 : 1));
  for (const index of listed) {
    const item = keeper.sketch.string(index)!;
    reply.bulk(item, 0, item.length);
    if (withCounts) reply.integer(counts[index]);
  }
}

export function topkInfo(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const { sketch, k, depth } = find(ctx, 'read');
  replyInfo(reply, { k, width: sketch.get(TOP_K.width), depth }, 1);
  reply.simple('decay');
  reply.double(sketch.get(TOP_K.decay));
}
