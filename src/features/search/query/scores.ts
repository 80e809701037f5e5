/** BM25. Its counts are summed over all shards, so a score does not depend on their number. */

import type { Budget } from '../../../engine/api/budget.ts';
import type { IndexPart } from '../index/index-part.ts';
import { PART, PART_F64 } from '../index/part-layout.ts';
import { Binder } from './matchers.ts';
import type { Node } from './syntax.ts';

const K1 = 1.2;
const B = 0.75;

interface ScoredTerm {
  readonly node: Node;
  readonly weight: number;
  /** The documents that have it. A pattern counts as one rare word. */
  documents: number;
}

/** Scores the documents of one query. `count` and `score` need the latch of the part's shard. */
export class Scorer {
  private readonly terms: ScoredTerm[] = [];
  private documents = 0;
  private totalLength = 0;

  constructor(filter: Node) {
    this.addTerms(filter, 1);
  }

  private addTerms(node: Node, weight: number): void {
    if (node.kind === 'and' || node.kind === 'or') for (const child of node.children) this.addTerms(child, weight);
    else if (node.kind === 'phrase') for (const word of node.words) this.addTerms(word, weight);
    else if (node.kind === 'optional') this.addTerms(node.child, weight);
    else if (node.kind === 'weighted') this.addTerms(node.child, Math.min(weight * node.weight, 1e100));
    else if (node.kind === 'word' || (node.kind === 'pattern' && node.space === 0))
      this.terms.push({ node, weight, documents: 0 });
  }

  /** False if all documents have the same score. */
  get needsCounts(): boolean {
    return this.terms.length > 0;
  }

  /** Adds the counts of a part. Call it for each shard before the first `score`. */
  count(part: IndexPart, budget: Budget): void {
    this.documents += part.get(PART.documents);
    this.totalLength += part.getDouble(PART_F64.totalLength);
    const binder = new Binder(part, 0, budget);
    for (const term of this.terms) if (term.node.kind === 'word') term.documents += binder.word(term.node).size;
  }

  /** `binder` has bound the filter. */
  score(part: IndexPart, binder: Binder, doc: number): number {
    if (!this.needsCounts) return part.index.score;
    const { documents, totalLength } = this;
    const relativeLength = totalLength === 0 ? 1 : (part.tools.docs.lengthOf(doc) * documents) / totalLength;
    let sum = 0;
    for (const term of this.terms) {
      const frequency = binder.bound.get(term.node)!.frequency(doc);
      const having = Math.min(Math.max(term.documents, 1), documents);
      const rarity = Math.log(1 + (documents - having + 0.5) / (having + 0.5));
      sum += (term.weight * rarity * frequency * (K1 + 1)) / (frequency + K1 * (1 - B + B * relativeLength));
    }
    return sum * part.index.score;
  }
}
