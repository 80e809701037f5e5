/**
 * The commands that create series and change their samples. Each is its own record, unless it has used the clock, the
 * settings or several shards, or has stored only some of its samples.
 */
import { BudgetError } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf, CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import { floatAt } from '../../engine/api/integer-arguments.ts';
import { KEY_SLACK_BYTES } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import { STAR } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { EVENT_CLASS, keyEvents } from '../../storage/keyspace/key-events.ts';
import { ALLOWED_BYTES_PER_SAMPLE, Compaction, chargeUpsert, reachesDestination } from './compaction.ts';
import type { Labels } from './label-index.ts';
import { reserveChanges } from './linked-changes.ts';
import { destinationsOf } from './rule-handlers.ts';
import { peekSeries, requireSeries, type Series, seriesAt, seriesError } from './series-access.ts';
import {
  checkTimestamp,
  defaultsOf,
  findKeyword,
  isSign,
  MAX_TIMESTAMP,
  parseBound,
  parseLabels,
  parseOptions,
  parsePolicy,
  parseValue,
  RECORD_DEFAULTS,
  timestampAt,
  wordsOf,
} from './series-arguments.ts';
import { type DuplicatePolicy, ROOT, type SeriesOptions, TYPE_TIME_SERIES } from './series-root.ts';
import { MAX_CHANGE_BYTES, NO_SAMPLE, sampleBuffer, seriesStoreOf } from './series-store.ts';

const EVENT = keyEvents(EVENT_CLASS.module, [
  ...(['ts.create', 'ts.alter', 'ts.add', 'ts.incrby', 'ts.decrby', 'ts.del'] as const),
]);
const NOT_A_SERIES = 'the key is not a TSDB key';
const BLOCKED =
  'Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM';

/** Journals `name key words…` instead of the command. A number among `words` is the index of an argument. */
function record(ctx: CommandContext, name: string, keyArg: number, words: readonly (string | number)[]): void {
  const { buf, starts, ends } = ctx.args;
  const effect = ctx.effect(keyArg, 2 + words.length);
  effect.argText(name);
  for (const word of [keyArg, ...words]) {
    if (typeof word === 'string') effect.argText(word);
    else effect.arg(buf, starts[word], ends[word]);
  }
}

// ---- series

function reserveLabels(ctx: CommandContext, labels: Labels): void {
  const keyBytes = ctx.args.length(1) + KEY_SLACK_BYTES;
  const bytes = MAX_CHANGE_BYTES + seriesStoreOf(ctx.ks).index.growthBytes(labels) + keyBytes;
  if (!ctx.ks.reserve(bytes, keyBytes)) throw new CommandError(ERR.OOM);
}

/**
 * Creates the series of key argument 1, with the options in the arguments [first, end). Journals a TS.CREATE with all
 * options if the settings matter, or if `isRecorded` is true because the command will not be its own record.
 */
function createSeries(ctx: CommandContext, first: number, isRecorded: boolean, end = ctx.args.count): Series {
  const { ks, args } = ctx;
  const defaults = defaultsOf(ctx);
  const options = parseOptions(args, first, defaults);
  const labels = parseLabels(args, first, end) ?? [];
  reserveLabels(ctx, labels);
  const root = seriesStoreOf(ks).create(options, labels);
  const [start, keyEnd] = [args.starts[1], args.ends[1]];
  const entry = ks.createStructure(
    ctx.db,
    ctx.hashOf(1),
    args.buf,
    start,
    keyEnd,
    TYPE_TIME_SERIES,
    root,
    0,
    NO_EXPIRY,
    0,
  );
  if (isRecorded || defaults !== RECORD_DEFAULTS) record(ctx, 'TS.CREATE', 1, wordsOf(options, labels));
  return seriesAt(ks, entry)!;
}

export function tsCreate(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  parseOptions(args, 2, RECORD_DEFAULTS);
  if (ctx.findWrite(1) !== 0) throw seriesError('key already exists');
  createSeries(ctx, 2, false);
  ctx.signalModified(1, EVENT['ts.create']);
  reply.ok();
}

