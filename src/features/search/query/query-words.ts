/**
 * Extracts the terms of a query, and matches a document's words against them. The index stores no term positions, so
 * proximity scoring, highlighting and summarization tokenize the text again.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import type { Field } from '../definitions/schema.ts';
import { TEXT_SPACE } from '../index/contents.ts';
import type { Language } from '../languages/languages.ts';
import type { Node, PatternNode, WordNode } from './syntax.ts';

const MAX_WEIGHT = 1e100;
const MAX_REMEMBERED_WORDS = 4096;
const MAX_REMEMBERED_BYTES = 96;
const WORK = { stem: 256, word: 4, pattern: 64, patternByte: 8 } as const;

export interface QueryWord {
  readonly node: WordNode | PatternNode;
  /** The product of the `$weight` attributes of the enclosing nodes. */
  readonly weight: number;
}

/** Returns the word and text pattern nodes of a query in order, excluding negated ones. */
export function queryWords(node: Node, weight = 1): QueryWord[] {
  if (node.kind === 'and' || node.kind === 'or') return node.children.flatMap((child) => queryWords(child, weight));
  if (node.kind === 'phrase') return node.words.flatMap((word) => queryWords(word, weight));
  if (node.kind === 'optional') return queryWords(node.child, weight);
  if (node.kind === 'weighted') return queryWords(node.child, Math.min(weight * node.weight, MAX_WEIGHT));
  return node.kind === 'word' || (node.kind === 'pattern' && node.space === TEXT_SPACE) ? [{ node, weight }] : [];
}

/** Determines which query terms a document's word matches. As in Redis, the terms' field restrictions are ignored. */
export class WordFinder {
  private readonly wanted: readonly QueryWord[];
  private readonly language: Language;
  private readonly budget: Budget;
  /** Cached results by word: index 0 for NOSTEM fields, and index 1 for stemmed fields. */
  private readonly known = [new Map<string, number[]>(), new Map<string, number[]>()];

  /** `language` must be the index's language. */
  constructor(wanted: readonly QueryWord[], language: Language, budget: Budget) {
    this.wanted = wanted;
    this.language = language;
    this.budget = budget;
  }

  /**
   * Returns the ascending indexes in `wanted` of the terms that `word` matches. `word` must be normalized as in the
   * index. Throws BudgetError.
   */
  find(word: string, field: Field): readonly number[] {
    const hasStems = !field.flags.has('NOSTEM');
    const known = this.known[+hasStems];
    let found = known.get(word);
    if (found === undefined) {
      if (known.size >= MAX_REMEMBERED_WORDS) known.clear();
      found = this.compare(word, hasStems ? this.language.documentStem(word) : null);
      // Cache a copy of the word, because a V8 sliced string would keep the document's whole text alive.
      if (word.length <= MAX_REMEMBERED_BYTES) known.set(Buffer.from(word, 'latin1').toString('latin1'), found);
    }
    this.budget.spend((1 + found.length) * WORK.word);
    return found;
  }

  private compare(word: string, stem: string | null): number[] {
    const found: number[] = [];
    this.budget.spend(WORK.stem + this.wanted.length * WORK.word);
    for (const [i, { node }] of this.wanted.entries()) {
      if (node.kind === 'pattern') {
        this.budget.spend(WORK.pattern + word.length * (WORK.patternByte + (node.passes ?? 0)));
        if (node.fits(word)) found.push(i);
      } else if (node.text === word || node.synonyms?.has(word) === true) found.push(i);
      else if (stem !== null && (node.stem === stem || node.stem === word)) found.push(i);
    }
    return found;
  }
}
