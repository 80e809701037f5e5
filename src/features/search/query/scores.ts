/**
 * The scoring functions. Their corpus statistics are summed over all shards, so scores do not depend on the number of
 * shards. The formulas follow Redis's documentation, and its actual replies where the documentation leaves details such
 * as rounding unspecified.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { PART, PART_F64 } from '../index/part-layout.ts';
import type { Language } from '../languages/languages.ts';
import { Binder, type TermMatcher } from './matchers.ts';
import { type QueryWord, queryWords, WordFinder } from './query-words.ts';
import type { Node, Scoring } from './syntax.ts';

const K1 = 1.2;
const B = 0.75;
/** The constants of the legacy BM25 scorer, in 32-bit precision. */
const OLD_K1 = Math.fround(1.2);
const OLD_B = 0.5;
const MAX_SCORE = 1e100;

/**
 * As in Redis, TFIDF and legacy BM25 score a query word three times: as the literal word, as its literal stem, and as
 * all other words with that stem, which may include the word itself. Returns the matchers for the first two, or null
 * for a pattern or an unstemmed word.
 */
function spellingsOf(binder: Binder, { node }: QueryWord): readonly [own: TermMatcher, stem: TermMatcher] | null {
  if (node.kind !== 'word' || node.stem === null) return null;
  const spelled = (text: string): TermMatcher => binder.word({ kind: 'word', text, stem: null, scope: node.scope });
  return [spelled(node.text), spelled(node.stem)];
}

/** Scores the documents of one query. `count` and `score` require the latch of the partition's shard. */
export class Scorer {
  /** The divisor of BM25STD.NORM. Before scoring, the caller sets it to the highest BM25STD score of any match. */
  highest = 1;
  private readonly filter: Node;
  private readonly scoring: Scoring;
  private readonly words: readonly QueryWord[];
  private readonly finder: WordFinder;
  /** The document frequency of each query word. A pattern is scored as a single rare word. */
  private readonly docFrequency: number[];
  /** The document frequencies of each query word's literal form and of its literal stem. */
  private readonly spellingDocFrequency: [own: number, stem: number][];
  private spellings: { binder: Binder; ofWords: ReturnType<typeof spellingsOf>[] } | null = null;
  /** The score of every match if the query contains no words, before multiplying by the document score. */
  private readonly withoutWords: number;
  private documents = 0;
  private totalLength = 0;

  constructor(filter: Node, scoring: Scoring, language: Language, budget: Budget) {
    this.filter = filter;
    this.scoring = scoring;
    this.words = queryWords(filter);
    this.finder = new WordFinder(this.words, language, budget);
    this.docFrequency = this.words.map(() => 0);
    this.spellingDocFrequency = this.words.map(() => [0, 0]);
    this.withoutWords = scoring.name.startsWith('BM25STD') && hasOnlyTags(filter) ? 0 : 1;
  }

  /** True if the scorer needs corpus statistics, so that `count` must be called for each shard. */
  get needsCounts(): boolean {
    return this.words.length > 0 && /^(BM25|TFIDF)/.test(this.scoring.name);
  }

  /** Adds the corpus statistics of one partition. Call it for each shard before the first `score`. */
  count(part: IndexPartition, budget: Budget): void {
    this.documents += part.get(PART.documents);
    this.totalLength += part.getDouble(PART_F64.totalLength);
    const binder = new Binder(part, 0, budget);
    for (const [i, { node }] of this.words.entries())
      if (node.kind === 'word') this.docFrequency[i] += binder.word(node).size;
    if (this.scoring.name.startsWith('BM25STD')) return;
    for (const [i, word] of this.words.entries())
      for (const [k, { size }] of spellingsOf(binder, word)?.entries() ?? []) this.spellingDocFrequency[i][k] += size;
  }

  /** Returns the score of a matching document. `binder` must have bound the query's filter. */
  score(part: IndexPartition, binder: Binder, doc: Handle): number {
    const own = part.index.score;
    switch (this.scoring.name) {
      case 'BM25STD':
        return own * this.bm25(part, binder, doc);
      case 'BM25STD.NORM':
        // Clamp to 1, because a document written after `highest` was computed may score higher.
        return Math.min((own * this.bm25(part, binder, doc)) / (this.highest || 1), 1);
      case 'BM25STD.TANH':
        return Math.tanh((own * this.bm25(part, binder, doc)) / this.scoring.tanhFactor);
      case 'DISMAX':
        return this.words.length === 0 ? 1 : bestFrequencies(this.filter, binder, doc);
      case 'DOCSCORE':
        return own;
      // HAMMING compares document payloads, which Skein does not support.
      case 'HAMMING':
        return 0;
      default:
        return own * this.legacyScore(binder, doc);
    }
  }

  private withinDocuments(docFrequency: number): number {
    return Math.min(Math.max(docFrequency, 1), this.documents);
  }

