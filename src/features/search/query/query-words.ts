/**
 * The words that a query looks for, and where a text has them. The index has no positions, so scores that depend on
 * distances, highlighting and summaries read the text again.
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
  /** The product of the weights around it. */
  readonly weight: number;
}

/** Returns the words and patterns of a query in their order, without those that it excludes. */
export function queryWords(node: Node, weight = 1): QueryWord[] {
  if (node.kind === 'and' || node.kind === 'or') return node.children.flatMap((child) => queryWords(child, weight));
  if (node.kind === 'phrase') return node.words.flatMap((word) => queryWords(word, weight));
  if (node.kind === 'optional') return queryWords(node.child, weight);
  if (node.kind === 'weighted') return queryWords(node.child, Math.min(weight * node.weight, MAX_WEIGHT));
  return node.kind === 'word' || (node.kind === 'pattern' && node.space === TEXT_SPACE) ? [{ node, weight }] : [];
}

/** Says which words of a query a word of a text stands for. As in Redis, the fields that they name do not matter. */
export class WordFinder {
  private readonly wanted: readonly QueryWord[];
  private readonly language: Language;
  private readonly budget: Budget;
  /** The answers so far, for fields with stems and for those without. */
  private readonly known = [new Map<string, number[]>(), new Map<string, number[]>()];

  /** `language` is that of the index. */
  constructor(wanted: readonly QueryWord[], language: Language, budget: Budget) {
    this.wanted = wanted;
    this.language = language;
    this.budget = budget;
  }

  /** Returns positions in `wanted`, ascending. `word` is as the index has it. Throws the errors of the budget. */
  find(word: string, field: Field): readonly number[] {
    const hasStems = !field.flags.has('NOSTEM');
    const known = this.known[+hasStems];
    let found = known.get(word);
    if (found === undefined) {
      if (known.size >= MAX_REMEMBERED_WORDS) known.clear();
      found = this.compare(word, hasStems ? this.language.documentStem(word) : null);
      // The word is a slice, which would keep the whole text of its document alive.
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
      } else if (node.text === word || (stem !== null && (node.stem === stem || node.stem === word))) found.push(i);
    }
    return found;
  }
}
