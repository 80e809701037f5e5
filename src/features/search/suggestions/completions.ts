/**
 * Finds the best suggestions for a prefix. The search visits every suggestion with that prefix, in steps between which
 * the dictionary may change. The steps therefore retain only names, which `completions` looks up again in a single
 * step.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import type { Steps } from '../../../engine/api/command-steps.ts';
import { TopK } from '../../vectors/top-k.ts';
import { lowerCase } from '../definitions/schema.ts';
import { SearchError } from '../search-error.ts';
import { lettersOf, type SuggestionStore } from './suggestion-store.ts';

/** The number of completions is limited because the reply is built in a single step, with one lookup per completion. */
const MAX_COMPLETIONS = 10_000;
/** The base score of a suggestion that equals the prefix, as in Redis. */
const EXACT_SCORE = 2 ** 31;
/** The factor applied to the score of a suggestion that matches only with a FUZZY edit. */
const CORRECTED_SHARE = Math.exp(-2);
const CANDIDATE_BYTES = 96;
const WORK = { entry: 64, offer: 256, search: 1024 } as const;
const MAX_LETTER_BYTES = 4;

export interface CompletionRequest {
  /** A latin1 string that contains no NUL byte. */
  readonly prefix: string;
  readonly isFuzzy: boolean;
  readonly max: number;
}

interface Candidate {
  /** See SuggestionStore.nameOf. */
  readonly name: string;
  readonly score: number;
}

export interface Completion extends Candidate {
  readonly entry: Handle;
}

function bestFirst(a: Candidate, b: Candidate): number {
  return a.score === b.score ? +(a.name > b.name) - +(a.name < b.name) : b.score - a.score;
}

/** The search of one FT.SUGGET. All methods require the latch of the dictionary's shard. */
export class CompletionSearch {
  private readonly dictionaries: SuggestionStore;
  private readonly request: CompletionRequest;
  private readonly budget: Budget;
  private readonly lower: string;
  private readonly best: TopK<Candidate>;
  /** The result of `run`. */
  private readonly candidates: Candidate[] = [];
  private root: Handle = 0;
  /** The entry of the suggestion that equals the prefix, or 0. */
  private exact: Handle = 0;

  constructor(dictionaries: SuggestionStore, request: CompletionRequest, budget: Budget) {
    this.dictionaries = dictionaries;
    this.request = request;
    this.budget = budget;
    this.lower = lowerCase(request.prefix);
    this.best = new TopK(Math.min(request.max, MAX_COMPLETIONS + 1), bestFirst);
  }

  /**
   * Runs the search in steps, yielding `shard` between them. Before each step, `lookUp` must return the key's current
   * root, or 0 to abort. Returns false if aborted. Throws a CommandError.
   */
  *run(shard: number, lookUp: () => Handle): Steps<boolean> {
    const steps = this.scanAll();
    while (this.open(lookUp())) {
      if (steps.next().done === true) {
        while (this.best.size > 0) this.candidates.push(this.best.takeLast());
        return true;
      }
      yield shard;
    }
    return false;
  }

  /**
   * Looks up the results of `run` in the current dictionary, and returns them best first, with ties in lexicographic
   * order. Returns null if a result was deleted or its score decreased, because the next best suggestion is then
   * unknown.
   */
  completions(root: Handle): Completion[] | null {
    this.open(root);
    const found = new Map<Handle, Completion>();
    for (const { name, score: before } of this.candidates) {
      const entry = this.dictionaries.findName(root, name);
      if (entry === 0) return null;
      const score = this.scoreOf(entry, name.startsWith(this.lower));
      if (score < before) return null;
      found.set(entry, { name, entry, score });
    }
    return [...found.values()].sort(bestFirst);
  }

  private open(root: Handle): boolean {
    this.root = root;
    this.exact = root && this.dictionaries.find(root, this.lower);
    return root !== 0;
  }

  /**
   * Returns a suggestion's score divided by the square root of 1 plus the number of characters left to type.
   * `hasPrefix` is false for a fuzzy match.
   */
  private scoreOf(entry: Handle, hasPrefix: boolean): number {
    const { dictionaries } = this;
    const own = entry === this.exact ? EXACT_SCORE : dictionaries.scoreOf(entry);
    // As in Redis, this subtracts the prefix's length in bytes from the suggestion's length in characters.
    const left = Math.abs(dictionaries.letterCount(entry) - this.request.prefix.length);
    return Math.fround((hasPrefix ? own : Math.fround(own * CORRECTED_SHARE)) / Math.sqrt(1 + left));
  }