export function tsAlter(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  parseOptions(args, 2, RECORD_DEFAULTS);
  const { store, root } = requireSeries(ctx, ctx.findWrite(1));
  const old = store.optionsOf(root);
  const options: SeriesOptions = { ...parseOptions(args, 2, old), isUncompressed: old.isUncompressed };
  const labels = parseLabels(args, 2);
  if (labels !== null) {
    reserveLabels(ctx, labels);
    store.setLabels(root, labels);
    store.afterLink(root, ctx.hashOf(1));
  }
  store.setOptions(root, options);
  ctx.signalModified(1, EVENT['ts.alter']);
  reply.ok();
}

// ---- one sample

/** Returns the value that a sample has after another value is added with its timestamp. */
function resolveDuplicate(policy: DuplicatePolicy, old: number, value: number): number {
  if (policy === 'first') return Number.isNaN(old) ? value : old;
  if (policy === 'last') return Number.isNaN(value) ? old : value;
  if (policy === 'block' || Number.isNaN(old) !== Number.isNaN(value)) throw seriesError(BLOCKED);
  return policy === 'sum' ? old + value : policy === 'min' ? Math.min(old, value) : Math.max(old, value);
}

/** Returns true if the option IGNORE drops a sample that is not older than the newest. */
function isIgnored({ store, root }: Series, options: SeriesOptions, timestamp: number, value: number): boolean {
  const last = store.lastTimestamp(root);
  if (last === NO_SAMPLE || timestamp < last || timestamp - last > options.ignoredTime) return false;
  return Math.abs(value - store.lastValue(root)) <= options.ignoredValue && store.arena.word(root, ROOT.source) === 0;
}

/** Prepares the rules of the series at key argument `arg`. `connects` tells whose destinations the change concerns. */
function compactionsOf(
  ctx: CommandContext,
  series: Series,
  arg: number,
  connects: typeof reachesDestination,
  at: number,
) {
  const rules = series.store.links.rulesOf(series.root);
  return rules.map((rule) => {
    const compaction = new Compaction(ctx, series, rule);
    if (connects(rule, at)) compaction.connect(ctx.args.text(arg), rules.length);
    return compaction;
  });
}

/** Charges the work of changing the chunk with this timestamp, and of computing its buckets again. */
function chargeRewrite(
  ctx: CommandContext,
  series: Series,
  compactions: readonly Compaction[],
  timestamp: number,
): void {
  const { ks, store, entry, root } = series;
  sampleBuffer();
  ctx.budget.allowFor(ks.hashOf(entry), ALLOWED_BYTES_PER_SAMPLE * store.count(root));
  chargeUpsert(ctx, series, timestamp);
  for (const compaction of compactions) compaction.chargeBucket(timestamp);
}

const NO_COMPACTIONS: readonly Compaction[] = [];

/**
 * Adds a sample to the series at key argument `arg`, and runs its rules. Returns false if the sample is ignored. Throws
 * a CommandError only before the first change.
 */
function addSample(
  ctx: CommandContext,
  series: Series,
  arg: number,
  timestamp: number,
  value: number,
  onDuplicate: DuplicatePolicy | undefined,
): boolean {
  const { store, root } = series;
  const options = store.optionsOf(root);
  const policy = onDuplicate ?? options.policy;
  const last = store.lastTimestamp(root);
  if (timestamp < store.oldestRetained(root)) throw seriesError('Timestamp is older than retention');
  if (policy === 'last' && isIgnored(series, options, timestamp, value)) return false;
  const hasRules = store.arena.word(root, ROOT.rules) !== 0;
  const compactions = hasRules ? compactionsOf(ctx, series, arg, reachesDestination, timestamp) : NO_COMPACTIONS;
  if (timestamp <= last) {
    if (hasRules || timestamp < last) chargeRewrite(ctx, series, compactions, timestamp);
    const old = timestamp === last ? store.lastValue(root) : store.findSample(root, timestamp, timestamp, false)?.value;
    if (old !== undefined) value = resolveDuplicate(policy, old, value);
  }
  store.put(root, timestamp, value);
  for (const compaction of compactions) {
    if (timestamp > last) compaction.afterAppend({ timestamp, value });
    else compaction.afterUpsert(timestamp);
  }
  return true;
}

