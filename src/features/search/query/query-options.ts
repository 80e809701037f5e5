/** The options that decide how a query is read and run. All commands with a query share them. */

import type { CommandSettings } from '../../../engine/api/command-settings.ts';
import { type Language, takeLanguage } from '../languages/languages.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { SCORERS, UNLIMITED_ROWS } from '../search-settings.ts';
import type { Words } from '../words.ts';
import type { Scoring } from './syntax.ts';

const DEFAULT_TANH_FACTOR = 4;
const MAX_TANH_FACTOR = 10_000;

/** Begins with the settings, and `take` reads one option at a time. It throws SearchError for an invalid one. */
export class QueryOptions {
  dialect: number;
  isVerbatim = false;
  keepsStopWords = false;
  /** It is null for that of the index. */
  language: Language | null = null;
  /** It is 0 for none. */
  timeoutMs: number;
  scoring: Scoring;
  /** A prefix, suffix or infix with fewer bytes finds nothing. */
  readonly minAffixBytes: number;
  readonly maxIdleMs: number;
  /** The maximum count in a LIMIT of an aggregation. */
  readonly maxRows: number;
  readonly params = new Map<string, string>();
  inKeys: readonly string[] | null = null;
  inFields: readonly string[] | null = null;
  /** FILTER and GEOFILTER of FT.SEARCH: a field, and what a query has in the brackets behind it. */
  readonly filters: (readonly [name: string, items: readonly string[]])[] = [];

  constructor(settings: CommandSettings) {
    const maxRows = settings.number('search-max-aggregate-results');
    this.maxRows = maxRows === UNLIMITED_ROWS ? Number.POSITIVE_INFINITY : maxRows;
    this.dialect = settings.number('search-default-dialect');
    this.timeoutMs = settings.number('search-timeout');
    this.scoring = { name: SCORERS[settings.number('search-default-scorer')], tanhFactor: DEFAULT_TANH_FACTOR };
    this.minAffixBytes = settings.number('search-min-prefix');
    this.maxIdleMs = settings.number('search-cursor-max-idle');
  }

  /** Returns true if it has taken an option from `words`. */
  take(words: Words): boolean {
    if (words.takes('VERBATIM')) this.isVerbatim = true;
    else if (words.takes('NOSTOPWORDS')) this.keepsStopWords = true;
    else if (words.takes('TIMEOUT')) this.timeoutMs = words.count('TIMEOUT');
    else if (words.takes('PARAMS')) this.addParams(words.list('PARAMS'));
    else if (words.takes('LANGUAGE')) this.language = takeLanguage(words);
    else if (words.takes('DIALECT')) {
      this.dialect = words.count('DIALECT');
      if (this.dialect !== 1 && this.dialect !== 2) throw notSupported(`DIALECT ${this.dialect}`);
    } else return this.takeScoring(words);
    return true;
  }

  /** Works like `take` for the options that choose the scores. */
  takeScoring(words: Words): boolean {
    if (words.takes('SCORER')) this.scoring = { ...this.scoring, name: words.choice('SCORER', SCORERS) };
    else if (words.takes('BM25STD_TANH_FACTOR')) {
      this.scoring = { ...this.scoring, tanhFactor: words.count('BM25STD_TANH_FACTOR') };
      if (this.scoring.tanhFactor < 1 || this.scoring.tanhFactor > MAX_TANH_FACTOR)
        throw new SearchError(`BM25STD_TANH_FACTOR must be from 1 to ${MAX_TANH_FACTOR}`);
    } else return false;
    return true;
  }

  private addParams(list: readonly string[]): void {
    if (list.length % 2 !== 0) throw new SearchError('Parameters must be specified in PARAM VALUE pairs');
    for (let i = 0; i < list.length; i += 2) {
      if (this.params.has(list[i])) throw new SearchError(`Duplicate parameter \`${shown(list[i])}\``);
      this.params.set(list[i], list[i + 1]);
    }
  }
}
