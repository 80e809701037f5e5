/**
 * A draft is the incremental reindexing of one long document. A partition has at most one draft at a time.
 *
 *   draft   | doc id | phase | count | terms … |
 *
 * While the text is being tokenized, queries see the document's old block. The document is added to the postings of
 * each new term immediately, which keeps the term alive between steps. The new block then replaces the old one, and the
 * postings that it does not need are removed. Only the term list is in shared memory: each thread that works on the
 * draft tokenizes the text itself, and the first to finish installs its block.
 *
 * Invariant 1: the document is in the postings of exactly the terms that are in its block or in this list. The
 * list contains no duplicates.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { IndexPartition } from './index-part.ts';
import { PART } from './part-layout.ts';

const DRAFT = { number: 0, phase: 1, count: 2, terms: 3 } as const;
/**
 * The phases of a draft: `splitting` tokenizes the text, and `cleaning` removes obsolete postings. `removing` is
 * `cleaning` for a deleted key, and removes the document afterwards.
 */
export const PHASE = { closed: 0, splitting: 1, cleaning: 2, removing: 3 } as const;

/** A stateless view of a partition's draft. The caller must hold the shard's latch. */
export class Draft {
  private readonly part: IndexPartition;

  constructor(part: IndexPartition) {
    this.part = part;
  }

  get phase(): number {
    return this.block === 0 ? PHASE.closed : this.part.tools.word(this.block, DRAFT.phase);
  }

  /** The doc id of the draft's document, or -1 if no draft is open. */
  get number(): number {
    return this.block === 0 ? -1 : this.part.tools.word(this.block, DRAFT.number);
  }

  /** A counter that each `open` increments, which identifies the current draft. */
  get serial(): number {
    return this.part.get(PART.drafts);
  }

  private get block(): Handle {
    return this.part.get(PART.draft);
  }

  private get count(): number {
    return this.part.tools.word(this.block, DRAFT.count);
  }

  /** Opens a draft for the doc id `number`. No other draft may be open. Returns false if memory is exhausted. */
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

  /**
   * Adds the document to the postings of `term`, and the term to the list, unless the posting exists. Returns false if
   * memory is exhausted.
   */
  addTerm(term: Handle): boolean {
    const { arena, dictionary } = this.part.tools;
    const { postings } = dictionary;
    const set = dictionary.postingsOf(term);
    if (postings.has(set, this.number)) return true;
    if (!this.ensureCapacity(1) || !arena.reserve(postings.growthBytes(set, this.part.get(PART.end)))) return false;
    dictionary.setPostings(term, postings.add(set, this.number));
    this.append(term);
    return true;
  }

  /** Ensures that the term list has capacity for `more` additional terms. Returns false if memory is exhausted. */
  ensureCapacity(more: number): boolean {
    const { tools } = this.part;
    const words = DRAFT.terms + this.count + more;
    if (words <= tools.capacity(this.block)) return true;
    const capacity = words + this.count;
    if (!tools.arena.reserve(4 * capacity)) return false;
    this.part.set(PART.draft, tools.resized(this.block, capacity));
    return true;
  }

  /**
   * Appends the terms of the block `old` to the list and enters `phase`. Call right before replacing `old`. The list
   * must have capacity for those terms.
   */
  endSplitting(old: Handle, phase: typeof PHASE.cleaning | typeof PHASE.removing): void {
    const { tools } = this.part;
    tools.docs.eachTermNotIn(old, 0, (term) => this.append(term));
    tools.setWord(this.block, DRAFT.phase, phase);
  }

  /**
   * Pops up to `max` terms from the list, and removes the document from the postings of each term that its current
   * block `doc` does not contain. Closes the draft when the list is empty.
   */
  clean(doc: Handle, max: number): void {
    const { part, block, number } = this;
    const { tools } = part;
    const left = Math.max(0, this.count - max);
    for (let i = left, end = this.count; i < end; i++) {
      const term = tools.word(block, DRAFT.terms + i) as Handle;
      if (!tools.docs.hasTerm(doc, term)) part.removePosting(term, number);
    }
    tools.setWord(block, DRAFT.count, left);
    // Invalidate the matchers of running queries, which may reference terms that were just freed.
    part.set(PART.changes, part.get(PART.changes) + 1);
    if (left > 0) return;
    tools.arena.release(block);
    part.set(PART.draft, 0);
  }

  private append(term: Handle): void {
    const { block, count } = this;
    this.part.tools.setWord(block, DRAFT.terms + count, term);
    this.part.tools.setWord(block, DRAFT.count, count + 1);
  }
}