  private bm25(part: IndexPartition, binder: Binder, doc: Handle): number {
    const { documents, totalLength, words } = this;
    if (words.length === 0) return this.withoutWords;
    const relativeLength = totalLength === 0 ? 1 : (part.tools.docs.lengthOf(doc) * documents) / totalLength;
    let sum = 0;
    for (let i = 0; i < words.length; i++) {
      const frequency = binder.bound.get(words[i].node)!.frequency(doc);
      const docFrequency = this.withinDocuments(this.docFrequency[i]);
      const idf = Math.log(1 + (documents - docFrequency + 0.5) / (docFrequency + 0.5));
      sum += (words[i].weight * idf * frequency * (K1 + 1)) / (frequency + K1 * (1 - B + B * relativeLength));
    }
    return sum;
  }

  /** Computes TFIDF, TFIDF.DOCNORM or legacy BM25, divided by the distance between the query words in the document. */
  private legacyScore(binder: Binder, doc: Handle): number {
    const { documents, totalLength, words } = this;
    const { name } = this.scoring;
    if (words.length === 0) return this.withoutWords;
    const damping = OLD_K1 * (1 - OLD_B + (OLD_B * totalLength) / (documents || 1));
    const scoreOf = (frequency: number, docFrequency: number): number => {
      const idf = Math.floor(Math.log2(1 + (documents + 1) / (this.withinDocuments(docFrequency) || 1)));
      return idf * (name === 'BM25' ? frequency / (frequency + damping) : frequency);
    };
    if (this.spellings?.binder !== binder)
      this.spellings = { binder, ofWords: words.map((word) => spellingsOf(binder, word)) };
    const present: number[] = [];
    let sum = 0;
    for (let i = 0; i < words.length; i++) {
      const frequency = binder.bound.get(words[i].node)!.frequency(doc);
      if (frequency === 0) continue;
      present.push(i);
      const { node, weight } = words[i];
      const [own = 0, ofStem = 0] = this.spellings.ofWords[i]?.map((one) => one.frequency(doc)) ?? [];
      const [havingOwn, havingStem] = this.spellingDocFrequency[i];
      sum += weight * scoreOf(Math.max(frequency - ofStem, 0), this.docFrequency[i] - havingStem);
      sum += weight * scoreOf(own, havingOwn);
      if (node.kind === 'word' && node.stem !== node.text) sum += weight * scoreOf(ofStem, havingStem);
    }
    if (sum === 0) return 0;
    if (name !== 'BM25') sum /= binder.frequencies(doc)[name === 'TFIDF' ? 'highest' : 'sum'];
    return present.length < 2 ? sum : sum / this.distanceOf(present, binder, doc);
  }

  /**
   * Returns the proximity penalty for the query words in `present`: the square root of the sum of the squared minimum
   * distances between consecutive words, rounded down and at least 1.
   */
  private distanceOf(present: readonly number[], binder: Binder, doc: Handle): number {
    const ranks = new Map(present.map((word, rank) => [word, rank]));
    const lastSeen = present.map(() => Number.NEGATIVE_INFINITY);
    // gaps[i] is the minimum distance, in words, between present[i] and present[i + 1].
    const gaps = present.slice(1).map(() => Number.POSITIVE_INFINITY);
    let position = 0;
    binder.eachWordOf(doc, (word, field) => {
      position++;
      for (const found of this.finder.find(word, field)) {
        const rank = ranks.get(found);
        if (rank === undefined) continue;
        lastSeen[rank] = position;
        if (rank > 0) gaps[rank - 1] = Math.min(gaps[rank - 1], position - lastSeen[rank - 1]);
        if (rank < gaps.length) gaps[rank] = Math.min(gaps[rank], position - lastSeen[rank + 1]);
      }
    });
    const squares = gaps.reduce((sum, gap) => (Number.isFinite(gap) ? sum + gap * gap : sum), 0);
    return Math.max(Math.floor(Math.sqrt(squares)), 1);
  }
}

function hasOnlyTags(node: Node): boolean {
  if (node.kind === 'and' || node.kind === 'or') return node.children.every(hasOnlyTags);
  return node.kind === 'weighted' ? hasOnlyTags(node.child) : node.kind === 'terms' || node.kind === 'pattern';
}

/** Computes DISMAX: the sum of the term frequencies, where a union contributes only its highest-scoring alternative. */
function bestFrequencies(node: Node, binder: Binder, doc: Handle): number {
  const of = (child: Node): number => bestFrequencies(child, binder, doc);
  if (node.kind === 'or') return node.children.reduce((best, child) => Math.max(best, of(child)), 0);
  if (node.kind === 'and') return node.children.reduce((sum, child) => sum + of(child), 0);
  if (node.kind === 'optional') return of(node.child);
  if (node.kind === 'weighted') return Math.min(node.weight * of(node.child), MAX_SCORE);
  return queryWords(node).reduce((sum, word) => sum + binder.bound.get(word.node)!.frequency(doc), 0);
}
