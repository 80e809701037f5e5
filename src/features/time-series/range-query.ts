/** Parses the options of the range commands and TS.MGET. The parsers throw a CommandError. */
import type { Budget } from '../../engine/api/budget.ts';
import { arityErrorOf } from '../../engine/api/command-error.ts';
import { floatAt, longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { MINUS, PLUS } from '../../resp/ascii.ts';
import { AGGREGATORS, type Aggregator, aggregatorOf, type Buckets } from './aggregate.ts';
import { MAX_LABEL_BYTES } from './label-index.ts';
import { seriesError } from './series-access.ts';
import { isSign, MAX_TIMESTAMP, parseBound } from './series-arguments.ts';

const MAX_AGGREGATORS = 16;
/** The heap of a string or a number in a Set or an array, without the string's characters. */
export const ITEM_BYTES = 64;
const KEYWORDS = [
  ...['latest', 'filter_by_ts', 'filter_by_value', 'count', 'align', 'aggregation', 'buckettimestamp', 'empty'],
  ...['withlabels', 'selected_labels', 'excludeempty', 'filter', 'groupby'],
];
/** What follows the keywords that have a recognizable argument. The others end a list of labels only in capitals. */
const FIRST_ARGUMENTS: Readonly<Record<string, RegExp | undefined>> = {
  filter: /=|^$/,
  filter_by_ts: /^\d+$/,
  filter_by_value: /^[-+]?(\d|\.\d|inf(inity)?$)/i,
  count: /^-?\d+$/,
  align: /^([-+]|start|end|\d+)$/i,
  aggregation: new RegExp(`^(${AGGREGATORS.join('|')})(,|$)`, 'i'),
  buckettimestamp: /^([-+~]|start|mid|end|low|high)$/i,
};
const NOT_REDUCERS: readonly Aggregator[] = ['first', 'last', 'twa'];

export interface Aggregation extends Buckets {
  /** The aggregators of each key of TS.NRANGE. The other commands have one list for all series. */
  readonly lists: readonly (readonly Aggregator[])[];
  /** What BUCKETTIMESTAMP adds to the start of a bucket. */
  readonly offset: number;
  readonly reportsEmpty: boolean;
}

/** The options of a command. Unknown arguments are ignored, as in Redis. */
export class RangeQuery {
  from = 0;
  to = MAX_TIMESTAMP;
  isReverse = false;
  /** LATEST: a destination also reports the open bucket of its rule. */
  isLatest = false;
  timestamps: Set<number> | null = null;
  values: readonly [min: number, max: number] | null = null;
  count = Number.POSITIVE_INFINITY;
  aggregation: Aggregation | null = null;
  /** The labels that the reply shows: all, or the listed ones. */
  shownLabels: 'all' | readonly string[] = [];
  excludesEmpty = false;
  /** The arguments after FILTER, or null without FILTER. */
  filter: string[] | null = null;
  grouping: { readonly label: string; readonly reducer: Aggregator } | null = null;

  get hasSampleFilter(): boolean {
    return this.timestamps !== null || this.values !== null;
  }

  /** Returns true if a sample passes FILTER_BY_TS and FILTER_BY_VALUE. */
  accepts(timestamp: number, value: number): boolean {
    const { timestamps, values } = this;
    return (values === null || (value >= values[0] && value <= values[1])) && timestamps?.has(timestamp) !== false;
  }
}

/** Returns the arguments [first, end) as strings, and charges their heap. */
export function textsOf(args: Args, first: number, end: number, budget: Budget): string[] {
  if (first < end) budget.hold(2 * (args.ends[end - 1] - args.starts[first]) + ITEM_BYTES * (end - first));
  return Array.from({ length: end - first }, (_, i) => args.text(first + i));
}

/** Reads the options of one command in their order. */
class QueryParser {
  readonly query = new RangeQuery();
  private readonly args: Args;
  private readonly budget: Budget;
  private readonly lists: number;
  private at: number;
  private alignAt = -1;
  private offsetAt = -1;
  private reportsEmpty = false;
  private buckets: Pick<Aggregation, 'lists' | 'duration'> | null = null;

  constructor(args: Args, first: number, budget: Budget, lists: number) {
    this.args = args;
    this.at = first;
    this.budget = budget;
    this.lists = lists;
  }

  private keywordAt(arg: number): string | undefined {
    return KEYWORDS.find((keyword) => this.args.equalsIgnoreCase(arg, keyword));
  }

  /** Takes the arguments up to the next keyword. */
  private takeWords(): string[] {
    const first = this.at;
    while (this.at < this.args.count && this.keywordAt(this.at) === undefined) this.at++;
    return textsOf(this.args, first, this.at, this.budget);
  }

  /** Takes the names after SELECTED_LABELS. A keyword among them is a name, unless it is written as an option. */
  private takeLabels(): string[] {
    const { args, at: first } = this;
    for (; this.at < args.count; this.at++) {
      const keyword = this.keywordAt(this.at);
      if (keyword === undefined) continue;
      const pattern = FIRST_ARGUMENTS[keyword];
      const next = this.at + 1 < args.count ? args.textPrefix(this.at + 1, MAX_LABEL_BYTES) : '';
      if (pattern?.test(next) ?? (this.at > first && args.text(this.at) === keyword.toUpperCase())) break;
    }
    return textsOf(args, first, this.at, this.budget);
  }

  /** Takes the argument of a keyword, and returns its index. */
  private takeOne(): number {
    if (this.at === this.args.count) throw arityErrorOf(this.args);
    return this.at++;
  }

  readOptions(): void {
    const { args, query } = this;
    while (this.at < args.count) {
      const keyword = this.keywordAt(this.at++);
      if (keyword === 'latest') query.isLatest = true;
      else if (keyword === 'empty') this.reportsEmpty = true;
      else if (keyword === 'excludeempty') query.excludesEmpty = true;
      else if (keyword === 'align') this.alignAt = this.takeOne();
      else if (keyword === 'buckettimestamp') this.offsetAt = this.takeOne();
      else if (keyword === 'filter') query.filter = this.takeWords();
      else if (keyword === 'filter_by_ts') this.readTimestamps();
      else if (keyword === 'filter_by_value') this.readValues();
      else if (keyword === 'count') this.readCount();
      else if (keyword === 'aggregation') this.readAggregation();
      else if (keyword === 'groupby') this.readGrouping();
      else if (keyword !== undefined) this.readShownLabels(keyword === 'withlabels');
    }
  }

  private readTimestamps(): void {
    const timestamps = (this.query.timestamps = new Set());
    for (; longAt(this.args, this.at) >= 0; this.at++) {
      this.budget.hold(ITEM_BYTES);
      timestamps.add(longAt(this.args, this.at));
    }
    if (timestamps.size === 0) throw seriesError('FILTER_BY_TS one or more arguments are missing');
  }

  private readValues(): void {
    if (this.at + 2 > this.args.count) throw seriesError('FILTER_BY_VALUE one or more arguments are missing');
    const [min, max] = [floatAt(this.args, this.at++), floatAt(this.args, this.at++)];
    if (Number.isNaN(min) || Number.isNaN(max))
      throw seriesError(`Couldn't parse ${Number.isNaN(min) ? 'MIN' : 'MAX'}`);
    this.query.values = [min, max];
  }

  private readCount(): void {
    if (this.at === this.args.count) throw seriesError('COUNT argument is missing');
    const count = (this.query.count = longAt(this.args, this.at++));
    if (!(count > 0)) throw seriesError(Number.isNaN(count) ? "Couldn't parse COUNT" : 'Invalid COUNT value');
  }

  private readAggregation(): void {
    const { args, at } = this;
    const duration = Math.min(longAt(args, at + this.lists), MAX_TIMESTAMP);
    if (Number.isNaN(duration)) throw seriesError("Couldn't parse AGGREGATION");
    const lists = textsOf(args, at, at + this.lists, this.budget).map((list) => {
      const aggregators = list.split(',', MAX_AGGREGATORS + 1).map(aggregatorOf);
      if (aggregators.length > MAX_AGGREGATORS) throw seriesError(`more than ${MAX_AGGREGATORS} aggregators`);
      if (aggregators.includes(undefined)) throw seriesError('Unknown aggregation type');
      return aggregators as Aggregator[];
    });
    if (duration <= 0) throw seriesError('bucketDuration must be greater than zero');
    this.buckets = { lists, duration };
    this.at += this.lists + 1;
  }

  private readShownLabels(showsAll: boolean): void {
    const { query } = this;
    if (query.shownLabels.length > 0) throw seriesError('cannot accept WITHLABELS and SELECTED_LABELS together');
    query.shownLabels = showsAll ? 'all' : this.takeLabels();
    if (query.shownLabels.length === 0) throw seriesError('SELECTED_LABELS should have at least 1 parameter');
  }

  private readGrouping(): void {
    const { args, at } = this;
    if (at + 3 !== args.count || !args.equalsIgnoreCase(at + 1, 'reduce')) throw arityErrorOf(args);
    const reducer = aggregatorOf(args.textPrefix(at + 2, 16));
    if (reducer === undefined || NOT_REDUCERS.includes(reducer)) throw seriesError('Invalid reducer type');
    this.query.grouping = { label: args.text(at), reducer };
    this.at += 3;
  }

  /** Combines the options that belong to AGGREGATION. The range is in the arguments `fromAt` and `fromAt` + 1. */
  finishAggregation(fromAt: number): void {
    const { buckets, query, reportsEmpty } = this;
    if (buckets === null && this.alignAt >= 0) throw seriesError('ALIGN parameter can only be used with AGGREGATION');
    if (buckets === null) return;
    query.aggregation = { ...buckets, reportsEmpty, alignment: this.alignment(fromAt), offset: this.offset(buckets) };
    if (query.grouping !== null && buckets.lists[0].length > 1)
      throw seriesError('GROUPBY is not allowed when multiple aggregators are specified');
  }

  private alignment(fromAt: number): number {
    const { args, alignAt, query } = this;
    if (alignAt < 0) return 0;
    const explicit = (name: string, arg: number, sign: number, bound: number): number => {
      if (isSign(args, arg, sign))
        throw seriesError(`${name} alignment can only be used with explicit ${name} timestamp`);
      return Math.min(bound, MAX_TIMESTAMP);
    };
    const word = args.textPrefix(alignAt, 8).toLowerCase();
    if (word === '-' || word === 'start') return explicit('start', fromAt, MINUS, query.from);
    if (word === '+' || word === 'end') return explicit('end', fromAt + 1, PLUS, query.to);
    const alignment = longAt(args, alignAt);
    if (!(alignment >= 0 && alignment <= MAX_TIMESTAMP)) throw seriesError('unknown ALIGN parameter');
    return alignment;
  }

  private offset({ duration }: Pick<Buckets, 'duration'>): number {
    const word = this.offsetAt < 0 ? '-' : this.args.textPrefix(this.offsetAt, 8).toLowerCase();
    if (['-', 'start', 'low'].includes(word)) return 0;
    if (['+', 'end', 'high'].includes(word)) return duration;
    if (['~', 'mid'].includes(word)) return Math.floor(duration / 2);
    throw seriesError('unknown BUCKETTIMESTAMP parameter');
  }
}

/** Parses a range from argument `fromAt` on, and the options after it. AGGREGATION has `lists` lists of aggregators. */
export function parseRange(args: Args, fromAt: number, isReverse: boolean, budget: Budget, lists = 1): RangeQuery {
  const parser = new QueryParser(args, fromAt + 2, budget, lists);
  const { query } = parser;
  query.isReverse = isReverse;
  query.from = parseBound(args, fromAt, 'fromTimestamp');
  query.to = parseBound(args, fromAt + 1, 'toTimestamp');
  parser.readOptions();
  parser.finishAggregation(fromAt);
  return query;
}

/** Parses options without a range, from argument `first` on. */
export function parseSelection(args: Args, first: number, budget: Budget): RangeQuery {
  const parser = new QueryParser(args, first, budget, 1);
  parser.readOptions();
  return parser.query;
}
