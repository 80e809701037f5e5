/** Splits the texts of one document into terms, and finds or creates these in the dictionary of a part. */
import { type FieldTexts, MISSING_SPACE, TEXT_SPACE } from './contents.ts';
import type { Dictionary } from './dictionary.ts';
import { TermCounts } from './term-counts.ts';
import { eachTag, eachWordRange } from './tokens.ts';

const counts = new TermCounts();

export class DocumentTerms {
  /** It is valid until the next object of this class is made. */
  readonly counts = counts;
  /** The number of words, without stop words. */
  words = 0;
  /** False if there was no memory for a term. */
  isComplete = true;
  private readonly dictionary: Dictionary;
  private readonly root: number;
  private readonly stopWords: ReadonlySet<string>;

  /** Each term in `counts` must get the document, or be passed to `dropIfUnused`. */
  constructor(dictionary: Dictionary, root: number, stopWords: ReadonlySet<string>, all: readonly FieldTexts[]) {
    this.dictionary = dictionary;
    this.root = root;
    this.stopWords = stopWords;
    counts.clear();
    for (const { space, field, texts } of all) {
      const addWhole = (text: string): void => this.add(space, field.number, text, 0, text.length);
      for (const text of texts) {
        if (space === MISSING_SPACE) addWhole(text);
        else if (space !== TEXT_SPACE) eachTag(field, text, addWhole);
        else if (text === '' && field.flags.has('INDEXEMPTY')) addWhole(text);
        else eachWordRange(text, (lower, start, end) => this.add(space, field.number, lower, start, end));
      }
    }
  }

  private add(space: number, field: number, text: string, start: number, end: number): void {
    const isWord = space === TEXT_SPACE && end > start;
    let term = this.dictionary.find(this.root, space, text, start, end);
    if (term === 0) {
      // No stop word is in the dictionary, so only the words that are not there need a string.
      const whole = text.slice(start, end);
      if (!this.isComplete || (isWord && this.stopWords.has(whole))) return;
      term = this.dictionary.add(this.root, space, whole);
    }
    if (term === 0) this.isComplete = false;
    else counts.add(term, field);
    if (isWord) this.words++;
  }
}
