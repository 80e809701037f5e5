/**
 * A query node bound to the terms of one partition. A matcher is valid until the partition changes. `test` decides from
 * a document's block whether it matches; `collect` only supplies candidates to test.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import { afterEachServer } from '../../../env/module-state.ts';
import { degreesOf, distanceMeters } from '../../../storage/types/geo/geo-hash.ts';
import { distance, NUMBER_BYTES, readVector } from '../../vectors/distances.ts';
import type { Field } from '../definitions/schema.ts';
import { TEXT_SPACE } from '../index/contents.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { bytesOfText, isBadValue, KeyReader, typeOfKeys } from '../index/key-reader.ts';
import { PART } from '../index/part-layout.ts';
import { eachWord } from '../index/tokens.ts';
import type { CircleNode, Node, PatternNode, RangeNode, Scope, VectorQuery, WordNode } from './syntax.ts';

export interface Matcher {
  /**
   * An upper bound on the number of candidates that `collect` produces. If it is Infinity, every document must be
   * tested, and `collect` must not be called.
   */
  readonly size: number;
  /**
   * Appends candidate doc ids in [from, to) to `out`: a superset of the matches, in any order and possibly with
   * duplicates.
   */
  collect(from: number, to: number, out: number[]): void;
  test(doc: Handle): boolean;
}

/** A matcher for a set of terms. */
export interface TermMatcher extends Matcher {
  /** Returns the terms' total frequency in the document, with each occurrence weighted by its field's WEIGHT. */
  frequency(doc: Handle): number;
}

/** Returns true if an occurrence of a query term in this field counts as a match. */
type Counts = (term: Handle, field: number) => boolean;

const NO_SYNONYMS: ReadonlySet<string> = new Set();
const UNKNOWN = Number.POSITIVE_INFINITY;
/**
 * A pattern with this many expansions, or a larger numeric range, supplies no candidates, because every step would have
 * to read all of it. Every document is tested instead.
 */
const MAX_EXPANSIONS = 512;
const MAX_RANGE_SIZE = 8192;
/** Up to this many terms are looked up in a document by binary search. For more, the document's terms are scanned. */
const FEW_TERMS = 8;
const MAX_REMEMBERED_TERMS = 2 ** 16;
/**
 * The work charged per item examined. Every access is charged, because a query can examine the same document thousands
 * of times.
 */
const WORK = { term: 4, lookup: 32, number: 2, vector: 64, patternTest: 64, patternByte: 8, phraseByte: 16 } as const;
/** A document with more terms or numbers than this, or a term with more bytes, raises the budget's work limit. */
const MANY_ITEMS = 1024;

/** The word separator for phrase matching. It is outside latin1, so it cannot occur in a word. */
const GAP = String.fromCodePoint(256);

const testing = (test: (doc: Handle) => boolean): Matcher => ({ size: UNKNOWN, collect() {}, test });

/**
 * Binds query nodes to matchers for one partition. The matchers charge `budget`. `nowMs` is the Unix time used for
 * expiry checks.
 */
export class Binder {
  /** The matcher of each word and pattern node, for the scorers. */
  readonly bound = new Map<Node, TermMatcher>();
  private readonly part: IndexPartition;
  private readonly nowMs: number;
  private readonly budget: Budget;
  /** A cache of the tokenized fields of the document most recently tested for a phrase. */
  private split = { doc: 0, byField: new Map<Field, string[]>() };

  constructor(part: IndexPartition, nowMs: number, budget: Budget) {
    this.budget = budget;
    this.part = part;
    this.nowMs = nowMs;
  }

