/** The options that control how a query is parsed and run, shared by all commands that take a query. */

import type { CommandSettings } from '../../../engine/api/command-settings.ts';
import type { ArgumentCursor } from '../argument-cursor.ts';
import { type Language, takeLanguage } from '../languages/languages.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { SCORERS, UNLIMITED_ROWS } from '../search-settings.ts';
import type { Scoring } from './syntax.ts';

const DEFAULT_TANH_FACTOR = 4;
const MAX_TANH_FACTOR = 10_000;

/**
 * Query options, initialized from the settings. `take` parses one option at a time, and throws SearchError if it is
 * invalid.
 */
export class QueryOptions {
  dialect: number;
  isVerbatim = false;
  keepsStopWords = false;
  /** The LANGUAGE option, or null to use the index's language. */
  language: Language | null = null;
  /** The query timeout, or 0 for no limit. */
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
  /**
   * The FILTER and GEOFILTER options of FT.SEARCH: a field name, and the items that would be inside the brackets of
   * `@field:[…]`.
   */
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

  /** Returns the value of a parameter of PARAMS. Throws SearchError if there is none with this name. */
  param(name: string): string {
    const value = this.params.get(name);
    if (value === undefined) throw new SearchError(`No such parameter \`${shown(name)}\``);
    return value;
  }

  /** Consumes one query option if one comes next. Returns true if it did. */
  take(words: ArgumentCursor): boolean {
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

  /** Like `take`, but only for SCORER and BM25STD_TANH_FACTOR. */
  takeScoring(words: ArgumentCursor): boolean {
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
