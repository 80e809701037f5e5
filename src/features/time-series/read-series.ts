/** The commands that read series by their keys. */
import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf } from '../../engine/api/command-error.ts';
import type { Steps } from '../../engine/api/command-steps.ts';
import { longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { MINUS, PLUS } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { CHUNK } from './gorilla.ts';
import type { Labels } from './label-index.ts';
import { ITEM_BYTES, parseRange, RangeQuery } from './range-query.ts';
import { copyRange, mergeRows, Rows, rowsOf } from './range-rows.ts';
import { destinationsOf, sourceOf } from './rule-handlers.ts';
import { peekSeries, requireSeries, type Series, seriesError } from './series-access.ts';
import { findKeyword, isSign } from './series-arguments.ts';
import { openSeries, type Query, type QueryCall, writeLastSample, writeRows } from './series-query.ts';

/** A series with up to this many samples is read without steps. */
const MAX_QUICK_SAMPLES = 2048;
const DOLLAR = 0x24;

/** CommandSpec.usesLinkedKeys of the commands with the option LATEST, which reads the source of a series. */
export function hasLatest(_ctx: CommandContext, args: Args): boolean {
  return findKeyword(args, 2, 'latest') >= 0;
}

/** CommandSpec.needsSteps of the commands that read a range of one series. */
export function isLongRange(ctx: CommandContext): boolean {
  const series = peekSeries(ctx, ctx.args, 1);
  return (
    series !== null && (series.store.count(series.root) > MAX_QUICK_SAMPLES || findKeyword(ctx.args, 4, 'empty') >= 0)
  );
}

/** Throws a CommandError unless key argument 1 is a series. */
export function checkSeries(ctx: CommandContext): void {
  requireSeries(ctx, ctx.findRead(1));
}

export function tsGet(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) throw arityErrorOf(args);
  if (args.count === 3 && !args.equalsIgnoreCase(2, 'latest')) throw seriesError('wrong 3rd argument');
  const series = requireSeries(ctx, ctx.findRead(1));
  if (args.count === 2) return writeLastSample(reply, { ...series, latest: null });
  const steps = openSeries(ctx, args.text(1), true);
  let step = steps.next();
  while (step.done !== true) step = steps.next();
  writeLastSample(reply, step.value!);
}

function* rowsOfKey({ ctx, args, budget }: QueryCall, arg: number, query: RangeQuery, list: number): Steps<Rows> {
  const series = yield* openSeries(ctx, args.text(arg), query.isLatest);
  if (series === null) throw seriesError('the key does not exist');
  return yield* rowsOf(copyRange(series, query, series.latest, budget), query, list, budget);
}

/** Returns TS.RANGE or TS.REVRANGE. */
export function rangeQuery(isReverse: boolean): Query {
  return function* (call) {
    const query = parseRange(call.args, 2, isReverse, call.budget);
    yield* writeRows(call, yield* rowsOfKey(call, 1, query, 0), query);
  };
}

/** Throws a CommandError if key argument 1 has another type. TS.READ takes a missing key as an empty series. */
export function checkSeriesOrNone(ctx: CommandContext): void {
  const entry = ctx.findRead(1);
  if (entry !== 0) requireSeries(ctx, entry);
}

/** TS.READ key timestamp [MAX_COUNT count]. The timestamp `+` is that of the newest sample, and `$` the next one. */
export function* tsRead(call: QueryCall): Steps {
  const { ctx, args, budget, reply } = call;
  const query = new RangeQuery();
  if (findKeyword(args, 3, 'block') >= 0) throw seriesError('Skein does not support the option BLOCK');
  if (args.count !== 3 && !(args.count === 5 && args.equalsIgnoreCase(3, 'max_count'))) throw arityErrorOf(args);
  if (args.count === 5) query.count = longAt(args, 4);
  if (!(query.count > 0)) throw seriesError('MAX_COUNT must be a positive integer');
  const isRelative = isSign(args, 2, PLUS) || isSign(args, 2, DOLLAR);
  if (!isRelative && !isSign(args, 2, MINUS)) query.from = longAt(args, 2);
  if (!(query.from >= 0)) throw seriesError('invalid timestamp');
  const series = yield* openSeries(ctx, args.text(1), false);
  if (series === null) return reply.emptyArray();
  if (isRelative) query.from = series.store.lastTimestamp(series.root) + Number(isSign(args, 2, DOLLAR));
  yield* writeRows(call, yield* rowsOf(copyRange(series, query, null, budget), query, 0, budget), query);
}

function keyCountOf(args: Args): number {
  const keys = longAt(args, 1);
  if (!(keys > 0)) throw seriesError('numkeys must be a positive integer');
  if (keys + 4 > args.count) throw arityErrorOf(args);
  return keys;
}

/** Throws a CommandError unless all keys of TS.NRANGE are series. */
export function checkAllSeries(ctx: CommandContext, args: Args): void {
  for (let arg = 2, end = 2 + keyCountOf(args); arg < end; arg++) requireSeries(ctx, ctx.findRead(arg));
}

