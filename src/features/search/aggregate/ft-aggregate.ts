/** FT.AGGREGATE: feeds the hits of a query to a pipeline, and replies with its rows or keeps them in a cursor. */

import type { Budget } from '../../../engine/api/budget.ts';
import { lowerCase } from '../definitions/schema.ts';
import { eachHit, type Hit } from '../query/find-hits.ts';
import { fieldToLoad, KEY_FIELD } from '../query/load-fields.ts';
import { type LoadQuota, type ReplyRange, withLoadQuota } from '../query/load-quota.ts';
import { parseQuery } from '../query/parse-query.ts';
import { QueryOptions } from '../query/query-options.ts';
import type { Query } from '../query/syntax.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';
import { CURSOR_SHARD, Cursors } from './cursors.ts';
import { AggregateRequest, type CursorOptions, planStages, SCORE_PROPERTY } from './plan.ts';
import { RowEncoder } from './row-encoder.ts';
import { beginRows, copyRows } from './row-pages.ts';
import { asNumber, ENTRY_BYTES, numberText, type Row, rowBytes, type Value } from './row-values.ts';
import { finalSortOf, Pipeline, replyRangeOf } from './stages.ts';

const ALL_ROWS: ReplyRange = { first: 0, end: Number.POSITIVE_INFINITY, isVerbatim: true };

interface Aggregated {
  readonly encoder: RowEncoder;
  readonly total: number;
  /**
   * The keys of the reply's rows, tracked only if a LoadQuota was applied. Rows whose fields were not loaded are
   * missing from the encoder.
   */
  readonly hits: { key: string; isLoaded: boolean }[];
}

/**
 * Runs FT.AGGREGATE in steps, parsing from the argument after the index name. Throws SearchError on invalid arguments
 * or on timeout.
 */
export function* ftAggregate(call: SearchCall): Steps {
  const { index, words, budget } = call;
  const text = words.next('the query');
  const options = new QueryOptions(call.settings);
  const request = new AggregateRequest(words, options);
  const query = parseQuery(text, index, options);
  const parameter = (name: string): string => options.param(name);
  const run = (quota: LoadQuota): Steps<Aggregated> => aggregate(call, request, query, parameter, quota);
  const { encoder, total } = yield* withLoadQuota(budget, ALL_ROWS, run);
  yield* replyRows(call, encoder, total, request.cursor);
}

/** Runs the query and its pipeline once. `quota` limits the size of the rows buffered in a final SORTBY. */
function* aggregate(
  call: SearchCall,
  request: AggregateRequest,
  query: Query,
  parameter: (name: string) => string,
  quota: LoadQuota,
): Steps<Aggregated> {
  const { index, reply, budget } = call;
  const given = query.distanceNames;
  const stages = yield* planStages(request, { index, given, budget, parameter, random32: call.ctx.random32 });
  const encoder = new RowEncoder(reply.resp, budget, 'wrapped', request.cursor?.count);
  const sort = request.cursor === null ? finalSortOf(stages) : null;
  if (sort !== null) sort.quota = quota;
  const hits: Aggregated['hits'] = [];
  const pipeline = new Pipeline(stages, budget, function* (row) {
    const isLoaded = row.isStripped !== true;
    if (sort !== null) {
      budget.hold(ENTRY_BYTES + row.id.length);
      hits.push({ key: row.id, isLoaded });
    }
    if (isLoaded) yield* encoder.add(row);
  });

  const fields = [...request.loads].map(([name, source]) => fieldToLoad(call, source, name));
  const found = new FoundRows(budget, rowMaker(call, request, given));
  const wanted = { fields, loadsAll: request.loadsAll, withScores: request.addsScores };
  const range = request.cursor === null ? replyRangeOf(stages) : null;
  const search = eachHit(call, query, wanted, range, (hit) => found.add(hit));
  // Between search steps, release the latch and run the rows found so far through the pipeline.
  for (const shard of search) {
    if (found.hits.length > 0) yield* call.timedSteps(query.timeoutMs, pipeline.feed(found.take()));
    if (pipeline.isSatisfied && !request.countsAll) break;
    yield shard;
  }
  yield* call.timedSteps(query.timeoutMs, pipeline.feed(found.take()));
  yield* call.timedSteps(query.timeoutMs, pipeline.finish());
  return { encoder, total: pipeline.total, hits };
}