/** Returns the series at key argument `arg` if it has rules, and otherwise null. The lookup has no side effects. */
function peekSource(ctx: CommandContext, args: Args, arg: number): Series | null {
  const series = peekSeries(ctx, args, arg);
  return series === null || series.store.arena.word(series.root, ROOT.rules) === 0 ? null : series;
}

/** Returns true if a sample with this timestamp can change a destination of the series. */
function reachesAnyDestination({ store, root }: Series, timestamp: number): boolean {
  return store.links.rulesOf(root).some((rule) => reachesDestination(rule, timestamp));
}

/** CommandSpec.usesLinkedKeys of TS.ADD. */
export function addUsesLinks(ctx: CommandContext, args: Args): boolean {
  const source = peekSource(ctx, args, 1);
  return source !== null && reachesAnyDestination(source, timestampAt(ctx, args, 2));
}

export function tsAdd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const value = parseValue(args, 3);
  const timestamp = checkTimestamp(timestampAt(ctx, args, 2));
  const policy = args.count === 4 ? undefined : parsePolicy(args, 4, 'on_duplicate');
  const isRewritten = ctx.isCrossShard || isSign(args, 2, STAR);
  const entry = ctx.findWrite(1);
  const series = entry === 0 ? createSeries(ctx, 4, isRewritten) : seriesAt(ctx.ks, entry);
  if (series === null) throw seriesError(NOT_A_SERIES);
  if (!addSample(ctx, series, 1, timestamp, value, policy))
    return reply.integer(series.store.lastTimestamp(series.root));
  ctx.signalModified(1, EVENT['ts.add']);
  if ((isRewritten || ctx.hasExplicitEffects) && ctx.isRecorded(1))
    record(ctx, 'TS.ADD', 1, [String(timestamp), 3, ...(policy === undefined ? [] : ['ON_DUPLICATE', policy])]);
  else if (isRewritten) ctx.replaceRecord();
  reply.integer(timestamp);
}

function timestampOfIncrement(ctx: CommandContext, args: Args): number {
  const at = findKeyword(args, 3, 'timestamp');
  const timestamp = at < 0 ? ctx.nowMs : timestampAt(ctx, args, at + 1);
  // Redis accepts a negative timestamp here, and takes it as a huge one.
  return timestamp < 0 && ctx.isRecord ? MAX_TIMESTAMP : timestamp;
}

/** CommandSpec.usesLinkedKeys of TS.INCRBY and TS.DECRBY. */
export function incrementUsesLinks(ctx: CommandContext, args: Args): boolean {
  const source = peekSource(ctx, args, 1);
  return source !== null && reachesAnyDestination(source, timestampOfIncrement(ctx, args));
}

/** Returns the handler of TS.INCRBY or TS.DECRBY. */
export function incrementHandler(name: 'ts.incrby' | 'ts.decrby') {
  return (ctx: CommandContext, args: Args, reply: ReplyWriter): void => {
    const entry = ctx.findWrite(1);
    const found = entry === 0 ? null : requireSeries(ctx, entry);
    const change = floatAt(args, 2);
    if (Number.isNaN(change)) throw seriesError('invalid increase/decrease value');
    const timestamp = checkTimestamp(timestampOfIncrement(ctx, args));
    const at = findKeyword(args, 3, 'timestamp');
    const isRewritten = ctx.isCrossShard || at < 0 || isSign(args, at + 1, STAR);
    // Redis appends the current time to its record, even after the labels.
    const series = found ?? createSeries(ctx, 3, isRewritten, at === args.count - 2 ? at : args.count);
    const { store, root } = series;
    const last = store.lastTimestamp(root);
    if (timestamp < last)
      throw new CommandError('TSDB: timestamp must be equal to or higher than the maximum existing timestamp');
    const value = (last === NO_SAMPLE ? 0 : store.lastValue(root)) + (name === 'ts.incrby' ? change : -change);
    if (Number.isNaN(value)) throw seriesError('the increment would result in NaN');
    if (!addSample(ctx, series, 1, timestamp, value, 'last')) return reply.integer(last);
    ctx.signalModified(1, EVENT[name]);
    if (isRewritten || ctx.hasExplicitEffects) record(ctx, name.toUpperCase(), 1, [2, 'TIMESTAMP', String(timestamp)]);
    reply.integer(timestamp);
  };
}