/** Returns TS.NRANGE or TS.NREVRANGE, which join several series by timestamp. A missing value is NaN. */
export function joinQuery(isReverse: boolean): Query {
  return function* (call) {
    const { args, budget } = call;
    const keys = keyCountOf(args);
    const query = parseRange(args, 2 + keys, isReverse, budget, keys);
    const all: Rows[] = [];
    const columns = [0];
    for (let i = 0; i < keys; i++) {
      budget.hold(4 * ITEM_BYTES);
      all.push(yield* rowsOfKey(call, 2 + i, query, i));
      columns.push(columns[i] + all[i].width);
    }
    const joined = new Rows(budget, columns[keys], 1);
    const row = newArray(Float64Array, joined.width).fill(Number.NaN);
    const visit = (series: number, at: number): void =>
      row.set(all[series].numbers.subarray(at, at + all[series].width), columns[series]);
    yield* mergeRows(all, budget, visit, (timestamp) => {
      const at = joined.add(timestamp);
      joined.numbers.set(row, at);
      row.fill(Number.NaN);
    });
    yield* writeRows(call, joined, query, true);
  };
}

/**
 * Writes labels as a map in RESP3, and as an array of pairs in RESP2. A null value is a label that the series lacks.
 */
export function writeLabels(reply: ReplyWriter, labels: readonly (Labels[number] | null)[]): void {
  if (reply.resp === 3) reply.map(labels.length / 2);
  else reply.array(labels.length / 2);
  for (const [i, text] of labels.entries()) {
    if (reply.resp === 2 && i % 2 === 0) reply.array(2);
    if (text === null) reply.null();
    else reply.bulkText(text);
  }
}

function writeRules(reply: ReplyWriter, { store, root }: Series, active: readonly string[]): void {
  if (reply.resp === 3) reply.map(active.length);
  else reply.array(active.length);
  for (const name of active) {
    const { duration, aggregator, alignment } = store.links.findRule(root, name)!;
    if (reply.resp === 2) reply.array(4);
    reply.bulkText(name);
    if (reply.resp === 3) reply.array(3);
    reply.integer(duration);
    reply.simple(aggregator.toUpperCase());
    reply.integer(alignment);
  }
}

function writeIntegers(reply: ReplyWriter, fields: Record<string, number>): void {
  for (const [name, value] of Object.entries(fields)) {
    reply.simple(name);
    reply.integer(value);
  }
}

function writeChunks(reply: ReplyWriter, { store, root }: Series): void {
  reply.array(store.chunkCount(root));
  store.forEachChunk(root, 0, Number.POSITIVE_INFINITY, false, (chunk) => {
    const [samples, size] = [store.samplesIn(chunk), store.arena.blockBytes(chunk)];
    const [startTimestamp, endTimestamp] = [CHUNK.firstTimestamp, CHUNK.lastTimestamp].map((at) =>
      store.number(chunk, at),
    );
    reply.map(5);
    writeIntegers(reply, { startTimestamp, endTimestamp, samples, size });
    reply.simple('bytesPerSample');
    reply.double(size / samples);
    return true;
  });
}

/** TS.INFO shows only the rules that are active. */
export function tsInfo(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) throw arityErrorOf(args);
  const series = requireSeries(ctx, ctx.findRead(1));
  const { ks, store, entry, root } = series;
  const key = args.text(1);
  const source = sourceOf(ctx, series, key);
  const destinations = destinationsOf(ctx, series, key).flatMap(([name, active]) => (active === null ? [] : [name]));
  const options = store.optionsOf(root);
  const oldest = store.oldestRetained(root);
  const isDebug = args.count === 3 && args.equalsIgnoreCase(2, 'debug');
  reply.map(isDebug ? 16 : 14);
  writeIntegers(reply, {
    totalSamples: store.count(root) - store.countRange(root, 0, oldest - 1),
    memoryUsage: ks.memoryOf(entry, 0),
    firstTimestamp: store.findSample(root, oldest, Number.POSITIVE_INFINITY, false)?.timestamp ?? 0,
    lastTimestamp: Math.max(store.lastTimestamp(root), 0),
    retentionTime: options.retention,
    chunkCount: Math.max(store.chunkCount(root), 1),
    chunkSize: options.chunkSize,
  });
  const encoding = options.isUncompressed ? 'uncompressed' : 'compressed';
  for (const word of ['chunkType', encoding, 'duplicatePolicy', options.policy, 'labels']) reply.simple(word);
  writeLabels(reply, store.labelsOf(root));
  reply.simple('sourceKey');
  if (source === null) reply.null();
  else reply.bulkText(source[0]);
  reply.simple('rules');
  writeRules(reply, series, destinations);
  writeIntegers(reply, { ignoreMaxTimeDiff: options.ignoredTime });
  reply.simple('ignoreMaxValDiff');
  reply.double(options.ignoredValue);
  if (!isDebug) return;
  reply.simple('keySelfName');
  reply.bulkText(key);
  reply.simple('Chunks');
  writeChunks(reply, series);
}
