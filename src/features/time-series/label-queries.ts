/**
 * The commands that find series by label. They name no keys, so they check the user's key patterns themselves: a query
 * for samples fails if it matches a key that the user may not read, and a query for keys or labels omits that key.
 */

import { KEY_USE } from '../../engine/acl/selector.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf, CommandError } from '../../engine/api/command-error.ts';
import { NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';
import { unnamedKeyCheck } from '../../engine/api/session/permission.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { Aggregate } from './aggregate.ts';
import { forEachMatch, LabelFilter, labelValue, sortedInSteps } from './label-filter.ts';
import type { Labels } from './label-index.ts';
import { ITEM_BYTES, parseRange, parseSelection, type RangeQuery, textsOf } from './range-query.ts';
import { copyRange, mergeRows, mustPause, Rows, rowsOf } from './range-rows.ts';
import { writeLabels } from './read-series.ts';
import { seriesError } from './series-access.ts';
import { type OpenSeries, openSeries, type Query, type QueryCall, writeLastSample, writeRows } from './series-query.ts';

const NOT_ALL_KEYS = 'NOPERM This user has no permissions to read one or more keys that match the filter';
/** The work of finding one series and beginning its reply. */
const WORK_PER_SERIES = 1024;

/** Throws a CommandError unless this node serves all keys, because the result would otherwise be incomplete. */
export function checkAllShards(ctx: CommandContext): void {
  if (ctx.splitsBySlot) throw seriesError('queries by label are not supported in cluster mode');
  if (!ctx.spaces.every(({ shard }) => ctx.mayUse(shard)))
    throw seriesError('queries by label need one node that serves all regions');
}

/** Returns a function that tells whether the user may read a key. Call it in the first step. */
function readCheckOf({ ctx, args }: QueryCall): (key: Buffer) => boolean {
  checkAllShards(ctx);
  const { user, server } = ctx.session!;
  if (user.isUnrestricted) return () => true;
  return unnamedKeyCheck(
    user,
    server.commands.lookup(args) ?? server.commands.lookupOwn(args)!,
    args,
    ctx.db,
    KEY_USE.read,
  );
}

/** Collects the distinct strings that `pick` returns for the matching series that the user may read, and sorts them. */
function* collect(
  call: QueryCall,
  filter: LabelFilter | null,
  pick: (key: Buffer, labels: Labels) => readonly string[],
  needsAll = false,
): Steps<string[]> {
  const { ctx, budget } = call;
  const mayRead = readCheckOf(call);
  const texts = new Set<string>();
  yield* forEachMatch(ctx, filter, budget, (key, labels) => {
    if (!mayRead(key)) {
      if (needsAll) throw new CommandError(NOT_ALL_KEYS);
      return;
    }
    for (const text of pick(key, labels)) {
      if (!texts.has(text)) budget.hold(2 * ITEM_BYTES + text.length);
      texts.add(text);
    }
  });
  return yield* sortedInSteps(texts, budget);
}

const pickKey = (key: Buffer): string[] => [key.toString('latin1')];

function* writeSet({ reply, budget }: QueryCall, texts: readonly string[]): Steps {
  reply.set(texts.length);
  for (const text of texts) {
    reply.bulkText(text);
    if (budget.needsPause(ITEM_BYTES + text.length)) yield NO_LATCH;
  }
}

/** TS.QUERYINDEX filter [filter …] */
export function* tsQueryindex(call: QueryCall): Steps {
  const { args, budget } = call;
  yield* writeSet(call, yield* collect(call, new LabelFilter(textsOf(args, 1, args.count, budget), budget), pickKey));
}

/** TS.QUERYLABELS LABELS | VALUES label [FILTER matcher …] */
export function* tsQuerylabels(call: QueryCall): Steps {
  const { args, budget } = call;
  const listsValues = args.equalsIgnoreCase(1, 'values');
  if (!listsValues && !args.equalsIgnoreCase(1, 'labels'))
    throw seriesError('unknown subtype, must be LABELS or VALUES');
  const end = listsValues ? 3 : 2;
  if (end > args.count || (end < args.count && !args.equalsIgnoreCase(end, 'filter'))) throw arityErrorOf(args);
  const filter = end === args.count ? null : new LabelFilter(textsOf(args, end + 1, args.count, budget), budget);
  const name = listsValues ? args.text(2) : null;
  const pick = (_key: Buffer, labels: Labels): string[] =>
    labels.filter((_, i) => (name === null ? i % 2 === 0 : i % 2 === 1 && labels[i - 1] === name));
  yield* writeSet(call, yield* collect(call, filter, pick));
}

/**
 * Runs `visit` for each series that the query selects, in the order of the keys. `visit` begins with its latch held.
 */
function* forEachSeries(
  call: QueryCall,
  query: RangeQuery,
  visit: (key: string, labels: Labels, series: OpenSeries) => Steps,
): Steps {
  const { ctx, budget, reply } = call;
  const filter = new LabelFilter(query.filter!, budget);
  for (const key of yield* collect(call, filter, pickKey, true)) {
    const series = yield* openSeries(ctx, key, query.isLatest);
    const labels = series?.store.labelsOf(series.root) ?? [];
    const start = reply.pos;
    if (filter.matches(labels, budget)) yield* visit(key, labels, series!);
    budget.checkReply(reply.pos);
    if (mustPause(budget, WORK_PER_SERIES + Math.min(reply.pos - start, WORK_PER_SERIES))) yield NO_LATCH;
  }
}

/** Begins the element of one series or group: its name, and the labels that the query shows. */
function writeHead({ reply, budget }: QueryCall, query: RangeQuery, name: string, labels: Labels, parts: number): void {
  const { shownLabels } = query;
  if (shownLabels !== 'all') budget.spend(shownLabels.length * (ITEM_BYTES + labels.length));
  if (reply.resp === 2) reply.array(3);
  reply.bulkText(name);
  if (reply.resp === 3) reply.array(parts);
  const start = reply.pos;
  writeLabels(
    reply,
    shownLabels === 'all' ? labels : shownLabels.flatMap((one) => [one, labelValue(labels, one) ?? null]),
  );
  budget.hold(2 * (ITEM_BYTES + name.length + reply.pos - start));
}

/** Writes `{ name: [texts] }` in RESP3, and nothing in RESP2. */
function writeMetadata(reply: ReplyWriter, name: string, texts: readonly string[]): void {
  if (reply.resp === 2) return;
  reply.map(1);
  reply.bulkText(name);
  reply.bulkTexts(texts);
}

/** Inserts the header of the reply, which is a map by name in RESP3. */
function finishReply(reply: ReplyWriter, start: number, count: number): void {
  if (reply.resp === 3) reply.mapBefore(start, count);
  else reply.arrayBefore(start, count);
}

/** TS.MGET [LATEST] [WITHLABELS | SELECTED_LABELS label …] FILTER filter [filter …] */
export function* tsMget(call: QueryCall): Steps {
  const { args, budget, reply } = call;
  const query = parseSelection(args, 1, budget);
  if (query.filter === null) throw arityErrorOf(args);
  const start = reply.mark();
  let count = 0;
  yield* forEachSeries(call, query, function* (key, labels, series) {
    writeHead(call, query, key, labels, 2);
    writeLastSample(reply, series);
    count++;
    yield NO_LATCH;
  });
  finishReply(reply, start, count);
}

/** The series with one value of the label of GROUPBY. */
interface Group {
  readonly keys: string[];
  readonly rows: Rows[];
}

function* writeGroup(call: QueryCall, query: RangeQuery, value: string, { keys, rows }: Group): Steps {
  const { budget, reply } = call;
  const { label, reducer } = query.grouping!;
  const reduced = new Rows(budget, 1);
  const aggregate = new Aggregate();
  const visit = (series: number, at: number): void => aggregate.add(0, rows[series].numbers[at]);
  yield* mergeRows(rows, budget, visit, (timestamp) => {
    const at = reduced.add(timestamp);
    reduced.numbers[at] = aggregate.count > 0 || reducer.startsWith('count') ? aggregate.result(reducer) : Number.NaN;
    aggregate.open(0);
  });
  const showsSources = reply.resp === 2 && query.shownLabels === 'all';
  const labels = [label, value, ...(showsSources ? ['__reducer__', reducer, '__source__', keys.join()] : [])];
  writeHead(call, query, `${label}=${value}`, labels, 4);
  writeMetadata(reply, 'reducers', [reducer]);
  writeMetadata(reply, 'sources', keys);
  yield* writeRows(call, reduced, query);
}

/** Returns TS.MRANGE or TS.MREVRANGE. */
export function multiRangeQuery(isReverse: boolean): Query {
  return function* (call) {
    const { args, budget, reply } = call;
    const query = parseRange(args, 1, isReverse, budget);
    if (query.filter === null) throw seriesError('missing FILTER argument');
    if (query.filter.length === 0) throw seriesError('missing labels for filter argument');
    const groups = new Map<string, Group>();
    const start = reply.mark();
    let count = 0;
    yield* forEachSeries(call, query, function* (key, labels, series) {
      const value = query.grouping === null ? null : labelValue(labels, query.grouping.label);
      if (value === undefined) return;
      const rows = yield* rowsOf(copyRange(series, query, series.latest, budget), query, 0, budget);
      if (rows.count === 0 && query.excludesEmpty) return rows.release();
      if (value !== null) {
        budget.hold(8 * ITEM_BYTES + key.length + value.length);
        const group = groups.get(value) ?? groups.set(value, { keys: [], rows: [] }).get(value)!;
        group.keys.push(key);
        group.rows.push(rows);
        return;
      }
      writeHead(call, query, key, labels, 3);
      writeMetadata(reply, 'aggregators', query.aggregation?.lists[0] ?? []);
      yield* writeRows(call, rows, query);
      count++;
    });
    for (const value of yield* sortedInSteps(new Set(groups.keys()), budget))
      yield* writeGroup(call, query, value, groups.get(value)!);
    finishReply(reply, start, count + groups.size);
  };
}
