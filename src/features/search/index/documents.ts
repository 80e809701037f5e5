/**
 * The block of an indexed document. It has all that a query asks about it, so postings only have to say where to look.
 *
 *   | hash of the key | key bytes | number | words of its text | Float64: next expiry | terms | numbers | key, padded to 8 bytes |
 *   | for each number, two Float64: field, value |  for each term and field, ascending by handle: term, then field and count in 16 bits each |
 *   | only for JSON, for each vector: field, and the handle of a block with its numbers; then -1 |
 *
 * A key that cannot be indexed has a block with the length FAILED, and no terms or numbers.
 */
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import { Blocks } from './blocks.ts';

const DOC = { hash: 0, keyBytes: 1, number: 2, length: 3, terms: 6, numbers: 7 } as const;
const EXPIRY = 2;
export const KEY_AT = 32;
export const FAILED = -1;
const MAX_COUNT = 0xffff;

/** A key, as a range of bytes, with its hash. */
export interface Key {
  readonly hash: number;
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

/** What is written into a block. */
export interface DocumentParts {
  readonly number: number;
  readonly length: number;
  readonly expiry: number;
  readonly numbers: readonly number[];
  /** Triples of term, field and count, in any order. */
  readonly terms: readonly number[];
  /** Pairs of field and block. */
  readonly vectors: readonly number[];
}

export function documentBytes(key: Key, numberPairs: number, terms: number, vectors: number): number {
  return KEY_AT + ((key.end - key.start + 7) & ~7) + numberPairs * 16 + terms * 8 + vectors * 8 + 4;
}

export class Documents extends Blocks {
  create(key: Key, { number, length, expiry, numbers, terms, vectors }: DocumentParts): number {
    const termCount = terms.length / 3;
    const doc = this.arena.allocate(documentBytes(key, numbers.length / 2, termCount, vectors.length / 2));
    this.setWord(doc, DOC.hash, key.hash);
    this.setWord(doc, DOC.keyBytes, key.end - key.start);
    this.setWord(doc, DOC.number, number);
    this.setWord(doc, DOC.length, length);
    this.setDouble(doc, EXPIRY, expiry);
    this.setWord(doc, DOC.terms, termCount);
    this.setWord(doc, DOC.numbers, numbers.length / 2);
    copyInto(this.bufferOf(doc), this.startOf(doc) + KEY_AT, key.buf, key.start, key.end - key.start);
    const numbersAt = this.numbersAt(doc);
    for (let i = 0; i < numbers.length; i++) this.setDouble(doc, numbersAt + i, numbers[i]);
    let at = this.termsAt(doc);
    for (const i of byHandle(terms)) {
      const first = (i % 2 ** 21) * 3;
      this.setWord(doc, at++, terms[first]);
      this.setWord(doc, at++, (terms[first + 1] << 16) | Math.min(terms[first + 2], MAX_COUNT));
    }
    for (const word of vectors) this.setWord(doc, at++, word);
    this.setWord(doc, at, -1);
    return doc;
  }

  numberOf(doc: number): number {
    return this.word(doc, DOC.number);
  }

  lengthOf(doc: number): number {
    return this.word(doc, DOC.length);
  }

  expiryOf(doc: number): number {
    return this.double(doc, EXPIRY);
  }

  /** The bytes are valid until the document changes. */
  keyOf(doc: number): Key {
    const start = this.startOf(doc) + KEY_AT;
    return {
      hash: this.word(doc, DOC.hash),
      buf: this.bufferOf(doc),
      start,
      end: start + this.word(doc, DOC.keyBytes),
    };
  }

  keyText(doc: number): string {
    const start = this.startOf(doc) + KEY_AT;
    return this.bufferOf(doc).toString('latin1', start, start + this.word(doc, DOC.keyBytes));
  }

  /** Compares the key with a text, as `sort` expects it. */
  compareKey(doc: number, text: string): number {
    const buf = this.bufferOf(doc);
    const start = this.startOf(doc) + KEY_AT;
    const bytes = this.word(doc, DOC.keyBytes);
    for (let i = 0; i < bytes && i < text.length; i++)
      if (buf[start + i] !== text.charCodeAt(i)) return buf[start + i] - text.charCodeAt(i);
    return bytes - text.length;
  }

  /** Returns the index of the double with the first number's field. */
  numbersAt(doc: number): number {
    return (KEY_AT + this.word(doc, DOC.keyBytes) + 7) >> 3;
  }

  numbersEnd(doc: number): number {
    return this.numbersAt(doc) + 2 * this.word(doc, DOC.numbers);
  }

  /** Returns the first value of a field, or NaN. */
  firstNumber(doc: number, field: number): number {
    const end = this.numbersEnd(doc);
    for (let at = this.numbersAt(doc); at < end; at += 2)
      if (this.double(doc, at) === field) return this.double(doc, at + 1);
    return Number.NaN;
  }

  /** Returns the index of the word with the first term. */
  termsAt(doc: number): number {
    return 2 * this.numbersEnd(doc);
  }

  termsEnd(doc: number): number {
    return this.termsAt(doc) + 2 * this.word(doc, DOC.terms);
  }

  /** Returns the index of the first word with this term or a later one. */
  seekTerm(doc: number, term: number): number {
    const first = this.termsAt(doc);
    let low = 0;
    for (let high = this.word(doc, DOC.terms); low < high; ) {
      const middle = (low + high) >> 1;
      if (this.word(doc, first + 2 * middle) < term) low = middle + 1;
      else high = middle;
    }
    return first + 2 * low;
  }

  /** Visits each term once, also if several fields have it. */
  eachTerm(doc: number, visit: (term: number) => void): void {
    const end = this.termsEnd(doc);
    for (let at = this.termsAt(doc), last = 0; at < end; last = this.word(doc, at), at += 2)
      if (this.word(doc, at) !== last) visit(this.word(doc, at));
  }

  hasTerm(doc: number, term: number): boolean {
    const at = this.seekTerm(doc, term);
    return at < this.termsEnd(doc) && this.word(doc, at) === term;
  }

  /** Returns the block with the numbers of a JSON document's vector, or 0. */
  vectorOf(doc: number, field: number): number {
    for (let at = this.termsEnd(doc); this.word(doc, at) >= 0; at += 2)
      if (this.word(doc, at) === field) return this.word(doc, at + 1);
    return 0;
  }

  release(doc: number): void {
    for (let at = this.termsEnd(doc); this.word(doc, at) >= 0; at += 2) this.arena.release(this.word(doc, at + 1));
    this.arena.release(doc);
  }
}

/** Returns a number for each triple, in the order of the terms. Its low 21 bits are the position of the triple, which MAX_INDEXED_BYTES keeps below that. */
function byHandle(terms: readonly number[]): Float64Array {
  const order = new Float64Array(terms.length / 3);
  for (let i = 0; i < order.length; i++) order[i] = (terms[3 * i] + 2 ** 31) * 2 ** 21 + i;
  return order.sort();
}
