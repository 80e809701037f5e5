/**
 * The languages of indexes and queries, which differ only in their stemmer. All strings are UTF-8 bytes represented as
 * latin1.
 */
import { stem as englishStem } from 'porter2';
import type { ArgumentCursor } from '../argument-cursor.ts';
import { notSupported } from '../search-error.ts';
import { decodeUtf8, encodeUtf8 } from '../utf8-text.ts';
import { loadStemmer } from './load-stemmer.ts';

/**
 * The @orama/stemmers module for each language. English is excluded, because that package implements the original
 * Porter algorithm for it, whereas Redis uses Snowball's Porter2.
 */
export const STEMMER_MODULES: ReadonlyMap<string, string> = new Map([
  ...`arabic armenian danish dutch finnish french german greek hungarian indonesian irish italian lithuanian nepali
      norwegian portuguese romanian russian serbian spanish swedish tamil turkish`
    .split(/\s+/)
    .map((name) => [name, name] as const),
  ['hindi', 'indian'],
]);

/** As in Redis, document words shorter than this are not stemmed. */
const MIN_STEMMED_BYTES = 4;
/** Longer words are not stemmed: they are not natural language, and the limit bounds the stemming time. */
const MAX_STEMMED_BYTES = 96;

/** A language and its stemmer. The methods expect lower-case words. */
export class Language {
  readonly name: string;
  private readonly stem: (word: string) => string;

  constructor(name: string, stem: (word: string) => string) {
    this.name = name;
    this.stem = stem;
  }

  /** Returns the stem of a query term. A word that is too long or not valid UTF-8 is returned unchanged. */
  queryStem(word: string): string {
    const letters = word.length > MAX_STEMMED_BYTES ? null : decodeUtf8(word);
    // Fall back to the word if its stem is empty, because an empty stem would match empty fields.
    return letters === null ? word : encodeUtf8(this.stem(letters) || letters);
  }

  /** Returns the stem under which a document's word is indexed. A short word is returned unchanged. */
  documentStem(word: string): string {
    return word.length < MIN_STEMMED_BYTES ? word : this.queryStem(word);
  }
}

export const ENGLISH = new Language('english', englishStem);
const loaded = new Map([[ENGLISH.name, ENGLISH]]);

/**
 * Consumes a language name and returns that language, loading its stemmer on first use. Throws SearchError if the
 * language is not supported.
 */
export function takeLanguage(words: ArgumentCursor): Language {
  const name = words.next('LANGUAGE').slice(0, 100).toLowerCase();
  const known = loaded.get(name);
  if (known !== undefined) return known;
  const module = STEMMER_MODULES.get(name);
  if (module === undefined) throw notSupported(`the language '${name}'`);
  const language = new Language(name, loadStemmer(module).stemmer);
  loaded.set(name, language);
  return language;
}
