/** FT.SEARCH. */
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { ArgumentCursor } from '../argument-cursor.ts';
import { type IndexDefinition, MAX_FIELDS } from '../definitions/schema.ts';
import { bestHits, type HitContents, type HitOrder, type RankedHit } from '../query/find-hits.ts';
import { fieldToLoad, type LoadedField, numberText } from '../query/load-fields.ts';
import { withLoadQuota } from '../query/load-quota.ts';
import { parseQuery } from '../query/parse-query.ts';
import { QueryOptions } from '../query/query-options.ts';
import type { Query } from '../query/syntax.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { Highlighter } from './highlighter.ts';

const MISSING_OPTIONS = ['SLOP', 'INORDER', 'EXPANDER', 'EXPLAINSCORE', 'PAYLOAD', 'WITHPAYLOADS'];
const WORK_PER_HIT = 512;
const WORK_PER_FIELD = 64;

/**
 * The options of FT.SEARCH after the query. The constructor consumes all remaining arguments, and throws SearchError if
 * they are invalid.
 */
export class SearchRequest extends QueryOptions {
  hasContent = true;
  withScores = false;
  withSortKeys = false;
  /** The fields listed in RETURN, or null to return all fields. */
  returned: LoadedField[] | null = null;
  sortBy: string | null = null;
  isDescending = false;
  offset = 0;
  limit = 10;
  readonly highlighter: Highlighter;

  constructor(call: SearchCall) {
    super(call.settings);
    this.highlighter = new Highlighter(call);
    const maxResults = call.settings.number('search-max-search-results');
    this.limit = Math.min(this.limit, maxResults);
    const { words } = call;
    while (!words.isDone) if (!this.take(words) && !this.highlighter.take(words)) this.takeOwn(words, call);
    if (this.returned?.length === 0) this.hasContent = false;
    if (this.offset + this.limit > maxResults) throw new SearchError(`LIMIT exceeds maximum of ${maxResults}`);
  }

  private takeOwn(words: ArgumentCursor, call: SearchCall): void {
    if (words.takes('NOCONTENT')) this.hasContent = false;
    else if (words.takes('WITHSCORES')) this.withScores = true;
    else if (words.takes('WITHSORTKEYS')) this.withSortKeys = true;
    else if (words.takes('INKEYS')) this.inKeys = words.list('INKEYS');
    else if (words.takes('INFIELDS')) this.inFields = words.list('INFIELDS');
    else if (words.takes('RETURN')) addReturned((this.returned ??= []), new ArgumentCursor(words.list('RETURN')), call);
    else if (words.takes('LIMIT')) [this.offset, this.limit] = [words.count('LIMIT'), words.count('LIMIT')];
    else if (words.takes('FILTER')) this.takeFilter(words, 'FILTER', 2);
    else if (words.takes('GEOFILTER')) this.takeFilter(words, 'GEOFILTER', 4);
    // Accepted and ignored, because the total count is always exact.
    else if (words.takes('WITHCOUNT') || words.takes('WITHOUTCOUNT')) return;
    else if (words.takes('SORTBY')) {
      if (this.sortBy !== null) throw new SearchError('Multiple SORTBY steps are not allowed');
      this.sortBy = words.next('SORTBY').replace(/^@/, '');
      this.isDescending = !words.takes('ASC') && words.takes('DESC');
    } else throw MISSING_OPTIONS.includes(words.keyword) ? notSupported(words.keyword) : words.unknown();
  }

  private takeFilter(words: ArgumentCursor, option: string, items: number): void {
    this.filters.push([words.next(option), Array.from({ length: items }, () => words.next(option))]);
  }

  order(index: IndexDefinition, query: Query): HitOrder | null {
    const { sortBy, isDescending } = this;
    if (sortBy === null) return null;
    const by = query.distances[query.distanceNames.indexOf(sortBy)] ?? index.field(sortBy);
    if (by === undefined) throw new SearchError(`Property \`${shown(sortBy)}\` not loaded nor in schema`);
    return { by, isDescending };
  }

  contents(call: SearchCall): HitContents {
    const { hasContent, returned, sortBy, withScores } = this;
    const loadsAll = hasContent && returned === null;
    const sorted = loadsAll && sortBy !== null ? [fieldToLoad(call, sortBy)] : [];
    return { fields: hasContent ? (returned ?? sorted) : [], loadsAll, withScores, omitsDistances: !loadsAll };
  }
}

function addReturned(fields: LoadedField[], words: ArgumentCursor, call: SearchCall): void {
  while (!words.isDone) {
    if (fields.length === MAX_FIELDS) throw new SearchError(`ERR RETURN can have at most ${MAX_FIELDS} fields`);
    const source = words.next('RETURN');
    fields.push(fieldToLoad(call, source, words.takes('AS') ? words.next('RETURN') : source));
  }
}

/**
 * Runs FT.SEARCH in steps, parsing from the argument after the index name, and writes `call.reply`. Throws SearchError.
 */
export function* ftSearch(call: SearchCall): Steps {
  const { words, index, reply } = call;
  const text = words.next('the query');
  const request = new SearchRequest(call);
  const query = parseQuery(text, index, request);
  const count = request.limit === 0 ? 0 : request.offset + request.limit;
  const contents = request.contents(call);
  const order = request.order(index, query);
  const range = { first: request.offset, end: count, isVerbatim: !request.highlighter.shortensTexts };
  const best = yield* withLoadQuota(call.budget, range, (quota) =>
    bestHits(call, query, contents, order, count, quota),
  );
  const hits = best.hits.slice(request.offset);
  if (request.highlighter.isUsed && request.hasContent)
    yield* call.timedSteps(query.timeoutMs, request.highlighter.apply(hits, query, contents));
  if (reply.resp === 3) {
    reply.map(5);
    reply.simple('attributes');
    reply.emptyArray();
    for (const word of ['format', 'STRING', 'results']) reply.simple(word);
    reply.array(hits.length);
  } else {
    reply.array(1 + hits.length * (1 + +request.withScores + +request.withSortKeys + +request.hasContent));
    reply.integer(best.total);
  }
  for (const hit of hits) {
    const start = reply.pos;
    replyHit(reply, hit, request);
    if (call.budget.needsPause(WORK_PER_HIT + hit.fields.size * WORK_PER_FIELD + reply.pos - start)) yield NO_LATCH;
  }
  if (reply.resp === 2) return;
  reply.simple('total_results');
  reply.integer(best.total);
  reply.simple('warning');
  reply.emptyArray();
}

function replyHit(reply: ReplyWriter, hit: RankedHit, { withScores, withSortKeys, hasContent }: SearchRequest): void {
  const isMap = reply.resp === 3;
  const label = (name: string): void => (isMap ? reply.simple(name) : undefined);
  if (isMap) reply.map(2 + +withScores + +withSortKeys + +hasContent);
  label('id');
  reply.bulkText(hit.key);
  if (withScores) {
    label('score');
    reply.double(hit.score);
  }
  if (withSortKeys) {
    label('sortkey');
    if (hit.sortKey === null) reply.null();
    else reply.bulkText(typeof hit.sortKey === 'number' ? `#${numberText(hit.sortKey, 17)}` : `$${hit.sortKey}`);
  }
  if (hasContent) {
    label('extra_attributes');
    reply.map(hit.fields.size);
    for (const [name, value] of hit.fields) {
      reply.bulkText(name);
      reply.bulkText(value);
    }
  }
  label('values');
  if (isMap) reply.emptyArray();
}
