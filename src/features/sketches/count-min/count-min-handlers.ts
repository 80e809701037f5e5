/** The handlers of the CMS commands. Row `r` selects an item's counter by MurmurHash2 with seed `r`, as in Redis. */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { arityErrorOf } from '../../../engine/api/command-error.ts';
import { reservePayloadRecord } from '../../../engine/api/long-records.ts';
import type { Args } from '../../../resp/args.ts';
import { MAX_INT64 } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, type KeyEvent, keyEvents } from '../../../storage/keyspace/key-events.ts';
import { hashWork, murmurHash32 } from '../murmur-hash-32.ts';
import { PAGE_BYTES, type Sketch } from '../sketch.ts';
import { createSketch, doubleAt, fail, findSketch, integerAt, replyInfo, signalChange } from '../sketch-access.ts';
import { COUNT_MIN, COUNT_MIN_TYPE, countMinShape, setTotal, totalOf } from './count-min-type.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['cms.initbydim', 'cms.initbyprob', 'cms.incrby', 'cms.merge'] as const);
/** A counter stays at this value once it has reached it. */
const MAX_COUNT = 2 ** 32 - 1;
const MERGE_OVERFLOW = 'CMS: MERGE overflow';

function find(ctx: CommandContext, use: 'read' | 'write', arg = 1): Sketch {
  return findSketch(ctx, COUNT_MIN_TYPE, use, arg) ?? fail('CMS: key does not exist');
}

function create(ctx: CommandContext, width: number, depth: number, event: KeyEvent, reply: ReplyWriter): void {
  if ((ctx.entry = ctx.findWrite(1)) !== 0) fail('CMS: key already exists');
  createSketch(ctx, COUNT_MIN_TYPE, countMinShape(width, depth));
  ctx.signalModified(1, event);
  reply.ok();
}

export function cmsInitbydim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const width = integerAt(args, 2, 'CMS: invalid width', 1);
  create(ctx, width, integerAt(args, 3, 'CMS: invalid depth', 1), EVENT['cms.initbydim'], reply);
}

function fractionAt(args: Args, arg: number, error: string): number {
  const value = doubleAt(args, arg, error);
  return value > 0 && value < 1 ? value : fail(error);
}

/** Each row exceeds the error with a probability of at most one half. */
export function cmsInitbyprob(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = fractionAt(args, 2, 'CMS: invalid overestimation value');
  let depth = 0;
  for (let chance = fractionAt(args, 3, 'CMS: invalid prob value'); chance < 1; chance *= 2) depth++;
  create(ctx, Math.ceil(2 / error), depth, EVENT['cms.initbyprob'], reply);
}

/** Charges the work for the items in every `step`th argument from index 2 on. */
function spendOnItems({ args, budget }: CommandContext, sketch: Sketch, step: number): void {
  const depth = sketch.get(COUNT_MIN.depth);
  for (let arg = 2; arg < args.count; arg += step) budget.spend(hashWork(depth, args.length(arg)));
}

/** Adds `increment` to the counters of the item in argument `arg`, and returns the least. For 0, it only reads. */
function increase(sketch: Sketch, { buf, starts, ends }: Args, arg: number, increment: number): number {
  const [width, depth] = [sketch.get(COUNT_MIN.width), sketch.get(COUNT_MIN.depth)];
  let least = MAX_COUNT;
  for (let row = 0; row < depth; row++) {
    const index = row * width + (murmurHash32(buf, starts[arg], ends[arg], row) % width);
    const count = Math.min(sketch.word(index) + increment, MAX_COUNT);
    if (increment > 0) sketch.setWord(index, count);
    least = Math.min(least, count);
  }
  return least;
}

export function cmsIncrby(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 === 1) throw arityErrorOf(args);
  const sketch = find(ctx, 'write');
  const incrementAt = (arg: number): number => integerAt(args, arg, 'CMS: Cannot parse number');
  let total = totalOf(sketch);
  for (let arg = 3; arg < args.count; arg += 2) {
    const increment = incrementAt(arg);
    total += increment >= 0 ? BigInt(increment) : fail('CMS: Number cannot be negative');
  }
  spendOnItems(ctx, sketch, 2);
  reply.array(args.count / 2 - 1);
  for (let arg = 2; arg < args.count; arg += 2) {
    const count = increase(sketch, args, arg, incrementAt(arg + 1));
    if (count === MAX_COUNT) reply.error('CMS: INCRBY overflow');
    else reply.integer(count);
  }
  setTotal(sketch, total);
  signalChange(ctx, sketch, EVENT['cms.incrby']);
}

