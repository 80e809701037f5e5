/** Splits the texts of one document into terms, and finds or creates these in the dictionary of a part. */
import { type Field, lowerCase } from '../definitions/schema.ts';
import { type FieldTexts, MISSING_SPACE, TEXT_SPACE } from './contents.ts';
import type { Dictionary } from './dictionary.ts';
import type { IndexPart } from './index-part.ts';
import { PART } from './part-layout.ts';
import type { TermCounts } from './term-counts.ts';
import { eachTag, eachWordRange } from './tokens.ts';

/** The work on one document. Its result is in `counts`, and is whole only if `isComplete` is true. */
export class DocumentTerms {
  readonly counts: TermCounts;
  /** The number of words, without stop words. */
  words = 0;
  /** False if there was no memory for a term. */
  isComplete = true;
  private readonly dictionary: Dictionary;
  private readonly root: number;
  private readonly part: IndexPart;
  private readonly rule: number;

  /** `rule` is the memory rule of the document's key, or -1. It clears `counts`. */
  constructor(part: IndexPart, rule: number, counts: TermCounts) {
    this.part = part;
    this.rule = rule;
    this.dictionary = part.tools.dictionary;
    this.root = part.get(PART.dictionary);
    this.counts = counts;
    counts.clear();
  }

  /**
   * Yields after about each `stepBytes` bytes. Each term that a step adds to `counts` must get the document, or be
   * passed to `dropUnused`, before the latch is released.
   */
  *split(all: readonly FieldTexts[], stepBytes: number): Generator<void, void, void> {
    let left = stepBytes;
    for (const { space, field, texts } of all)
      for (const original of texts) {
        const text = space === TEXT_SPACE ? lowerCase(original) : original;
        for (let at = 0; at <= text.length; ) {
          const next = this.splitRange(space, field, text, at, Math.min(at + left, text.length + 1));
          left -= next - at;
          at = next;
          if (left > 0) continue;
          yield;
          left = stepBytes;
        }
      }
  }

  /** Removes the terms without a document from the dictionary, from position `first` of `counts` on. */
  dropUnused(first: number): void {
    for (const term of new Set(this.counts.terms.subarray(first, this.counts.size))) this.part.dropIfUnused(term);
  }

  /** Adds the terms that begin in text[from, to), and returns the next `from`. */
  private splitRange(space: number, field: Field, text: string, from: number, to: number): number {
    const addWhole = (whole: string): void => this.add(space, field.number, whole, 0, whole.length);
    if (space === MISSING_SPACE || (space === TEXT_SPACE && text === '' && field.flags.has('INDEXEMPTY'))) {
      addWhole(text);
      return text.length + 1;
    }
    if (space !== TEXT_SPACE) return eachTag(field, text, from, to, addWhole);
    return eachWordRange(text, from, to, (word, start, end) => this.add(space, field.number, word, start, end));
  }

  private add(space: number, field: number, text: string, start: number, end: number): void {
    const isWord = space === TEXT_SPACE && end > start;
    let term = this.dictionary.find(this.root, space, text, start, end);
    if (term === 0) {
      // No stop word is in the dictionary, so only the words that are not there need a string.
      const whole = text.slice(start, end);
      if (!this.isComplete || (isWord && this.part.index.stopWords.has(whole))) return;
      term = this.part.addTerm(space, whole, this.rule);
    }
    if (term === 0) this.isComplete = false;
    else this.counts.add(term, field);
    if (isWord) this.words++;
  }
}