  bind(node: Node): Matcher {
    const { dictionary } = this.part.tools;
    switch (node.kind) {
      case 'all':
        return testing(() => true);
      case 'none':
        return this.listed([]);
      case 'and':
        return intersection(node.children.map((child) => this.bind(child)));
      case 'or':
        return union(node.children.map((child) => this.bind(child)));
      case 'not': {
        const child = this.bind(node.child);
        return testing((doc) => !child.test(doc));
      }
      case 'optional':
        this.bind(node.child);
        return testing(() => true);
      case 'weighted':
        return this.bind(node.child);
      case 'phrase':
        return intersection([
          ...node.words.map((word) => this.bind(word)),
          testing((doc) => this.hasPhrase(doc, node)),
        ]);
      case 'terms': {
        const terms = node.texts.map((text) => dictionary.find(this.part.get(PART.dictionary), node.space, text));
        return this.ofTerms(terms, () => true);
      }
      case 'keys':
        return this.listed(node.keys.map((key) => this.numberOfKey(key)));
      case 'word':
      case 'pattern':
        this.bound.set(node, node.kind === 'word' ? this.word(node) : this.pattern(node));
        return this.bound.get(node)!;
      case 'range':
        return this.range(node);
      case 'circle':
        return this.circle(node);
      case 'vectorRange':
        return testing((doc) => this.distanceOf(doc, node) <= node.radius);
    }
  }

  word({ text, stem, synonyms = NO_SYNONYMS, scope }: WordNode): TermMatcher {
    const { dictionary } = this.part.tools;
    const { fields, language } = this.part.index;
    const root = this.part.get(PART.dictionary);
    const exact = dictionary.find(root, TEXT_SPACE, text);
    const alike = new Set<Handle>();
    for (const synonym of synonyms) {
      this.budget.spend(WORK.lookup + synonym.length);
      alike.add(dictionary.find(root, TEXT_SPACE, synonym));
    }
    const counts = (term: Handle, field: number): boolean =>
      isIn(scope, field) && (term === exact || !fields[field].flags.has('NOSTEM') || alike.has(term));
    if (stem === null) return this.ofTerms([exact, ...alike], counts);
    // Also look up the stem as a literal term: stemming is not idempotent, and the query's language may differ from the
    // index's.
    const spelled = stem === text ? [exact] : [exact, dictionary.find(root, TEXT_SPACE, stem)];
    return this.ofTerms([...spelled, ...alike, ...dictionary.withStem(root, stem, language)], counts);
  }

  /**
   * Returns the exact distance to the document's nearest vector, or NaN if it has none. The result is rounded to
   * float32 unless the field's type is FLOAT64.
   */
  distanceOf(doc: Handle, query: VectorQuery): number {
    const { field, vector } = query;
    const { numberType, metric } = field.vector!;
    if (scratch.length !== vector.length) scratch = newArray(Float64Array, vector.length);
    let exact = Number.NaN;
    if (this.part.index.isJson) exact = this.distanceOfCopies(doc, query);
    else if (this.reading(doc, (reader) => reader.vector(field, scratch))) exact = distance(metric, vector, scratch);
    return numberType === 'FLOAT64' ? exact : Math.fround(exact);
  }

  private distanceOfCopies(doc: Handle, { field, vector }: VectorQuery): number {
    const { tools } = this.part;
    const { numberType, metric } = field.vector!;
    const copy = tools.docs.vectorOf(doc, field.number);
    const count = tools.docs.vectorCount(doc, field.number);
    const bytes = vector.length * NUMBER_BYTES[numberType];
    if (count * vector.length > MANY_ITEMS) this.budget.allowFor(2 ** 32 + (copy >>> 0), count * bytes);
    this.budget.spend(count * (WORK.vector + bytes));
    let least = count === 0 ? Number.NaN : Number.POSITIVE_INFINITY;
    for (let i = 0; i < count; i++) {
      readVector(tools.bufferOf(copy), tools.startOf(copy) + i * bytes, numberType, scratch);
      least = Math.min(least, distance(metric, vector, scratch));
    }
    return least;
  }

