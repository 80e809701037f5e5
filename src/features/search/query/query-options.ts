/** The options that decide how a query is read and run. FT.SEARCH and FT.AGGREGATE share them. */
import { type Language, takeLanguage } from '../languages/languages.ts';
import { DEFAULT_TIMEOUT_MS } from '../search-call.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import type { Words } from '../words.ts';

/** Begins with the defaults, and `take` reads one option at a time. It throws SearchError for an invalid one. */
export class QueryOptions {
  dialect = 1;
  isVerbatim = false;
  keepsStopWords = false;
  /** It is null for that of the index. */
  language: Language | null = null;
  /** It is 0 for none. */
  timeoutMs = DEFAULT_TIMEOUT_MS;
  /** See Query. */
  otherScorer: string | null = null;
  readonly params = new Map<string, string>();
  inKeys: readonly string[] | null = null;
  inFields: readonly string[] | null = null;
  /** FILTER and GEOFILTER of FT.SEARCH: a field, and what a query has in the brackets behind it. */
  readonly filters: (readonly [name: string, items: readonly string[]])[] = [];

  /** Returns true if it has taken an option from `words`. */
  take(words: Words): boolean {
    if (words.takes('VERBATIM')) this.isVerbatim = true;
    else if (words.takes('NOSTOPWORDS')) this.keepsStopWords = true;
    else if (words.takes('TIMEOUT')) this.timeoutMs = words.count('TIMEOUT');
    else if (words.takes('PARAMS')) this.addParams(words.list('PARAMS'));
    else if (words.takes('LANGUAGE')) this.language = takeLanguage(words);
    else if (words.takes('SCORER')) this.otherScorer = words.takes('BM25STD') ? null : words.next('SCORER');
    else if (words.takes('DIALECT')) {
      this.dialect = words.count('DIALECT');
      if (this.dialect !== 1 && this.dialect !== 2) throw notSupported(`DIALECT ${this.dialect}`);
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
