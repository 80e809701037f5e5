/**
 * The forward index: one block per indexed document, with the document's terms and numeric values. A query tests
 * documents against this block, so postings only need to supply candidates.
 *
 *   | hash of the key | key bytes | doc id | length in words | Float64: next expiry | terms | numbers | key, padded to 8 bytes |
 *   | for each number, two Float64: field, value | for each (term, field), ascending: the term | for each of these, 16 bits: frequency and field |
 *   | JSON only, for each field with vectors: field, handle of the block with the vectors, vector count; then -1 |
 *
 * The `terms` word also stores how many of the 16 bits encode the field. The term frequency saturates at what the
 * remaining bits can hold: 4,095 with 16 fields, 63 with 1,024. A key that cannot be indexed gets a block with length
 * FAILED and no terms or numbers.
 */
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { QueuedKey } from '../../../storage/keyspace/key-index.ts';
import { Blocks } from './blocks.ts';
import { textOfBytes } from './key-reader.ts';
import type { TermCounts } from './term-counts.ts';

const DOC = { hash: 0, keyBytes: 1, number: 2, length: 3, terms: 6, numbers: 7 } as const;
const EXPIRY = 2;
export const KEY_AT = 32;
export const FAILED = -1;
const FIELD_BITS_AT = 24;
const VECTOR_WORDS = 3;

export type Key = QueuedKey;

/** The contents of a new document block. `number` is the doc id. */
export interface DocumentParts {
  readonly number: number;
  readonly length: number;
  readonly expiry: number;
  readonly numbers: readonly number[];
  /** The sorted term frequencies, or the handle of a document block in the same partition whose terms are copied. */
  readonly terms: TermCounts | Handle;
  /** The number of fields in the schema. */
  readonly fields: number;
  /** Three words for each field with vectors: the field number, the block with the vectors, and the vector count. */
  readonly vectors: readonly number[];
}

/** Returns the size of a document's block. `terms` counts pairs of a term and a field. */
export function documentBytes(key: Key, numberPairs: number, terms: number, vectors: number): number {
  const vectorsBytes = 4 * (vectors * VECTOR_WORDS + 1);
  return KEY_AT + ((key.end - key.start + 7) & ~7) + numberPairs * 16 + ((terms * 6 + 3) & ~3) + vectorsBytes;
}

/**
 * Creates and reads document blocks in one arena. The caller must hold the shard's latch. `doc` is always a block
 * handle, not a doc id.
 */
export class Documents extends Blocks {
  create(key: Key, { number, length, expiry, numbers, terms, fields, vectors }: DocumentParts): Handle {
    const fieldBits = 32 - Math.clz32(fields - 1);
    const termCount = typeof terms === 'number' ? this.termCount(terms) : terms.size;
    const doc = this.arena.allocate(documentBytes(key, numbers.length / 2, termCount, vectors.length / VECTOR_WORDS));
    this.setWord(doc, DOC.hash, key.hash);
    this.setWord(doc, DOC.keyBytes, key.end - key.start);
    this.setWord(doc, DOC.number, number);
    this.setWord(doc, DOC.length, length);
    this.setDouble(doc, EXPIRY, expiry);
    this.setWord(doc, DOC.terms, termCount | (fieldBits << FIELD_BITS_AT));
    this.setWord(doc, DOC.numbers, numbers.length / 2);
    copyInto(this.bufferOf(doc), this.startOf(doc) + KEY_AT, key.buf, key.start, key.end - key.start);
    const numbersAt = this.numbersAt(doc);
    for (let i = 0; i < numbers.length; i++) this.setDouble(doc, numbersAt + i, numbers[i]);
    const first = this.startOf(doc) + 4 * this.termsAt(doc);
    if (typeof terms !== 'number') writeTerms(this.viewOf(doc), first, terms, fieldBits);
    else
      copyInto(
        this.bufferOf(doc),
        first,
        this.bufferOf(terms),
        this.startOf(terms) + 4 * this.termsAt(terms),
        6 * termCount,
      );
    let at = this.vectorsAt(doc);
    for (const word of vectors) this.setWord(doc, at++, word);
    this.setWord(doc, at, -1);
    return doc;
  }

  numberCount(doc: Handle): number {
    return this.word(doc, DOC.numbers);
  }

  numberOf(doc: Handle): number {
    return this.word(doc, DOC.number);
  }

  lengthOf(doc: Handle): number {
    return this.word(doc, DOC.length);
  }

  expiryOf(doc: Handle): number {
    return this.double(doc, EXPIRY);
  }

  /** Returns a view of the document's key, which is valid until the document changes. */
  keyOf(doc: Handle): Key {
    const start = this.startOf(doc) + KEY_AT;
    return {
      hash: this.word(doc, DOC.hash),
      buf: this.bufferOf(doc),
      start,
      end: start + this.word(doc, DOC.keyBytes),
    };
  }

