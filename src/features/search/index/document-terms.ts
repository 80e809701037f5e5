/** Tokenizes the texts of one document, and looks up or creates each term in a partition's dictionary. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { type Field, lowerCase } from '../definitions/schema.ts';
import { type FieldTexts, MISSING_SPACE, TEXT_SPACE } from './contents.ts';
import type { Dictionary } from './dictionary.ts';
import type { IndexPartition } from './index-part.ts';
import { PART } from './part-layout.ts';
import type { TermCounts } from './term-counts.ts';
import { eachTag, eachWordRange } from './tokens.ts';

/**
 * The tokenization of one document. The term frequencies are in `counts`, and are valid only if `isComplete` is true.
 */
export class DocumentTerms {
  readonly counts: TermCounts;
  /** The document length: the number of words, excluding stop words. */
  words = 0;
  /** False if a term could not be added for lack of memory. */
  isComplete = true;
  private readonly dictionary: Dictionary;
  private readonly root: Handle;
  private readonly part: IndexPartition;
  private readonly rule: number;

  /** Clears `counts`. `rule` is the memory rule of the document's key, or -1 for none. */
  constructor(part: IndexPartition, rule: number, counts: TermCounts) {
    this.part = part;
    this.rule = rule;
    this.dictionary = part.tools.dictionary;
    this.root = part.get(PART.dictionary);
    this.counts = counts;
    counts.clear();
  }

  /**
   * Tokenizes the texts, yielding about every `stepBytes` bytes. Before releasing the latch, the caller must add the
   * document to the postings of each term that the step added to `counts`, or call `dropUnused`.
   */
  *tokenize(all: readonly FieldTexts[], stepBytes: number): Generator<void, void, void> {
    let left = stepBytes;
    for (const { space, field, texts } of all)
      for (const original of texts) {
        const text = space === TEXT_SPACE ? lowerCase(original) : original;
        for (let at = 0; at <= text.length;) {
          const next = this.splitRange(space, field, text, at, Math.min(at + left, text.length + 1));
          left -= next - at;
          at = next;
          if (left > 0) continue;
          yield;
          left = stepBytes;
        }
      }
  }

  /** Removes from the dictionary each term without postings among the entries of `counts` from position `first` on. */
  dropUnused(first: number): void {
    for (const term of new Set(this.counts.terms.subarray(first, this.counts.size)))
      this.part.dropIfUnused(term as Handle);
  }

  /** Adds the tokens that start in text[from, to), and returns the offset at which to continue. */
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
    if (!this.dictionary.reserveKey(end - start)) {
      this.isComplete = false;
      return;
    }
    const isWord = space === TEXT_SPACE && end > start;
    let term = this.dictionary.find(this.root, space, text, start, end);
    if (term === 0) {
      // Stop words are never in the dictionary, so only a failed lookup needs a string for the stop word test.
      const whole = text.slice(start, end);
      if (!this.isComplete || (isWord && this.part.index.stopWords.has(whole))) return;
      term = this.part.addTerm(space, whole, this.rule);
    }
    if (term === 0) this.isComplete = false;
    else this.counts.add(term, field);
    if (isWord) this.words++;
  }
}
