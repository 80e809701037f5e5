/**
 * The term dictionary of one partition. Its terms are words, tags, and markers for missing fields. A term is identified
 * by its block handle, which is stable as long as any document contains the term.
 *
 *   root   | hash table | tree of all terms in byte order | tree of the words by the hash of their stem |
 *   term   | hash | key bytes | postings | hash of the stem, with the memory rule plus 1 in the low bits | key: 2-byte space, then the text |
 */

import { newBuffer, tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField } from '../../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import type { Language } from '../languages/languages.ts';
import { Blocks } from './blocks.ts';
import { TEXT_SPACE } from './contents.ts';
import { bytesOfText } from './key-reader.ts';
import { Postings } from './postings.ts';

const ROOT = { table: 0 as HandleField, ordered: 1 as HandleField, stems: 2 as HandleField } as const;
const TERM = { hash: 0, keyBytes: 1, postings: 2 as HandleField, stemHash: 3 } as const;
const KEY_AT = 16;
const SPACE_BYTES = 2;
const RULE_MASK = 31;
/** The number of leading key bytes that form the numeric sort key in the ordered tree. */
const ORDER_BYTES = 6;

/** A scratch buffer for lookup keys, shared by all dictionaries of a thread. Longer keys get their own buffer. */
const SHORT_KEY = Buffer.allocUnsafeSlow(4096);

/**
 * Operations on the term dictionaries in one arena, each identified by its root block. The caller must hold the shard's
 * latch. Strings are latin1.
 */
export class Dictionary extends Blocks {
  readonly postings: Postings;
  private readonly hasher: HalfSipHash;
  private readonly table: HashTable;
  private readonly ordered: OrderedTree;
  private readonly stems: OrderedTree;
  /** The current lookup key is key[0, keyBytes). */
  private key: Buffer = SHORT_KEY;
  private keyBytes = 0;
  /** The buffer for lookup keys: SHORT_KEY, or a larger one until the next short key. */
  private keyBuffer: Buffer = SHORT_KEY;
  private probedTerm: Handle = 0;

  constructor(arena: Arena, hasher: HalfSipHash) {
    super(arena);
    this.hasher = hasher;
    this.postings = new Postings(arena);
    this.table = new HashTable(arena, KEY_AT, KEY_AT);
    this.ordered = new OrderedTree(arena, {
      compare: (term) => this.compareWithKey(term, this.word(term, TERM.keyBytes)),
    });
    this.stems = new OrderedTree(arena, { compare: (term) => (term >>> 0) - (this.probedTerm >>> 0) });
  }

  create(): Handle {
    const root = this.arena.allocate(12);
    this.setWord(root, ROOT.table, this.table.create());
    this.setWord(root, ROOT.ordered, this.ordered.create());
    this.setWord(root, ROOT.stems, this.stems.create());
    return root;
  }

  count(root: Handle): number {
    return this.table.count(this.word(root, ROOT.table));
  }

  /**
   * Allocates the lookup key for a text of `length` bytes, so that the next `find` and `add` of that text cannot throw.
   * Returns false if memory is exhausted.
   */
  reserveKey(length: number): boolean {
    const bytes = SPACE_BYTES + length;
    return bytes <= SHORT_KEY.length || tryAllocate(() => this.bufferFor(bytes));
  }

  /** Returns the term for text[start, end), or 0. */
  find(root: Handle, space: number, text: string, start = 0, end = text.length): Handle {
    this.setKey(space, text, start, end);
    const { key, keyBytes } = this;
    return this.table.find(this.word(root, ROOT.table), this.hasher.hash(key, 0, keyBytes), key, 0, keyBytes);
  }

  /**
   * Inserts a term that is not yet in the dictionary, tagged with a memory rule (-1 for none). Returns its handle, or 0
   * if memory is exhausted. The caller must then add a posting to the term or `drop` it.
   */
  add(root: Handle, space: number, text: string, rule: number, language: Language): Handle {
    const { arena, ordered, stems, table } = this;
    const tableRoot = this.word(root, ROOT.table);
    const orderedRoot = this.word(root, ROOT.ordered);
    const stemsRoot = this.word(root, ROOT.stems);
    const bytes = KEY_AT + SPACE_BYTES + text.length;
    const growth =
      table.growthBytes(tableRoot, 1) + ordered.growthBytes(1, orderedRoot) + stems.growthBytes(1, stemsRoot);
    if (!arena.reserve(bytes + growth)) return 0;
    this.setKey(space, text);
    const term = arena.allocate(bytes);
    const hash = this.hasher.hash(this.key, 0, this.keyBytes);
    this.setWord(term, TERM.hash, hash);
    this.setWord(term, TERM.keyBytes, this.keyBytes);
    this.setWord(term, TERM.postings, 0);
    copyInto(this.bufferOf(term), this.startOf(term) + KEY_AT, this.key, 0, this.keyBytes);
    table.insert(tableRoot, hash, term);
    ordered.insert(orderedRoot, this.orderOfKey(), term);
    const stemHash = space === TEXT_SPACE ? this.hashOfText(language.documentStem(text)) : 0;
    this.setWord(term, TERM.stemHash, stemHash | (rule + 1));
    if (space !== TEXT_SPACE) return term;
    this.probedTerm = term;
    stems.insert(stemsRoot, this.word(term, TERM.stemHash) & ~RULE_MASK, term);
    return term;
  }

