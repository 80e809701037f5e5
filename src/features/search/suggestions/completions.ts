/**
 * Finds the best suggestions for what a user has typed. It looks at each one that begins that way, in steps between
 * which the dictionary may change. So the steps keep only names, and `completions` reads these again in one piece.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import type { Steps } from '../../../engine/api/command-steps.ts';
import { BestItems } from '../../vectors/best-items.ts';
import { lowerCase } from '../definitions/schema.ts';
import { SearchError } from '../search-error.ts';
import { type Dictionaries, lettersOf } from './dictionaries.ts';

/** The reply is made in one piece, with a look-up for each completion. */
const MAX_COMPLETIONS = 10_000;
/** The score of the suggestion that is the prefix itself, as in Redis. */
const EXACT_SCORE = 2 ** 31;
/** A suggestion that needs a correction keeps this share of its score. */
const CORRECTED_SHARE = Math.exp(-2);
const CANDIDATE_BYTES = 96;
const WORK = { entry: 64, offer: 256, search: 1024 } as const;
const MAX_LETTER_BYTES = 4;

export interface CompletionRequest {
  /** It is latin1, and has no byte 0. */
  readonly prefix: string;
  readonly isFuzzy: boolean;
  readonly max: number;
}

interface Candidate {
  /** See Dictionaries.nameOf. */
  readonly name: string;
  readonly score: number;
}

export interface Completion extends Candidate {
  readonly entry: number;
}

function bestFirst(a: Candidate, b: Candidate): number {
  return a.score === b.score ? +(a.name > b.name) - +(a.name < b.name) : b.score - a.score;
}

/** The search of one command. All methods need the latch of the dictionary's shard. */
export class CompletionSearch {
  private readonly dictionaries: Dictionaries;
  private readonly request: CompletionRequest;
  private readonly budget: Budget;
  private readonly lower: string;
  private readonly best: BestItems<Candidate>;
  /** The result of `run`. */
  private readonly candidates: Candidate[] = [];
  private root = 0;
  /** The entry of the prefix itself, or 0. */
  private exact = 0;

  constructor(dictionaries: Dictionaries, request: CompletionRequest, budget: Budget) {
    this.dictionaries = dictionaries;
    this.request = request;
    this.budget = budget;
    this.lower = lowerCase(request.prefix);
    this.best = new BestItems(Math.min(request.max, MAX_COMPLETIONS + 1), bestFirst);
  }

  /**
   * Runs the steps, which yield `shard`. `lookUp` returns the root that the key has now, or 0, which ends the search.
   * Returns false then. Throws a CommandError.
   */
  *run(shard: number, lookUp: () => number): Steps<boolean> {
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
   * Returns what `run` has found as the dictionary has it now: the best first, and equal ones in the order of their
   * texts. Returns null if one of them is gone or has fallen, because then nobody knows the next best.
   */
  completions(root: number): Completion[] | null {
    this.open(root);
    const found = new Map<number, Completion>();
    for (const { name, score: before } of this.candidates) {
      const entry = this.dictionaries.findName(root, name);
      if (entry === 0) return null;
      const score = this.scoreOf(entry, name.startsWith(this.lower));
      if (score < before) return null;
      found.set(entry, { name, entry, score });
    }
    return [...found.values()].sort(bestFirst);
  }

  private open(root: number): boolean {
    this.root = root;
    this.exact = root && this.dictionaries.find(root, this.lower);
    return root !== 0;
  }

  /** A score falls with the root of the letters that are left to type. */
  private scoreOf(entry: number, hasPrefix: boolean): number {
    const { dictionaries } = this;
    const own = entry === this.exact ? EXACT_SCORE : dictionaries.scoreOf(entry);
    // Redis, too, compares the letters of the text with the bytes of the prefix.
    const left = Math.abs(dictionaries.letterCount(entry) - this.request.prefix.length);
    return Math.fround((hasPrefix ? own : Math.fround(own * CORRECTED_SHARE)) / Math.sqrt(1 + left));
  }

  /**
   * With FUZZY it also scans the texts that would begin with the prefix after one of its letters is removed, replaced
   * or added. Each is scanned once: at the first letter in which it differs.
   */
  private *scanAll(): Generator<void, void> {
    const { lower } = this;
    const letters = this.request.isFuzzy ? lettersOf(lower) : [];
    let before = '';
    for (const letter of letters.slice(0, -1)) {
      const behind = lower.slice(before.length + letter.length);
      for (let other = this.letterBehind(before, ''); other !== null; other = this.letterBehind(before, other)) {
        if (this.budget.needsPause(WORK.search + lower.length)) yield;
        if (other === letter || other === '\0') continue;
        const rests = [other + behind, other + letter + behind, ...(behind.startsWith(other) ? [behind] : [])];
        for (const rest of new Set(rests))
          if (!rests.some((one) => one !== rest && rest.startsWith(one))) yield* this.scan(before + rest);
      }
      before += letter;
      if (this.letterBehind(before, '') === null) return;
    }
    // Without its last letter the prefix has all texts that another last letter would give.
    yield* this.scan(letters.length > 0 ? before : lower);
  }

  /** Returns the next letter after `last` that follows `before` in a member, or null. The first one comes after ''. */
  private letterBehind(before: string, last: string): string | null {
    const { dictionaries, root } = this;
    const rank = last === '' ? dictionaries.countBefore(root, before) : dictionaries.countUpTo(root, before + last);
    const entry = dictionaries.entryAt(root, rank);
    const start =
      entry === 0 ? null : dictionaries.member(entry).toString('latin1', 0, before.length + MAX_LETTER_BYTES);
    if (start?.startsWith(before) !== true) return null;
    return start[before.length] === '\0' ? '\0' : lettersOf(start.slice(before.length))[0];
  }

  private *scan(prefix: string): Generator<void, void> {
    for (let from: string | null = prefix; from !== null; ) {
      from = this.scanStep(prefix, from);
      if (this.budget.needsPause(2 * (WORK.search + prefix.length))) yield;
    }
  }

  /** Offers the members with a prefix from the name `from` on. Returns the name for the next step, or null. */
  private scanStep(prefix: string, from: string): string | null {
    const { dictionaries, root, best, budget, lower } = this;
    const end = dictionaries.countUpTo(root, prefix);
    let rank = dictionaries.countBefore(root, from);
    if (rank >= end) return null;
    const [plainFrom, plainEnd] = [dictionaries.countBefore(root, lower), dictionaries.countUpTo(root, lower)];
    // Names ascend, so after a score has lost, no later one that is as low can win.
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

  /** Returns true if it is among the best so far. */
  private offer(candidate: Candidate): boolean {
    const { budget } = this;
    budget.spend(WORK.offer + candidate.name.length);
    budget.hold(CANDIDATE_BYTES + candidate.name.length);
    const dropped = this.best.offer(candidate);
    if (dropped !== undefined) budget.release(CANDIDATE_BYTES + dropped.name.length);
    return dropped !== candidate;
  }
}