  /**
   * Runs `ask` on the current value of a document's key, which may have changed since it was indexed. Returns false if
   * the key is gone, has another type or contains an invalid value.
   */
  private reading(doc: Handle, ask: (reader: KeyReader) => boolean): boolean {
    const { ks } = this.part.tools;
    const entry = this.part.entryOf(doc);
    try {
      return (
        entry !== 0 &&
        ks.typeOf(entry) === typeOfKeys(this.part.index) &&
        ask(new KeyReader(ks, entry, this.nowMs, this.budget))
      );
    } catch (error) {
      if (isBadValue(error)) return false;
      throw error;
    }
  }

  /**
   * Returns the highest term frequency in a document and the sum of all its term frequencies, both weighted by field.
   * TFIDF normalizes by these.
   */
  frequencies(doc: Handle): { highest: number; sum: number } {
    const { docs, dictionary } = this.part.tools;
    const isWord: Counts = (term) => dictionary.spaceOf(term) === TEXT_SPACE;
    let [highest, sum, ofTerm] = [0, 0, 0];
    this.spendOn(doc, docs.termCount(doc), 2 * WORK.term);
    for (let at = docs.termsAt(doc), end = docs.termsEnd(doc), last = 0; at < end; at++) {
      const term = docs.word(doc, at);
      const weighed = this.weighed(doc, at, isWord);
      ofTerm = term === last ? ofTerm + weighed : weighed;
      last = term;
      highest = Math.max(highest, ofTerm);
      sum += weighed;
    }
    return { highest, sum };
  }

  /** Rereads and tokenizes a document's TEXT fields in schema order, and visits each word except stop words. */
  eachWordOf(doc: Handle, visit: (word: string, field: Field) => void): void {
    const { fields, stopWords } = this.part.index;
    this.budget.spend(fields.length * WORK.term);
    this.reading(doc, (reader) => {
      for (const field of fields.filter(({ type, flags }) => type === 'TEXT' && !flags.has('NOINDEX')))
        for (const text of reader.values(field) ?? []) {
          this.budget.spend(text.length * WORK.phraseByte);
          eachWord(text, (word) => stopWords.has(word) || visit(word, field));
        }
      return true;
    });
  }

  private hasPhrase(doc: Handle, { words, scope }: Extract<Node, { kind: 'phrase' }>): boolean {
    const wanted = GAP + words.map(({ text }) => text + GAP).join('');
    const isInText = (text: string): boolean => {
      this.budget.spend(text.length + wanted.length);
      return text.includes(wanted);
    };
    const searched = this.part.index.fields.filter(
      (one) => one.type === 'TEXT' && !one.flags.has('NOINDEX') && isIn(scope, one.number),
    );
    this.budget.spend(this.part.index.fields.length * WORK.term);
    return this.reading(doc, (reader) => searched.some((field) => this.wordsOf(doc, field, reader).some(isInText)));
  }

  /**
   * Returns each value of a field as its words joined and surrounded by GAP, without stop words. The result is cached
   * for the query's other phrases.
   */
  private wordsOf(doc: Handle, field: Field, reader: KeyReader): string[] {
    if (this.split.doc !== doc) this.split = { doc, byField: new Map() };
    const { stopWords } = this.part.index;
    const known = this.split.byField.get(field);
    if (known !== undefined) return known;
    const texts = (reader.values(field) ?? []).map((text) => {
      this.budget.spend(text.length * WORK.phraseByte);
      let all = GAP;
      eachWord(text, (word) => {
        if (!stopWords.has(word)) all += word + GAP;
      });
      return all;
    });
    this.split.byField.set(field, texts);
    return texts;
  }

  private numberOfKey(key: string): number {
    const { ks, docs } = this.part.tools;
    const buf = bytesOfText(key);
    const doc = this.part.find({ hash: ks.hasher.hash(buf, 0, key.length), buf, start: 0, end: key.length });
    return doc === 0 ? -1 : docs.numberOf(doc);
  }

