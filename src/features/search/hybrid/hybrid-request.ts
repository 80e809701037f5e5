/** Parses the arguments of FT.HYBRID: its two subqueries, the fusion method (COMBINE), and the aggregation steps. */
import { NUMBER_BYTES } from '../../vectors/distances.ts';
import { AggregateRequest } from '../aggregate/plan.ts';
import { ArgumentCursor } from '../argument-cursor.ts';
import { KEY_FIELD } from '../query/load-fields.ts';
import { parseQuery } from '../query/parse-query.ts';
import { QueryOptions } from '../query/query-options.ts';
import type { Query } from '../query/syntax.ts';
import type { SearchCall } from '../search-call.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { MAX_RESULTS } from '../search-settings.ts';

const DEFAULT_NEAREST = 10;
const DEFAULT_WINDOW = 20;
const DEFAULT_RANK_CONSTANT = 60;
const DEFAULT_WEIGHTS = [0.3, 0.7] as const;
const POLICIES = { ADHOC: 'adhoc_bf', ADHOC_BF: 'adhoc_bf', BATCHES: 'batches' };

export type Combination =
  | { readonly method: 'RRF'; readonly constant: number }
  /** `weights` are ALPHA, for the text score, and BETA, for the vector similarity. */
  | { readonly method: 'LINEAR'; readonly weights: readonly [number, number] };

/**
 * The query options that follow the two subqueries. Unlike the other commands, FT.HYBRID always defaults to dialect 2.
 */
class HybridOptions extends QueryOptions {
  override dialect = 2;
  skipsSorting = false;

  override take(words: ArgumentCursor): boolean {
    if (words.keyword === 'EXPLAINSCORE') throw notSupported('EXPLAINSCORE');
    if (!words.takes('NOSORT')) return super.take(words);
    this.skipsSorting = true;
    return true;
  }
}

/**
 * The parsed arguments of FT.HYBRID. The constructor consumes all remaining arguments, and throws SearchError if they
 * are invalid.
 */
export class HybridRequest {
  readonly options: HybridOptions;
  readonly aggregation: AggregateRequest;
  readonly textQuery: Query;
  /** The VSIM subquery. It yields exactly one distance, by which its hits are ranked. */
  readonly vectorQuery: Query;
  /** WINDOW: the maximum number of hits that each subquery contributes to the fusion. */
  window = DEFAULT_WINDOW;
  combination: Combination = { method: 'RRF', constant: DEFAULT_RANK_CONSTANT };
  /** The names that YIELD_SCORE_AS gives to the scores. */
  readonly names: { text?: string; vector?: string; combined?: string } = {};
  private readonly call: SearchCall;
  private nearest = DEFAULT_NEAREST;
  /** The RADIUS of a RANGE search, or null for KNN. */
  private radius: number | null = null;
  /** The runtime attributes of the vector query, keyed by their names in the query syntax, such as `ef_runtime`. */
  private readonly hints = new Map<string, string | number>();
  private filter: string | null = null;

  constructor(call: SearchCall) {
    const { words } = call;
    this.call = call;
    this.options = new HybridOptions(call.settings);
    if (/^\d+$/.test(words.keyword) && words.count('FT.HYBRID') !== 2)
      throw new SearchError('FT.HYBRID needs exactly two subqueries: SEARCH and VSIM');
    words.choice('FT.HYBRID', ['SEARCH']);
    const text = words.next('SEARCH');
    while (this.options.takeScoring(words) || this.takeName(words, 'text'));
    words.choice('SEARCH', ['VSIM']);
    const [field, vector] = [words.next('VSIM'), words.next('VSIM')];
    this.readMethod(words);
    while (this.takeFilter(words) || this.takeName(words, 'vector'));
    if (words.takes('COMBINE')) this.readCombination(words);
    this.aggregation = new AggregateRequest(words, this.options);
    this.checkSteps();
    this.textQuery = this.withoutVectors(text, 'SEARCH');
    this.vectorQuery = this.vectorQueryFor(field, vector);
  }

  private takeName(words: ArgumentCursor, score: keyof HybridRequest['names']): boolean {
    if (!words.takes('YIELD_SCORE_AS')) return false;
    const name = words.next('YIELD_SCORE_AS');
    if (this.names[score] !== undefined) throw new SearchError('Duplicate YIELD_SCORE_AS argument');
    if (this.call.index.field(name) !== undefined || [KEY_FIELD, ...Object.values(this.names)].includes(name))
      throw new SearchError(`Property \`${shown(name)}\` already exists`);
    this.names[score] = name;
    return true;
  }

  private readMethod(words: ArgumentCursor): void {
    const method = ['KNN', 'RANGE'].find((one) => words.takes(one));
    if (method === undefined) return;
    const required = method === 'KNN' ? 'K' : 'RADIUS';
    let size: number | null = null;
    for (const list = new ArgumentCursor(words.list(method)); !list.isDone;) {
      if (list.takes(required)) size = method === 'KNN' ? list.count('K') : finite(list, 'RADIUS', 0);
      else if (method === 'KNN' && list.takes('EF_RUNTIME')) this.hints.set('ef_runtime', list.count('EF_RUNTIME'));
      else if (method === 'RANGE' && list.takes('EPSILON')) this.hints.set('epsilon', finite(list, 'EPSILON', 0));
      // Validated and ignored. SHARD_K_RATIO lets each cluster node return fewer than K hits, but a single node must
      // find all K.
      else if (method === 'KNN' && list.takes('SHARD_K_RATIO')) finite(list, 'SHARD_K_RATIO', Number.MIN_VALUE, 1);
      else if (!this.takeName(list, 'vector')) throw list.unknown();
    }
    if (size === null) throw new SearchError(`Missing required argument ${required}`);
    if (method === 'KNN') this.nearest = size;
    else this.radius = size;
  }