  /**
   * Scans the suggestions that start with the prefix and, with FUZZY, those that start with a string within one edit
   * (deletion, substitution or insertion) of the prefix. Each suggestion is scanned once, at the first character where
   * it differs.
   */
  private *scanAll(): Generator<void, void> {
    const { lower } = this;
    const letters = this.request.isFuzzy ? lettersOf(lower) : [];
    let before = '';
    for (const letter of letters.slice(0, -1)) {
      const behind = lower.slice(before.length + letter.length);
      for (let other = this.letterAfter(before, ''); other !== null; other = this.letterAfter(before, other)) {
        if (this.budget.needsPause(WORK.search + lower.length)) yield;
        if (other === letter || other === '\0') continue;
        const rests = [other + behind, other + letter + behind, ...(behind.startsWith(other) ? [behind] : [])];
        for (const rest of new Set(rests))
          if (!rests.some((one) => one !== rest && rest.startsWith(one))) yield* this.scan(before + rest);
      }
      before += letter;
      if (this.letterAfter(before, '') === null) return;
    }
    // With FUZZY, scanning the prefix without its last character covers every edit of that character.
    yield* this.scan(letters.length > 0 ? before : lower);
  }

  /**
   * Returns the smallest character greater than `last` that follows `before` in any member, or null. Pass '' as `last`
   * to get the first.
   */
  private letterAfter(before: string, last: string): string | null {
    const { dictionaries, root } = this;
    const rank = last === '' ? dictionaries.countBefore(root, before) : dictionaries.countUpTo(root, before + last);
    const entry = dictionaries.entryAt(root, rank);
    const start =
      entry === 0 ? null : dictionaries.member(entry).toString('latin1', 0, before.length + MAX_LETTER_BYTES);
    if (start?.startsWith(before) !== true) return null;
    return start[before.length] === '\0' ? '\0' : lettersOf(start.slice(before.length))[0];
  }

  private *scan(prefix: string): Generator<void, void> {
    for (let from: string | null = prefix; from !== null;) {
      from = this.scanStep(prefix, from);
      if (this.budget.needsPause(2 * (WORK.search + prefix.length))) yield;
    }
  }

  /**
   * Offers the members that start with `prefix`, beginning at the name `from`. Returns the name at which to resume, or
   * null when done.
   */
  private scanStep(prefix: string, from: string): string | null {
    const { dictionaries, root, best, budget, lower } = this;
    const end = dictionaries.countUpTo(root, prefix);
    let rank = dictionaries.countBefore(root, from);
    if (rank >= end) return null;
    const [plainFrom, plainEnd] = [dictionaries.countBefore(root, lower), dictionaries.countUpTo(root, lower)];
    // Ties are broken by name, and names are scanned in ascending order. So once a score is rejected, no later score
    // that is equal or lower can be accepted.
    let lost = Number.NaN;
    for (let entry = dictionaries.entryAt(root, rank); ; entry = dictionaries.nextEntry()) {
      const score = this.scoreOf(entry, rank >= plainFrom && rank < plainEnd);
      if (!(score <= lost) && !this.offer({ name: dictionaries.nameOf(entry), score })) lost = score;
      if (best.size > MAX_COMPLETIONS)
        throw new SearchError(`ERR a reply can have at most ${MAX_COMPLETIONS} suggestions`);
      if (++rank === end) return null;
      if (budget.needsPause(WORK.entry)) return dictionaries.nameOf(dictionaries.nextEntry());
    }
  }

  /** Offers a candidate to the top-k heap. Returns true if it was kept. */
  private offer(candidate: Candidate): boolean {
    const { budget } = this;
    budget.spend(WORK.offer + candidate.name.length);
    budget.hold(CANDIDATE_BYTES + candidate.name.length);
    const dropped = this.best.offer(candidate);
    if (dropped !== undefined) budget.release(CANDIDATE_BYTES + dropped.name.length);
    return dropped !== candidate;
  }
}