  ruleOf(term: Handle): number {
    return (this.word(term, TERM.stemHash) & RULE_MASK) - 1;
  }

  clearRule(term: Handle): void {
    this.setWord(term, TERM.stemHash, this.word(term, TERM.stemHash) & ~RULE_MASK);
  }

  /** Removes a term from the dictionary and frees it. Its posting list must be empty. */
  drop(root: Handle, term: Handle): void {
    // The key is a view of the term, because a removal cannot report that a copy of a long term was refused.
    const start = this.startOf(term) + KEY_AT;
    this.keyBytes = this.word(term, TERM.keyBytes);
    this.key = this.bufferOf(term).subarray(start, start + this.keyBytes);
    this.table.remove(this.word(root, ROOT.table), this.word(term, TERM.hash), term);
    this.ordered.remove(this.word(root, ROOT.ordered), this.orderOfKey());
    this.probedTerm = term;
    if (this.spaceOf(term) === TEXT_SPACE)
      this.stems.remove(this.word(root, ROOT.stems), this.word(term, TERM.stemHash) & ~RULE_MASK);
    this.arena.release(term);
  }

  postingsOf(term: Handle): Handle {
    return this.word(term, TERM.postings);
  }

  setPostings(term: Handle, set: Handle): void {
    this.setWord(term, TERM.postings, set);
  }

  /** Returns the document frequency: the number of documents that contain the term. */
  documentsOf(term: Handle): number {
    return this.postings.count(this.postingsOf(term));
  }

  spaceOf(term: Handle): number {
    return this.bufferOf(term).readUInt16BE(this.startOf(term) + KEY_AT);
  }

  textOf(term: Handle): string {
    const start = this.startOf(term) + KEY_AT;
    return this.bufferOf(term).toString('latin1', start + SPACE_BYTES, start + this.word(term, TERM.keyBytes));
  }

  /** Returns the terms whose stem is `stem`. `language` must be the one with which the terms were added. */
  withStem(root: Handle, stem: string, language: Language): Handle[] {
    const { stems } = this;
    const hash = this.hashOfText(stem);
    const terms: Handle[] = [];
    this.probedTerm = 0;
    for (
      let has = stems.seek(this.word(root, ROOT.stems), hash, false);
      has && stems.key() === hash;
      has = stems.next()
    )
      if (language.documentStem(this.textOf(stems.entry())) === stem) terms.push(stems.entry());
    return terms;
  }

  /** Returns up to `max` terms of a space that start with `prefix`, in byte order, beginning at `first` (inclusive). */
  withPrefix(root: Handle, space: number, prefix: string, max: number, first = prefix): Handle[] {
    const { ordered } = this;
    const terms: Handle[] = [];
    this.setKey(space, first);
    let has = ordered.seek(this.word(root, ROOT.ordered), this.orderOfKey(), false);
    this.setKey(space, prefix);
    for (; has && terms.length < max; has = ordered.next()) {
      const term = ordered.entry();
      if (this.compareWithKey(term, Math.min(this.keyBytes, this.word(term, TERM.keyBytes))) !== 0) break;
      terms.push(term);
    }
    return terms;
  }

  /**
   * Incrementally frees an unused dictionary, about `budget` buckets or leaves per call. Returns false once everything,
   * including the root, is freed.
   */
  releaseStep(root: Handle, budget: number): boolean {
    const releaseTerm = (term: Handle): void => {
      this.postings.release(this.postingsOf(term));
      this.arena.release(term);
    };
    for (const at of [ROOT.table, ROOT.ordered, ROOT.stems]) {
      const part = this.word(root, at) as Handle;
      if (part === 0) continue;
      if (at === ROOT.table ? this.table.releaseStep(part, budget, releaseTerm) : this.stems.releaseStep(part, budget))
        return true;
      this.setWord(root, at, 0);
    }
    this.arena.release(root);
    return false;
  }

  private hashOfText(text: string): number {
    return this.hasher.hash(bytesOfText(text), 0, text.length) & ~RULE_MASK;
  }

  private setKey(space: number, text: string, start = 0, end = text.length): void {
    this.keyBytes = SPACE_BYTES + end - start;
    const key = this.bufferFor(this.keyBytes);
    this.key = key;
    key[0] = space >> 8;
    key[1] = space;
    for (let i = start; i < end; i++) key[SPACE_BYTES + i - start] = text.charCodeAt(i);
  }

  private bufferFor(bytes: number): Buffer {
    if (bytes <= SHORT_KEY.length) this.keyBuffer = SHORT_KEY;
    else if (bytes > this.keyBuffer.length) this.keyBuffer = newBuffer(bytes);
    return this.keyBuffer;
  }

  private orderOfKey(): number {
    let order = 0;
    for (let i = 0; i < ORDER_BYTES; i++) order = order * 256 + (i < this.keyBytes ? this.key[i] : 0);
    return order;
  }

  /** Compares the first `bytes` bytes of a term's key with the current lookup key. */
  private compareWithKey(term: Handle, bytes: number): number {
    const buf = this.bufferOf(term);
    const start = this.startOf(term) + KEY_AT;
    const common = Math.min(bytes, this.keyBytes);
    for (let i = 0; i < common; i++) if (buf[start + i] !== this.key[i]) return buf[start + i] - this.key[i];
    return bytes - this.keyBytes;
  }
}