export function cmsQuery(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const sketch = find(ctx, 'read');
  spendOnItems(ctx, sketch, 1);
  reply.array(args.count - 2);
  for (let arg = 2; arg < args.count; arg++) reply.integer(increase(sketch, args, arg, 0));
}

export function cmsInfo(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const sketch = find(ctx, 'read');
  replyInfo(reply, { width: sketch.get(COUNT_MIN.width), depth: sketch.get(COUNT_MIN.depth) }, 1);
  reply.simple('count');
  reply.bigInteger(BigInt.asIntN(64, totalOf(sketch)));
}

// ---- CMS.MERGE

const FIRST_SOURCE = 3;
const WORK_PER_SOURCE = 512;
const SOURCE_HEAP_BYTES = 256;
const sums = new Float64Array(PAGE_BYTES / 4);
const merged = new Uint32Array(PAGE_BYTES / 4);

interface Source {
  readonly sketch: Sketch;
  readonly weight: number;
}

/** Validates the layout of the arguments, and returns the number of sources. */
function countSources(args: Args): number {
  const count = integerAt(args, 2, 'CMS: invalid numkeys');
  if (count <= 0) fail('CMS: Number of keys must be positive');
  const end = FIRST_SOURCE + count;
  if (end === args.count || (args.count === end + 1 + count && args.equalsIgnoreCase(end, 'weights'))) return count;
  for (let arg = FIRST_SOURCE; arg < args.count; arg++)
    if (args.equalsIgnoreCase(arg, 'weights')) fail('CMS: wrong number of keys/weights');
  fail('CMS: wrong number of keys');
}

function findSources(ctx: CommandContext, args: Args, count: number, target: Sketch): Source[] {
  ctx.budget.hold(count * SOURCE_HEAP_BYTES);
  return Array.from({ length: count }, (_, i) => {
    const [arg, weightArg] = [FIRST_SOURCE + i, FIRST_SOURCE + count + 1 + i];
    const sketch = find(ctx, 'read', arg);
    if (sketch.bytes !== target.bytes || sketch.get(COUNT_MIN.width) !== target.get(COUNT_MIN.width))
      fail('CMS: width/depth is not equal');
    ctx.budget.allowFor(ctx.hashOf(arg), sketch.bytes);
    ctx.budget.spend(WORK_PER_SOURCE + sketch.bytes);
    return { sketch, weight: weightArg < args.count ? integerAt(args, weightArg, 'CMS: invalid weight value') : 1 };
  });
}

/** Returns the weighted sums of the counters in the page at `offset`. Fails if one does not fit into a counter. */
function mergePage(sources: readonly Source[], offset: number): Uint32Array {
  const length = sources[0].sketch.part(offset).length / 4;
  sums.fill(0, 0, length);
  for (const { sketch, weight } of sources) {
    const page = sketch.part(offset);
    const counters = new Uint32Array(page.buffer, page.byteOffset, length);
    for (let i = 0; i < length; i++) {
      sums[i] += counters[i] * weight;
      // Beyond this limit the sum may be inexact.
      if (Math.abs(sums[i]) > 2 ** 52) fail(MERGE_OVERFLOW);
    }
  }
  for (let i = 0; i < length; i++) merged[i] = sums[i] >= 0 && sums[i] <= MAX_COUNT ? sums[i] : fail(MERGE_OVERFLOW);
  return merged.subarray(0, length);
}

export function cmsMerge(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const count = countSources(args);
  const sources = findSources(ctx, args, count, find(ctx, 'write'));
  const target = find(ctx, 'write');
  const total = sources.reduce((sum, { sketch, weight }) => sum + totalOf(sketch) * BigInt(weight), 0n);
  if (total < 0n || total > MAX_INT64) fail(MERGE_OVERFLOW);
  // The first pass only checks for overflows.
  for (let offset = 0; offset < target.bytes; offset += PAGE_BYTES) mergePage(sources, offset);
  if (ctx.isCrossShard && !reservePayloadRecord(ctx, ctx.ks, 1, target.bytes, reply, true)) return;
  for (let offset = 0; offset < target.bytes; offset += PAGE_BYTES) target.write(offset, mergePage(sources, offset));
  setTotal(target, total);
  signalChange(ctx, target, EVENT['cms.merge']);
  if (ctx.isCrossShard) ctx.effectValue(1, true);
  reply.ok();
}
