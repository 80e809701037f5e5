/**
 * The document of a part whose terms are being replaced in steps, because it is long. A part has at most one such
 * draft.
 *
 *   draft   | number of the document | phase | count | terms … |
 *
 * While its text is split, queries see the old block of the document. Each new term already gets the document into its
 * postings, which keeps the term alive between the steps. Then the new block replaces the old one, and the postings
 * that it does not need are removed. Only the list of these terms is shared. Each thread that works on a draft splits
 * the text by itself, and the first to finish installs its block.
 *
 * Invariant 1: the postings that have the document are those of the terms in its block or in this list. The list has no
 *              term twice.
 */
import type { IndexPart } from './index-part.ts';
import { PART } from './part-layout.ts';

const DRAFT = { number: 0, phase: 1, count: 2, terms: 3 } as const;
/** `removing` is `cleaning` for a key that is gone. The document is removed afterwards. */
export const PHASE = { closed: 0, splitting: 1, cleaning: 2, removing: 3 } as const;

/** A view of the draft of a part. It has no state of its own, and needs the shard's latch. */
export class Draft {
  private readonly part: IndexPart;

  constructor(part: IndexPart) {
    this.part = part;
  }

  get phase(): number {
    return this.block === 0 ? PHASE.closed : this.part.tools.word(this.block, DRAFT.phase);
  }

  /** The number of its document, or -1 if it is closed. */
  get number(): number {
    return this.block === 0 ? -1 : this.part.tools.word(this.block, DRAFT.number);
  }

  /** A number that changes with each `open`. */
  get serial(): number {
    return this.part.get(PART.drafts);
  }

  private get block(): number {
    return this.part.get(PART.draft);
  }

  private get count(): number {
    return this.part.tools.word(this.block, DRAFT.count);
  }

  /** The draft must be closed. Returns false if there is no memory. */
  open(number: number): boolean {
    const { part } = this;
    const { tools } = part;
    if (!tools.arena.reserve(4 * DRAFT.terms)) return false;
    part.set(PART.draft, tools.resized(0, DRAFT.terms));
    part.set(PART.drafts, this.serial + 1);
    tools.setWord(this.block, DRAFT.number, number);
    tools.setWord(this.block, DRAFT.phase, PHASE.splitting);
    return true;
  }

  /** Adds the document to the postings of a term, unless it is there. Returns false if there is no memory. */
  addTerm(term: number): boolean {
    const { arena, dictionary } = this.part.tools;
    const { postings } = dictionary;
    const set = dictionary.postingsOf(term);
    if (postings.has(set, this.number)) return true;
    if (!this.makeRoom(1) || !arena.reserve(postings.growthBytes(set, this.part.get(PART.end)))) return false;
    dictionary.setPostings(term, postings.add(set, this.number));
    this.append(term);
    return true;
  }

  /** Lets the list take `more` terms. Returns false if there is no memory. */
  makeRoom(more: number): boolean {
    const { tools } = this.part;
    const words = DRAFT.terms + this.count + more;
    if (words <= tools.capacity(this.block)) return true;
    const capacity = words + this.count;
    if (!tools.arena.reserve(4 * capacity)) return false;
    this.part.set(PART.draft, tools.resized(this.block, capacity));
    return true;
  }

  /** Ends the splitting, right before the block `old` is replaced. The list must have room for its terms. */
  endSplitting(old: number, phase: typeof PHASE.cleaning | typeof PHASE.removing): void {
    const { tools } = this.part;
    tools.docs.eachTermNotIn(old, 0, (term) => this.append(term));
    tools.setWord(this.block, DRAFT.phase, phase);
  }

  /**
   * Takes up to `max` terms off the list, and removes the postings that `doc`, the present block, does not need. Closes
   * the draft after the last.
   */
  clean(doc: number, max: number): void {
    const { part, block, number } = this;
    const { tools } = part;
    const left = Math.max(0, this.count - max);
    for (let i = left, end = this.count; i < end; i++) {
      const term = tools.word(block, DRAFT.terms + i);
      if (!tools.docs.hasTerm(doc, term)) part.removePosting(term, number);
    }
    tools.setWord(block, DRAFT.count, left);
    // The matchers of running queries may have terms that are freed now.
    part.set(PART.changes, part.get(PART.changes) + 1);
    if (left > 0) return;
    tools.arena.release(block);
    part.set(PART.draft, 0);
  }

  private append(term: number): void {
    const { block, count } = this;
    this.part.tools.setWord(block, DRAFT.terms + count, term);
    this.part.tools.setWord(block, DRAFT.count, count + 1);
  }
}