/** Buffers the hits found under a latch until the latch is released and they can enter the pipeline. */
class FoundRows {
  readonly hits: Hit[] = [];
  private bytes = 0;
  private readonly budget: Budget;
  private readonly toRow: (hit: Hit) => Row;

  constructor(budget: Budget, toRow: (hit: Hit) => Row) {
    this.budget = budget;
    this.toRow = toRow;
  }

  add(hit: Hit): void {
    const bytes = rowBytes({ id: hit.key, values: hit.fields });
    this.budget.hold(bytes);
    this.bytes += bytes;
    this.hits.push(hit);
  }

  *take(): Iterable<Row> {
    for (const hit of this.hits.splice(0)) yield this.toRow(hit);
    this.budget.release(this.bytes);
    this.bytes = 0;
  }
}

/** Returns a function that converts a hit to a row. Vector distances and NUMERIC fields become numbers. */
export function rowMaker(
  { index }: SearchCall,
  request: AggregateRequest,
  distances: readonly string[],
): (hit: Hit) => Row {
  const types = new Map(index.fields.flatMap(({ name, path, type }) => [[path, type] as const, [name, type] as const]));
  const typed = (source: string, text: string): Value => {
    const type = distances.includes(source) ? 'NUMERIC' : types.get(source);
    if (type === 'NUMERIC') return asNumber(text) ?? text;
    // The value of a JSONPath outside the schema is loaded as a string. Treat it as a number only if formatting that
    // number reproduces the string.
    const n = type === undefined && index.isJson && source !== KEY_FIELD ? asNumber(text) : null;
    return n !== null && numberText(n) === text ? n : text;
  };
  return ({ key, score, fields }) => {
    const values = new Map<string, Value>();
    if (request.addsScores) values.set(SCORE_PROPERTY, score);
    for (const [name, text] of fields)
      values.set(name, request.normalized.has(name) ? lowerCase(text) : typed(request.loads.get(name) ?? name, text));
    return { id: key, values };
  };
}

function* replyRows(call: SearchCall, encoder: RowEncoder, total: number, cursor: CursorOptions | null): Steps {
  const { reply } = call;
  const pages = encoder.finish();
  let left = Math.min(encoder.rows, cursor?.count ?? encoder.rows);
  if (cursor !== null) reply.array(2);
  beginRows(reply, total, left);
  for (let i = 0; left > 0; i++) {
    const [rows, bytes] = copyRows(pages[i], left, reply);
    left -= rows;
    pages[i] = pages[i].subarray(bytes);
    yield NO_LATCH;
  }
  if (cursor === null) return;
  const rest = pages.filter((page) => page.length > 0);
  reply.integer(encoder.rows < cursor.count ? 0 : yield* storeCursor(call, rest, total, cursor));
}

/**
 * Stores these pages in a new cursor and returns its id. If the command is aborted before it replies, the cursor
 * remains until it expires.
 */
function* storeCursor(
  call: SearchCall,
  pages: Buffer[],
  total: number,
  { count, idleMs }: CursorOptions,
): Steps<number> {
  const { ctx } = call;
  // The id is below 2^53 for clients that parse integers as doubles, and random so that a client cannot guess another
  // client's cursor.
  const id = 1 + (ctx.random32() >>> 12) * 2 ** 32 + ctx.random32();
  const cursors = (): Cursors => new Cursors(ctx.spaces[CURSOR_SHARD].index!, call.uptimeMs());
  const bytes = pages.reduce((sum, page) => sum + page.length, 0);
  yield CURSOR_SHARD;
  const maxmemory = call.settings.number('maxmemory');
  const maxPerIndex = call.settings.number('search-index-cursor-limit');
  cursors().open({ id, indexId: call.id, resp: call.reply.resp, count, total, idleMs }, bytes, maxmemory, maxPerIndex);
  for (const [i, page] of pages.entries()) {
    if (i > 0) yield CURSOR_SHARD;
    const cursor = cursors().find(id);
    if (cursor === undefined) throw new SearchError('Cursor not found: it has expired, or its index was dropped');
    cursors().append(cursor, page);
  }
  return id;
}