  private listed(all: readonly number[]): Matcher {
    const numbers = new Set(all);
    return {
      size: numbers.size,
      collect(from, to, out) {
        for (const number of numbers) if (number >= from && number < to) out.push(number);
      },
      test: (doc) => numbers.has(this.part.tools.docs.numberOf(doc)),
    };
  }

  /**
   * Returns a matcher for documents that contain any of these terms. Handles that are 0 (not in the dictionary) are
   * ignored.
   */
  private ofTerms(found: readonly Handle[], counts: Counts): TermMatcher {
    const { docs, dictionary } = this.part.tools;
    const terms = new Set(found);
    terms.delete(0);
    const list = [...terms];
    const matcher = this.byTerms((term) => terms.has(term), counts);
    const hasOne = (doc: Handle): boolean => {
      const end = docs.termsEnd(doc);
      for (const term of list)
        for (let at = docs.seekTerm(doc, term); at < end && docs.word(doc, at) === term; at++)
          if (counts(term, docs.fieldAt(doc, at))) return true;
      return false;
    };
    const weigh = (doc: Handle): number => {
      const end = docs.termsEnd(doc);
      let sum = 0;
      for (const term of list)
        for (let at = docs.seekTerm(doc, term); at < end && docs.word(doc, at) === term; at++)
          sum += this.weighed(doc, at, counts);
      return sum;
    };
    return {
      size: list.reduce<number>((sum, term) => sum + dictionary.documentsOf(term), 0),
      collect(from, to, out) {
        for (const term of list) dictionary.postings.collect(dictionary.postingsOf(term), from, to, out);
      },
      test: list.length <= FEW_TERMS ? hasOne : matcher.test,
      frequency: list.length <= FEW_TERMS ? weigh : matcher.frequency,
    };
  }

  /**
   * Returns the frequency of the term at word index `at` times its field's weight, or 0 if `counts` rejects the
   * occurrence.
   */
  private weighed(doc: Handle, at: number, counts: Counts): number {
    const { docs } = this.part.tools;
    const field = docs.fieldAt(doc, at);
    return counts(docs.word(doc, at) as Handle, field)
      ? docs.countAt(doc, at) * this.part.index.fields[field].weight
      : 0;
  }

  /** Charges the budget for a loop over `items` terms or numbers of a document. */
  private spendOn(doc: Handle, items: number, workPerItem: number): void {
    const { arena, docs } = this.part.tools;
    if (items > MANY_ITEMS) this.budget.allowFor(docs.keyOf(doc).hash, arena.blockBytes(doc));
    this.budget.spend(items * workPerItem);
  }

  /** Returns a matcher that scans all terms of each document and supplies no candidates. */
  private byTerms(isWanted: (term: Handle) => boolean, counts: Counts): TermMatcher {
    const { docs } = this.part.tools;
    const test = (doc: Handle): boolean => {
      this.spendOn(doc, docs.termCount(doc), WORK.term);
      for (let at = docs.termsAt(doc), end = docs.termsEnd(doc); at < end; at++)
        if (isWanted(docs.word(doc, at) as Handle) && counts(docs.word(doc, at) as Handle, docs.fieldAt(doc, at)))
          return true;
      return false;
    };
    const frequency = (doc: Handle): number => {
      this.spendOn(doc, docs.termCount(doc), WORK.term);
      let sum = 0;
      for (let at = docs.termsAt(doc), end = docs.termsEnd(doc); at < end; at++)
        if (isWanted(docs.word(doc, at) as Handle)) sum += this.weighed(doc, at, counts);
      return sum;
    };
    return { ...testing(test), frequency };
  }

