/** The languages of indexes and queries, which differ only in their stems. All texts are UTF-8 bytes as latin1. */
import { isUtf8 } from 'node:buffer';
import { stem as englishStem } from 'porter2';
import { notSupported } from '../search-error.ts';
import type { Words } from '../words.ts';
import { loadStemmer } from './load-stemmer.ts';

/**
 * The module of @orama/stemmers for each language. English is not among them, because the package has Porter's older
 * algorithm for it, and Redis has that of Snowball.
 */
export const STEMMER_MODULES: ReadonlyMap<string, string> = new Map([
  ...`arabic armenian danish dutch finnish french german greek hungarian indonesian irish italian lithuanian nepali
      norwegian portuguese romanian russian serbian spanish swedish tamil turkish`
    .split(/\s+/)
    .map((name) => [name, name] as const),
  ['hindi', 'indian'],
]);

/** Shorter words of documents are not stemmed, as in Redis. */
const MIN_STEMMED_BYTES = 4;
/** A longer word is one of no language, and the time of a stem stays bounded. */
const MAX_STEMMED_BYTES = 96;

/** Its methods take words in lower case. */
export class Language {
  readonly name: string;
  private readonly stem: (word: string) => string;

  constructor(name: string, stem: (word: string) => string) {
    this.name = name;
    this.stem = stem;
  }

  /** Returns the stem that a word of a query looks for. */
  queryStem(word: string): string {
    if (word.length > MAX_STEMMED_BYTES) return word;
    if (!/[\x80-\xff]/.test(word)) return this.bytesOfStem(word);
    const bytes = Buffer.from(word, 'latin1');
    return isUtf8(bytes) ? this.bytesOfStem(bytes.toString()) : word;
  }

  /** Returns the stem by which a word of a document is found. */
  documentStem(word: string): string {
    return word.length < MIN_STEMMED_BYTES ? word : this.queryStem(word);
  }

  private bytesOfStem(letters: string): string {
    // An empty stem would find the empty fields.
    const stem = this.stem(letters) || letters;
    return /[\x80-\uffff]/.test(stem) ? Buffer.from(stem).toString('latin1') : stem;
  }
}

export const ENGLISH = new Language('english', englishStem);
const loaded = new Map([[ENGLISH.name, ENGLISH]]);

/** Takes the name of a language, and loads its stemmer. Throws SearchError if there is none. */
export function takeLanguage(words: Words): Language {
  const name = words.next('LANGUAGE').slice(0, 100).toLowerCase();
  const known = loaded.get(name);
  if (known !== undefined) return known;
  const module = STEMMER_MODULES.get(name);
  if (module === undefined) throw notSupported(`the language '${name}'`);
  const language = new Language(name, loadStemmer(module).stemmer);
  loaded.set(name, language);
  return language;
}