// ---- many samples

/** CommandSpec.usesLinkedKeys of TS.MADD and TS.DEL: true if one of the series has rules. */
export function anyHasRules(ctx: CommandContext, args: Args): boolean {
  for (let arg = 1; arg + 2 < args.count; arg += 3) if (peekSource(ctx, args, arg) !== null) return true;
  return false;
}

/** Adds the sample in the three arguments from `arg` on, and replies. Each sample is a record of its own. */
function addTriple(ctx: CommandContext, args: Args, arg: number, reply: ReplyWriter): void {
  const value = parseValue(args, arg + 2);
  const timestamp = checkTimestamp(timestampAt(ctx, args, arg + 1));
  const entry = ctx.findWrite(arg);
  const series = seriesAt(ctx.ks, entry);
  if (series === null) throw seriesError(NOT_A_SERIES);
  reserveChanges(ctx, series.ks, 0, args.ends[arg + 2] - args.starts[arg]);
  if (!addSample(ctx, series, arg, timestamp, value, undefined))
    return reply.integer(series.store.lastTimestamp(series.root));
  ctx.signalModified(arg, EVENT['ts.add']);
  record(ctx, 'TS.ADD', arg, [String(timestamp), arg + 2]);
  reply.integer(timestamp);
}

export function tsMadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 3 !== 1) throw arityErrorOf(args);
  const start = reply.mark();
  reply.array((args.count - 1) / 3);
  for (let arg = 1; arg < args.count; arg += 3) {
    try {
      addTriple(ctx, args, arg, reply);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // All samples of a record were accepted once. A replay notices only an error that is the whole reply.
      if (ctx.isRecord) reply.rewind(start);
      error.writeTo(reply);
      if (ctx.isRecord) return;
      // The budget checks its limit only at intervals, so it would let most of the remaining samples pass.
      if (error instanceof BudgetError) while ((arg += 3) < args.count) error.writeTo(reply);
    }
  }
}

export function tsDel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const [from, to] = [parseBound(args, 2, 'fromTimestamp'), parseBound(args, 3, 'toTimestamp')];
  const series = requireSeries(ctx, ctx.findWrite(1));
  const { store, root } = series;
  // The buckets before the retention period could not be computed again.
  const isBeforeRetention = from < store.oldestRetained(root) && !ctx.isRecord;
  if (isBeforeRetention && destinationsOf(ctx, series, args.text(1)).some(([, active]) => active !== null))
    throw seriesError(
      "Can't delete samples that are older than the retention period of a series with compaction rules",
    );
  const [first, last] = [false, true].map((isReverse) => store.findSample(root, from, to, isReverse)?.timestamp);
  if (first === undefined || last === undefined) return reply.integer(0);
  const compactions = compactionsOf(ctx, series, 1, () => true, 0);
  const newest = store.lastTimestamp(root);
  const ends = [from, Math.min(to, newest)];
  for (const timestamp of [...ends, newest]) chargeRewrite(ctx, series, compactions, timestamp);
  const deleted = store.countRange(root, from, to);
  store.deleteRange(root, from, to);
  for (const compaction of compactions) compaction.afterDelete(first, last, ends);
  ctx.signalModified(1, EVENT['ts.del'], deleted);
  if (ctx.isCrossShard) record(ctx, 'TS.DEL', 1, [2, 3]);
  reply.integer(deleted);
}
