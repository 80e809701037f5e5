/** Finds the best suggestions for what a user has typed. It looks at each one that begins that way, in one piece. */
import type { Budget } from '../../../engine/api/budget.ts';
import { BestItems } from '../../vectors/best-items.ts';
import { lowerCase } from '../definitions/schema.ts';
import { type Dictionaries, lettersOf, type Ranks } from './dictionaries.ts';

/** The score of the suggestion that is the prefix itself, as in Redis. */
const EXACT_SCORE = 2 ** 31;
/** A suggestion that needs a correction keeps this share of its score. */
const CORRECTED_SHARE = Math.exp(-2);
const HEAP_BYTES = { completion: 96, range: 96 } as const;
const WORK = { entry: 16, kept: 128, search: 1024 } as const;
const MAX_LETTER_BYTES = 4;

export interface Completion {
  readonly entry: number;
  readonly rank: number;
  readonly score: number;
}

export interface CompletionRequest {
  /** It is latin1, and has no byte 0. */
  readonly prefix: string;
  readonly isFuzzy: boolean;
  readonly max: number;
}

/**
 * Returns the completions, the best first, and equal ones in the order of their texts. A score falls with the root of
 * the letters that are left to type. Throws the errors of the budget.
 */
export function bestCompletions(
  dictionaries: Dictionaries,
  root: number,
  { prefix, isFuzzy, max }: CompletionRequest,
  budget: Budget,
): Completion[] {
  const lower = lowerCase(prefix);
  const plain = dictionaries.withPrefix(root, lower);
  const exact = dictionaries.find(root, lower);
  const best = new BestItems<Completion>(max, (a, b) => (a.score === b.score ? a.rank - b.rank : b.score - a.score));
  let next = 0;
  for (const [from, to] of isFuzzy ? nearRanges(dictionaries, root, lower, budget) : [plain]) {
    let rank = Math.max(from, next);
    if (rank >= to) continue;
    budget.spend((to - rank) * WORK.entry);
    for (let entry = dictionaries.entryAt(root, rank); rank < to; rank++, entry = dictionaries.nextEntry()) {
      let score = entry === exact ? EXACT_SCORE : dictionaries.scoreOf(entry);
      if (rank < plain[0] || rank >= plain[1]) score = Math.fround(score * CORRECTED_SHARE);
      // Redis, too, compares the letters of the text with the bytes of the prefix.
      score = Math.fround(score / Math.sqrt(1 + Math.abs(dictionaries.letterCount(entry) - prefix.length)));
      if (best.size === max && score <= best.last.score) continue;
      budget.spend(WORK.kept);
      if (best.offer({ entry, rank, score }) === undefined) budget.hold(HEAP_BYTES.completion);
    }
    next = to;
  }
  return Array.from({ length: best.size }, () => best.takeLast()).reverse();
}

/**
 * Returns the ranks of the texts that begin with `prefix`, or would after one letter of it is removed, replaced or
 * added. The ranges are ordered by their beginnings, and may overlap.
 */
function nearRanges(dictionaries: Dictionaries, root: number, prefix: string, budget: Budget): Ranks[] {
  const ranges: Ranks[] = [];
  const search = (bytes: string): Ranks => {
    budget.spend(WORK.search + bytes.length);
    return dictionaries.withPrefix(root, bytes);
  };
  const add = (bytes: string): void => {
    const ranks = search(bytes);
    if (ranks[0] === ranks[1]) return;
    budget.hold(HEAP_BYTES.range);
    ranges.push(ranks);
  };
  add(prefix);
  let before = '';
  for (const letter of lettersOf(prefix)) {
    const behind = prefix.slice(before.length + letter.length);
    add(before + behind);
    // Without its last letter the prefix has all texts that another last letter would give.
    if (behind === '') break;
    for (let [rank, to] = search(before); rank < to; ) {
      const member = dictionaries.member(dictionaries.entryAt(root, rank));
      const [next] = lettersOf(member.toString('latin1', before.length, before.length + MAX_LETTER_BYTES));
      const other = next[0] === '\0' ? '\0' : next;
      if (other !== '\0') for (const rest of [behind, letter + behind]) add(before + other + rest);
      rank = search(before + other)[1];
    }
    before += letter;
  }
  return ranges.sort((a, b) => a[0] - b[0]);
}