  keyText(doc: Handle): string {
    const start = this.startOf(doc) + KEY_AT;
    return textOfBytes(this.bufferOf(doc), start, start + this.word(doc, DOC.keyBytes));
  }

  /** Returns the index, in doubles, of the first (field, value) pair. */
  numbersAt(doc: Handle): number {
    return (KEY_AT + this.word(doc, DOC.keyBytes) + 7) >> 3;
  }

  numbersEnd(doc: Handle): number {
    return this.numbersAt(doc) + 2 * this.word(doc, DOC.numbers);
  }

  /** Returns the first numeric value of a field, or NaN if it has none. */
  firstNumber(doc: Handle, field: number): number {
    const end = this.numbersEnd(doc);
    for (let at = this.numbersAt(doc); at < end; at += 2)
      if (this.double(doc, at) === field) return this.double(doc, at + 1);
    return Number.NaN;
  }

  /** Returns the word index of the first term. */
  termsAt(doc: Handle): number {
    return 2 * this.numbersEnd(doc);
  }

  termCount(doc: Handle): number {
    return this.word(doc, DOC.terms) & ((1 << FIELD_BITS_AT) - 1);
  }

  termsEnd(doc: Handle): number {
    return this.termsAt(doc) + this.termCount(doc);
  }

  /** Returns the field number of the term at word index `at`. */
  fieldAt(doc: Handle, at: number): number {
    return this.detailsAt(doc, at) & ((1 << (this.word(doc, DOC.terms) >> FIELD_BITS_AT)) - 1);
  }

  /** Returns the frequency, within its field, of the term at word index `at`. */
  countAt(doc: Handle, at: number): number {
    return this.detailsAt(doc, at) >> (this.word(doc, DOC.terms) >> FIELD_BITS_AT);
  }

  private detailsAt(doc: Handle, at: number): number {
    const first = this.termsAt(doc);
    return this.viewOf(doc).getUint16(this.startOf(doc) + 4 * (first + this.termCount(doc)) + 2 * (at - first), true);
  }

  private vectorsAt(doc: Handle): number {
    return this.termsEnd(doc) + ((this.termCount(doc) + 1) >> 1);
  }

  /** Returns the word index of the first term whose handle is at least `term`, found by binary search. */
  seekTerm(doc: Handle, term: Handle): number {
    const first = this.termsAt(doc);
    let low = 0;
    for (let high = this.termCount(doc); low < high;) {
      const middle = (low + high) >> 1;
      if (this.word(doc, first + middle) < term) low = middle + 1;
      else high = middle;
    }
    return first + low;
  }

  hasTerm(doc: Handle, term: Handle): boolean {
    const at = this.seekTerm(doc, term);
    return at < this.termsEnd(doc) && this.word(doc, at) === term;
  }

  /** Visits each distinct term that is in `doc` but not in `other`. Either block may be 0, meaning no terms. */
  eachTermNotIn(doc: Handle, other: Handle, visit: (term: Handle) => void): void {
    if (doc === 0) return;
    const otherEnd = other && this.termsEnd(other);
    let otherAt = other && this.termsAt(other);
    for (let at = this.termsAt(doc), end = this.termsEnd(doc), last: Handle = 0; at < end; at++) {
      const term = this.word(doc, at) as Handle;
      while (otherAt < otherEnd && this.word(other, otherAt) < term) otherAt++;
      if (term !== last && (otherAt === otherEnd || this.word(other, otherAt) !== term)) visit(term);
      last = term;
    }
  }

  /** Returns the block that stores a JSON document's vectors for `field`, or 0. */
  vectorOf(doc: Handle, field: number): Handle {
    return this.vectorWord(doc, field, 1) as Handle;
  }

  /** Returns the number of vectors that a JSON document has in `field`. */
  vectorCount(doc: Handle, field: number): number {
    return this.vectorWord(doc, field, 2);
  }

  private vectorWord(doc: Handle, field: number, offset: number): number {
    for (let at = this.vectorsAt(doc); this.word(doc, at) >= 0; at += VECTOR_WORDS)
      if (this.word(doc, at) === field) return this.word(doc, at + offset);
    return 0;
  }

  release(doc: Handle): void {
    for (let at = this.vectorsAt(doc); this.word(doc, at) >= 0; at += VECTOR_WORDS)
      this.arena.release(this.word(doc, at + 1) as Handle);
    this.arena.release(doc);
  }
}

function writeTerms(view: DataView, first: number, terms: TermCounts, fieldBits: number): void {
  for (let rank = 0; rank < terms.size; rank++) {
    const position = terms.positionAt(rank);
    const count = Math.min(terms.counts[position], 0xffff >> fieldBits);
    view.setInt32(first + 4 * rank, terms.terms[position], true);
    view.setUint16(first + 4 * terms.size + 2 * rank, (count << fieldBits) | terms.fields[position], true);
  }
}