  private pattern({ space, scope, prefix, fits, passes = 0 }: PatternNode): TermMatcher {
    const { dictionary } = this.part.tools;
    const terms = dictionary.withPrefix(this.part.get(PART.dictionary), space, prefix, MAX_EXPANSIONS);
    const counts: Counts = (_term, field) => isIn(scope, field);
    const isFitting = (term: Handle): boolean => {
      const text = dictionary.textOf(term);
      if (text.length > MANY_ITEMS) this.budget.allowFor(2 ** 32 + (term >>> 0), text.length);
      this.budget.spend(WORK.patternTest + text.length * (WORK.patternByte + passes));
      return fits(text);
    };
    if (terms.length < MAX_EXPANSIONS) {
      const fitting = terms.filter(isFitting);
      return this.ofTerms(fitting, counts);
    }
    const known = new Map<Handle, boolean>();
    return this.byTerms((term) => {
      let isMatch = known.get(term);
      if (isMatch === undefined) {
        if (known.size * this.bound.size >= MAX_REMEMBERED_TERMS) known.clear();
        isMatch = dictionary.spaceOf(term) === space && isFitting(term);
        known.set(term, isMatch);
      }
      return isMatch;
    }, counts);
  }

  private range({ field, min, max, excludesMin, excludesMax }: RangeNode): Matcher {
    const fits = (value: number): boolean =>
      (excludesMin ? value > min : value >= min) && (excludesMax ? value < max : value <= max);
    return this.ofNumbers(field.number, min, max, fits);
  }

  private circle({ field, longitude, latitude, meters }: CircleNode): Matcher {
    const degrees = degreesOf(meters) * 1.001 + 1e-9;
    const fits = (value: number, next: number): boolean => distanceMeters(longitude, latitude, next, value) <= meters;
    return this.ofNumbers(field.number, latitude - degrees, latitude + degrees, fits);
  }

  /**
   * Returns a matcher for a numeric or GEO field. `fits` receives each value and the next stored value (the longitude,
   * for GEO), and must reject values outside [min, max].
   */
  private ofNumbers(field: number, min: number, max: number, fits: (value: number, next: number) => boolean): Matcher {
    const { tools } = this.part;
    const { docs, tree } = tools;
    const root = this.part.treeOf(field);
    if (root === 0) return this.listed([]);
    const rank = (key: number, probe: number): number => {
      tools.probe = probe;
      return tree.seek(root, key, false) ? tree.rank(root) : tree.count(root);
    };
    const size = Math.max(rank(max, 2 ** 31 - 1) - rank(min, 0), 0);
    return {
      size: size > MAX_RANGE_SIZE ? UNKNOWN : size,
      collect(from, to, out) {
        tools.probe = 0;
        for (let has = tree.seek(root, min, false); has && tree.key() <= max; has = tree.next())
          if (tree.entry() > from && tree.entry() <= to) out.push(tree.entry() - 1);
      },
      test: (doc) => {
        this.spendOn(doc, docs.numberCount(doc), WORK.number);
        for (let at = docs.numbersAt(doc), end = docs.numbersEnd(doc); at < end; at += 2)
          if (
            docs.double(doc, at) === field &&
            fits(docs.double(doc, at + 1), at + 2 < end ? docs.double(doc, at + 3) : 0)
          )
            return true;
        return false;
      },
    };
  }
}

let scratch = new Float64Array(0);
afterEachServer(() => (scratch = new Float64Array(0)));

function isIn(scope: Scope, field: number): boolean {
  return scope === null || scope.has(field);
}

function intersection(children: readonly Matcher[]): Matcher {
  // Test the most selective child first. The sort is stable, so a phrase test, which rereads the key, stays after the
  // others.
  const sorted = children.toSorted((a, b) => (a.size === b.size ? 0 : a.size - b.size));
  return { size: sorted[0].size, collect: sorted[0].collect, test: (doc) => sorted.every((child) => child.test(doc)) };
}

function union(children: readonly Matcher[]): Matcher {
  return {
    size: children.reduce((sum, { size }) => sum + size, 0),
    collect(from, to, out) {
      for (const child of children) child.collect(from, to, out);
    },
    test: (doc) => children.some((child) => child.test(doc)),
  };
}