  /**
   * Consumes the FILTER clause of VSIM, if it comes next. Redis 8.4 uses `FILTER query`; later versions also accept
   * `FILTER count query [option …]`.
   */
  private takeFilter(words: ArgumentCursor): boolean {
    if (this.filter !== null || !words.takes('FILTER')) return false;
    const isCounted = /^\d+$/.test(words.keyword);
    const list = isCounted ? new ArgumentCursor(words.list('FILTER')) : words;
    this.filter = list.next('FILTER');
    for (;;) {
      if (list.takes('POLICY'))
        this.hints.set('hybrid_policy', POLICIES[list.choice('POLICY', ['ADHOC', 'ADHOC_BF', 'BATCHES'])]);
      else if (list.takes('BATCH_SIZE')) this.hints.set('batch_size', list.count('BATCH_SIZE'));
      else if (isCounted && !list.isDone) throw list.unknown();
      else return true;
    }
  }

  private readCombination(words: ArgumentCursor): void {
    const method = words.choice('COMBINE', ['RRF', 'LINEAR']);
    let constant = DEFAULT_RANK_CONSTANT;
    let [alpha, beta]: (number | undefined)[] = [];
    for (const list = new ArgumentCursor(words.list(method)); !list.isDone;) {
      if (list.takes('WINDOW')) this.window = list.count('WINDOW');
      else if (method === 'RRF' && list.takes('CONSTANT')) constant = finite(list, 'CONSTANT', 0);
      else if (method === 'LINEAR' && list.takes('ALPHA')) alpha = finite(list, 'ALPHA');
      else if (method === 'LINEAR' && list.takes('BETA')) beta = finite(list, 'BETA');
      else if (!this.takeName(list, 'combined')) throw list.unknown();
    }
    this.takeName(words, 'combined');
    if (this.window < 1 || this.window > MAX_RESULTS)
      throw new SearchError(`Bad arguments for WINDOW: It must be from 1 to ${MAX_RESULTS}`);
    if ((alpha === undefined) !== (beta === undefined)) throw new SearchError('LINEAR needs both ALPHA and BETA');
    const weights = [alpha ?? DEFAULT_WEIGHTS[0], beta ?? DEFAULT_WEIGHTS[1]] as const;
    this.combination = method === 'RRF' ? { method, constant } : { method, weights };
  }

  private checkSteps(): void {
    const { cursor, addsScores, steps } = this.aggregation;
    if (cursor !== null) throw notSupported('WITHCURSOR in FT.HYBRID');
    if (addsScores) throw new SearchError('Unknown argument `ADDSCORES`');
    if (this.options.skipsSorting && steps.some(({ kind }) => kind === 'SORTBY'))
      throw new SearchError('NOSORT is not allowed with SORTBY');
  }

  private withoutVectors(text: string, what: string): Query {
    const query = parseQuery(text, this.call.index, this.options);
    if (query.distances.length > 0) throw new SearchError(`Vector expressions are not allowed in ${what}`);
    return query;
  }

  /**
   * Translates the VSIM clause into query syntax and parses it, so that it gets the same validation and options as any
   * other vector query.
   */
  private vectorQueryFor(fieldWord: string, vectorWord: string): Query {
    const { index, settings } = this.call;
    const field = index.field(fieldWord.slice(1));
    if (fieldWord[0] !== '@' || !field?.vector)
      throw new SearchError(`Expected @ and a VECTOR field after VSIM, got \`${shown(fieldWord)}\``);
    let blob = vectorWord[0] === '$' ? this.options.params.get(vectorWord.slice(1)) : vectorWord;
    // Early client versions send the vector blob inline, and its first byte may happen to be `$`.
    if (vectorWord.length === field.vector.dimensions * NUMBER_BYTES[field.vector.numberType]) blob ??= vectorWord;
    if (blob === undefined) throw new SearchError(`No such parameter \`${shown(vectorWord.slice(1))}\``);
    const options = new HybridOptions(settings);
    options.timeoutMs = this.options.timeoutMs;
    options.params.set('vector', blob);
    const name = `@${field.name.replace(/[^\w\x80-\xff]/g, '\\$&')}`;
    const search =
      this.radius === null
        ? `*=>[KNN ${Math.min(this.nearest, this.window)} ${name} $vector]`
        : `${name}:[VECTOR_RANGE ${this.radius} $vector]`;
    const attributes = [...this.hints].map(([hint, value]) => `; $${hint}: ${value}`).join('');
    const query = parseQuery(`${search}=>{$yield_distance_as: __vsim_distance${attributes}}`, index, options);
    if (this.filter === null) return query;
    const { filter } = this.withoutVectors(this.filter, 'the FILTER of VSIM');
    return { ...query, filter: this.radius === null ? filter : { kind: 'and', children: [filter, query.filter] } };
  }
}

function finite(words: ArgumentCursor, what: string, min = -Number.MAX_VALUE, max = Number.MAX_VALUE): number {
  const value = words.number(what);
  if (value < min || value > max)
    throw new SearchError(`Bad arguments for ${what}: Value is outside acceptable bounds`);
  return value;
}
