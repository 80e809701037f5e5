/**
 * A partition: the portion of one index that covers the keys of one shard. Its state is a block (PART, PART_F64) in the
 * shard's index arena, and each thread has its own view object for that block. A key keeps its doc id (`number`) as
 * long as it exists; freed ids are reused. All methods require the shard's latch.
 *
 * Invariant 1: the postings of a term contain exactly the ids of the documents whose blocks contain the term. The same
 *              holds for the numeric trees and the expiry tree. Only the document of the open draft (draft.ts) can be
 *              in additional postings.
 * Invariant 2: `reindex`, together with any draft that it opens, makes the partition reflect the key's current value,
 *              and is idempotent. If memory is exhausted, it removes the document and marks the partition as
 *              incomplete.
 */

import type { Handle, HandleField, WordIn } from '../../../../native-free-shm/memory/handle.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import { type Budget, BudgetError } from '../../../engine/api/budget.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { MAX_RULES } from '../../../storage/keyspace/key-accounts.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { NUMBER_BYTES, writeVector } from '../../vectors/distances.ts';
import { MAX_M } from '../../vectors/graph-layout.ts';
import { VectorRows } from '../../vectors/vector-rows.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { Blocks } from './blocks.ts';
import { Contents, DIGEST, LONGITUDE } from './contents.ts';
import { Dictionary } from './dictionary.ts';
import { DocumentTerms } from './document-terms.ts';
import { type DocumentParts, Documents, documentBytes, FAILED, KEY_AT, type Key } from './documents.ts';
import { Draft, PHASE } from './draft.ts';
import { isBadValue, KeyReader, typeOfKeys } from './key-reader.ts';
import { PART, PART_F64, PART_STATE } from './part-layout.ts';
import { TermCounts } from './term-counts.ts';

/** The document table (`slots`) is a single block, which limits a partition to 8 million documents. */
const MAX_SLOT_WORDS = 2 ** 24 - 2 ** 16;
/** The contents of a key that failed to index. It keeps a doc id, as a field's expiry may make it indexable. */
const UNINDEXABLE: Indexed = { texts: [], textBytes: 0, numbers: [], vectors: new Map(), digest: Number.NaN };
/** Empty contents that reserve a draft's doc id before its first version, or after its key is deleted. */
const PLACEHOLDER: Indexed = { ...UNINDEXABLE };
const GONE: Version = { contents: PLACEHOLDER, expiry: Number.POSITIVE_INFINITY };
/**
 * A document is indexed incrementally, as a draft, if its text or the term count of its old version exceeds these
 * limits.
 */
const LONG = { textBytes: 8192, terms: 1024 } as const;
/**
 * The estimated bytes per item in the tables and trees that all documents share. Memory rules are charged these
 * estimates in addition to the blocks of documents and terms.
 */
const SHARED_BYTES = { document: 24, term: 52, posting: 2, number: 18, vector: 40, link: 9 } as const;
const WORK_PER_TEXT_BYTE = 16;
const DRAFT_STEP = { textBytes: 1024, terms: 128 } as const;

type Indexed = Pick<Contents, 'texts' | 'textBytes' | 'numbers' | 'vectors' | 'digest'>;

/** The contents read from a key. `expiry` is the Unix time in ms at which the key or a field next expires. */
interface Version {
  readonly contents: Indexed;
  readonly expiry: number;
}

/** The scratch term frequency table for documents that are indexed in a single step. */
const sharedCounts = new TermCounts();

/** A thread's accessors for the index data structures of one shard, shared by all its partitions. */
export class PartitionTools extends Blocks {
  readonly ks: Keyspace;
  readonly docs: Documents;
  readonly dictionary: Dictionary;
  readonly table: HashTable;
  /**
   * The accessor for the numeric and expiry trees. Their entries are doc ids plus 1; set `probe` to the entry to look
   * up.
   */
  readonly tree: OrderedTree<number>;
  readonly rows: VectorRows;
  probe = 0;
  /** The names of the indexes for which this thread ran out of memory. Background maintenance logs and clears them. */
  readonly stopped = new Set<string>();
  private readonly ctx: CommandContext;
  /** The memory rule of the last key that was admitted only in anticipation of evictions, or null. */
  private crowdedRule: number | null = null;

  constructor(ctx: CommandContext, ks: Keyspace) {
    const { arena } = ks.index!;
    super(arena);
    this.ctx = ctx;
    this.ks = ks;
    this.docs = new Documents(arena);
    this.dictionary = new Dictionary(arena, ks.hasher);
    this.table = new HashTable(arena, KEY_AT, KEY_AT);
    this.tree = new OrderedTree<number>(arena, { compare: (entry) => entry - this.probe });
    this.rows = new VectorRows(arena);
  }

  /** The budget of the query or background step that is currently running. */
  get budget(): Budget {
    return this.ctx.budget;
  }

  /** Counts a document that cannot be indexed, for INFO. */
  countFailure(): void {
    this.ctx.counters[COUNTER.indexingFailures]++;
  }

  /** Returns the memory rule of a key, or -1. */
  ruleOf({ buf, start, end }: Key): number {
    return this.ks.accounts.rules?.ruleOf(0, buf, start, end) ?? -1;
  }

  /**
   * Returns true if the memory limits allow the indexes to grow for a key of this memory rule, possibly after pending
   * evictions.
   */
  canGrow(rule: number): boolean {
    const room = this.budget.roomFor(rule);
    if (room === 'soon') this.crowdedRule = rule;
    return room !== 'none';
  }

  /** Returns true if indexing must pause until keys have been evicted. */
  awaitsEviction(): boolean {
    if (this.crowdedRule !== null && this.budget.roomFor(this.crowdedRule) !== 'soon') this.crowdedRule = null;
    return this.crowdedRule !== null;
  }

  /** Refunds everything that a dropped partition had charged to the memory rules. */
  uncharge(part: Handle): void {
    for (let rule = 0; rule < MAX_RULES; rule++)
      this.ks.index!.charge(rule, -this.double(part, PART_F64.ruleBytes + rule));
  }

  /** Allocates an empty partition and returns its block, or 0 if memory is exhausted. */
  createPart(index: IndexDefinition, id: number, serial: number): Handle {
    const bytes = (PART.fields + 2 * index.fields.length) * 4;
    if (!this.canGrow(-1) || !this.arena.reserve(bytes + 4096)) {
      this.stopped.add(index.name);
      return 0;
    }
    const part = this.arena.allocateZeroed(bytes);
    this.setDouble(part, PART_F64.serial, serial);
    this.setWord(part, PART.keys, this.table.create());
    this.setWord(part, PART.dictionary, this.dictionary.create());
    this.setWord(part, PART.expiries, this.tree.create());
    this.setWord(part, PART.fieldCount, index.fields.length);
    this.setDouble(part, PART_F64.id, id);
    return part;
  }

  /** Incrementally frees a dropped partition. Returns false once it is completely freed. */
  releaseStep(part: Handle, budget: number): boolean {
    const isLeft = (at: number, step: (root: Handle) => boolean): boolean => {
      if (this.word(part, at) !== 0 && step(this.word(part, at) as Handle)) return true;
      this.setWord(part, at, 0);
      return false;
    };
    const treeStep = (root: Handle): boolean => this.tree.releaseStep(root, budget);
    const fieldsEnd = PART.fields + 2 * this.word(part, PART.fieldCount);
    for (let at = PART.fields + 1; at < fieldsEnd; at += 2)
      if (this.word(part, at) !== 0) this.rows.stopLinking(this.word(part, at) as Handle);
    if (isLeft(PART.keys, (root) => this.table.releaseStep(root, budget, (doc) => this.docs.release(doc)))) return true;
    if (isLeft(PART.dictionary, (root) => this.dictionary.releaseStep(root, budget))) return true;
    if (isLeft(PART.expiries, treeStep)) return true;
    for (let at = PART.fields; at < fieldsEnd; at += 2)
      if (isLeft(at, treeStep) || isLeft(at + 1, (root) => this.rows.releaseStep(root, budget))) return true;
    for (const at of [PART.slots, PART.draft])
      if (this.word(part, at) !== 0) this.arena.release(this.word(part, at) as Handle);
    this.arena.release(part);
    return false;
  }
}

/**
 * One thread's view of a partition. It must not be used after the partition is dropped; compare `serial` to detect
 * that.
 */
export class IndexPartition {
  readonly tools: PartitionTools;
  readonly block: Handle;
  readonly serial: number;
  readonly index: IndexDefinition;
  readonly draft = new Draft(this);

  constructor(tools: PartitionTools, block: Handle, index: IndexDefinition) {
    this.tools = tools;
    this.block = block;
    this.serial = tools.double(block, PART_F64.serial);
    this.index = index;
  }

  /** Returns the word at a PART index of the partition's block. */
  get<Field extends number>(word: Field): WordIn<Field> {
    return this.tools.word(this.block, word);
  }

  set(word: number, value: number): void {
    this.tools.setWord(this.block, word, value);
  }

  getDouble(index: number): number {
    return this.tools.double(this.block, index);
  }

  /** The number of keys that cannot be indexed. */
  get failures(): number {
    const { number } = this.draft;
    const placeholders = +(number >= 0 && this.documentAt(number) === 0);
    return this.tools.table.count(this.get(PART.keys)) - this.get(PART.documents) - placeholders;
  }

  /** Returns the key that last failed to index and the reason, or null if it has since been fixed or deleted. */
  lastFailure(nowMs: number): { key: string; error: string } | null {
    const { docs, ks } = this.tools;
    const doc = this.get(PART.lastFailed) && this.slotAt(this.get(PART.lastFailed) - 1);
    const entry = doc !== 0 && docs.lengthOf(doc) === FAILED ? this.entryOf(doc) : 0;
    if (entry === 0 || ks.typeOf(entry) !== typeOfKeys(this.index)) return null;
    const contents = this.tools.budget.runWithOwnBudget(
      (budget) => this.read(new KeyReader(ks, entry, nowMs, budget)) ?? ERR.NO_BUFFER,
    );
    return typeof contents === 'string' ? { key: docs.keyText(doc), error: contents } : null;
  }

  /**
   * Returns the contents of a key, or the reason why it cannot be indexed. Returns null if a buffer allocation fails.
   */
  private read(reader: KeyReader): Contents | string | null {
    try {
      return new Contents(this.index, reader);
    } catch (error) {
      if (isBadValue(error) || error instanceof BudgetError) return error.message;
      if (isAllocationFailure(error)) return null;
      throw error;
    }
  }

  treeOf(field: number): Handle {
    return this.get(PART.fields + 2 * field) as Handle;
  }

  rowsOf(field: number): Handle {
    return this.get(PART.fields + 2 * field + 1) as Handle;
  }

  /** Returns the block of the document with this doc id, or 0 if the id is unused or the key failed to index. */
  documentAt(number: number): Handle {
    const doc = this.slotAt(number);
    return doc === 0 || this.tools.docs.lengthOf(doc) === FAILED ? 0 : doc;
  }

  private slotAt(number: number): Handle {
    return number < this.get(PART.end) ? (this.tools.word(this.get(PART.slots), 2 * number) as Handle) : 0;
  }

  /** Returns the document block of a key, including a FAILED block, or 0 if the key is not in the partition. */
  find({ hash, buf, start, end }: Key): Handle {
    return this.tools.table.find(this.get(PART.keys), hash, buf, start, end);
  }

  /** Returns the keyspace entry of a document's key, or 0 if the key no longer exists. */
  entryOf(doc: Handle): Handle {
    const { hash, buf, start, end } = this.tools.docs.keyOf(doc);
    return this.tools.ks.find(0, hash, buf, start, end);
  }

  /** Returns a document whose key or field has expired at unix time `nowMs`, or 0. */
  firstExpired(nowMs: number): Handle {
    const { tree } = this.tools;
    return tree.first(this.get(PART.expiries)) && tree.key() <= nowMs ? this.slotAt(tree.entry() - 1) : 0;
  }

  /** Reindexes a document from its key in a single step, cancelling any draft of that document. */
  refresh(doc: Handle, nowMs: number): void {
    const key = this.copyOfKey(doc);
    this.cancelDraftOf(doc);
    this.apply(key, this.versionOf(key, nowMs));
  }

  /**
   * Reindexes a key. The key must match the index's prefixes, its bytes must not point into a document block, and no
   * draft may be open. For a long document this only opens a draft; `splitDraft` and `cleanDraft` do the work.
   */
  reindex(key: Key, nowMs: number): void {
    const old = this.find(key);
    const version = this.versionOf(key, nowMs);
    if (version === null || !(this.isLong(old, version.contents) && this.openDraft(key, old))) this.apply(key, version);
  }

  /**
   * Reads and tokenizes the draft's key in steps, then installs its new block. Resume only while holding the latch and
   * while the same draft is still in the `splitting` phase.
   */
  *splitDraft(nowMs: number): Generator<void, void, void> {
    const { draft } = this;
    const { docs } = this.tools;
    const old = this.slotAt(draft.number);
    const key = this.copyOfKey(old);
    const version = this.versionOf(key, nowMs);
    if (version === null) return this.giveUp(key);
    const { contents } = version;
    // Copy the vectors, because their scratch buffer is reused for other documents between steps.
    for (const [field, vector] of contents.vectors) contents.vectors.set(field, vector.slice());
    const terms = new DocumentTerms(this, this.tools.ruleOf(key), new TermCounts());
    const { counts } = terms;
    const steps = terms.tokenize(contents.texts, DRAFT_STEP.textBytes);
    for (let added = 0, isDone = false; !isDone;) {
      yield;
      isDone = steps.next().done === true;
      while (added < counts.size && draft.addTerm(counts.terms[added] as Handle)) added++;
      if (added === counts.size && terms.isComplete) continue;
      terms.dropUnused(added);
      return this.giveUp(key);
    }
    yield;
    counts.sort();
    yield;
    if (!draft.ensureCapacity(docs.termCount(old)) || !this.reserve(key, old, contents, counts.size, 0))
      return this.giveUp(key);
    draft.endSplitting(old, version === GONE ? PHASE.removing : PHASE.cleaning);
    this.install(key, old, version, counts, terms.words);
  }

  /**
   * Runs one cleanup step of a draft whose new block is installed. In the `removing` phase, the last step removes the
   * document.
   */
  cleanDraft(): void {
    const { draft } = this;
    const { number, phase } = draft;
    draft.clean(this.slotAt(number), DRAFT_STEP.terms);
    if (phase === PHASE.removing && draft.phase === PHASE.closed) this.remove(this.slotAt(number));
  }

  private isLong(old: Handle, { textBytes, digest }: Indexed): boolean {
    const { docs } = this.tools;
    if (old === 0) return textBytes > LONG.textBytes;
    return (textBytes > LONG.textBytes || docs.termCount(old) > LONG.terms) && docs.firstNumber(old, DIGEST) !== digest;
  }

  /** Opens a draft, first inserting a placeholder if the key has no block. Returns false if memory is exhausted. */
  private openDraft(key: Key, old: Handle): boolean {
    if (old === 0 && !this.put(key, 0, GONE)) return false;
    return this.draft.open(this.tools.docs.numberOf(this.find(key)));
  }

  /** If the open draft belongs to `doc`, cleans up and closes it immediately. The document's block is unchanged. */
  private cancelDraftOf(doc: Handle): void {
    if (this.draft.number === this.tools.docs.numberOf(doc)) this.draft.clean(doc, Number.POSITIVE_INFINITY);
  }

  /**
   * Copies a document's key to a new buffer. Skips the check for available memory, because the step may already have
   * modified the index, and a failure would then terminate the process.
   */
  private copyOfKey(doc: Handle): Key {
    const { hash, buf, start, end } = this.tools.docs.keyOf(doc);
    return { hash, buf: Buffer.from(buf.subarray(start, end)), start: 0, end: end - start };
  }

  /** Reads a key. Returns GONE if it is missing, expired or of another type, and null if an allocation fails. */
  private versionOf(key: Key, nowMs: number): Version | null {
    const { ks } = this.tools;
    const entry = ks.find(0, key.hash, key.buf, key.start, key.end);
    if (entry === 0 || ks.typeOf(entry) !== typeOfKeys(this.index)) return GONE;
    return this.tools.budget.runWithOwnBudget((budget) => {
      const reader = new KeyReader(ks, entry, nowMs, budget);
      const expiry = reader.nextExpiry();
      if (expiry === 0) return GONE;
      const contents = this.read(reader);
      if (contents === null) return null;
      if (typeof contents === 'string') return { contents: UNINDEXABLE, expiry };
      contents.addDigest(key.hash);
      // Charge the budget in advance for the tokenization that follows. The charge is capped, because a long text is
      // tokenized in its own steps, or at least ends the current step.
      budget.needsPause(Math.min(contents.textBytes, LONG.textBytes) * WORK_PER_TEXT_BYTE);
      return { contents, expiry };
    });
  }

  private apply(key: Key, version: Version | null): void {
    if (version === GONE) this.remove(this.find(key));
    else if (version === null || !this.put(key, this.find(key), version)) this.giveUp(key);
  }

  /** Handles running out of memory for a key: removes its document and marks the partition as incomplete. */
  private giveUp(key: Key): void {
    this.remove(this.find(key));
    this.set(PART.state, PART_STATE.incomplete);
    this.tools.stopped.add(this.index.name);
  }

  /** Removes a document, or does nothing for 0. */
  remove(doc: Handle): void {
    if (doc === 0) return;
    const { tools } = this;
    const { docs, table, rows } = tools;
    const number = docs.numberOf(doc);
    this.cancelDraftOf(doc);
    table.remove(this.get(PART.keys), docs.keyOf(doc).hash, doc);
    this.changePostings(doc, 0);
    this.unlink(doc);
    for (const field of this.index.fields)
      if (this.rowsOf(field.number) !== 0) rows.delete(this.rowsOf(field.number), number);
    tools.setWord(this.get(PART.slots), 2 * number, 0);
    tools.setWord(this.get(PART.slots), 2 * number + 1, this.get(PART.firstFree));
    this.set(PART.firstFree, number + 1);
    docs.release(doc);
  }

  /**
   * Indexes a version of a key in a single step, replacing the block `old` (0 for a new document). Returns false, with
   * no document changed, if memory is exhausted.
   */
  private put(key: Key, old: Handle, version: Version): boolean {
    const { dictionary, docs } = this.tools;
    const { contents } = version;
    if (old !== 0 && docs.firstNumber(old, DIGEST) === contents.digest) {
      if (!this.reserve(key, old, contents, docs.termCount(old), 0)) return false;
      this.install(key, old, version, old, docs.lengthOf(old));
      return true;
    }
    const terms = new DocumentTerms(this, this.tools.ruleOf(key), sharedCounts);
    const { counts } = terms;
    terms.tokenize(contents.texts, Number.POSITIVE_INFINITY).next();
    let postingsBytes = 0;
    for (let i = 0, end = this.get(PART.end) + 1; i < counts.size; i++)
      postingsBytes += dictionary.postings.growthBytes(dictionary.postingsOf(counts.terms[i] as Handle), end);
    if (!terms.isComplete || !this.reserve(key, old, contents, counts.size, postingsBytes)) {
      terms.dropUnused(0);
      return false;
    }
    counts.sort();
    this.install(key, old, version, counts, terms.words);
    return true;
  }

  /**
   * Reserves memory for a key's new block, and returns false on failure. Over a memory limit, it succeeds only for a
   * document that does not grow, as after HDEL or EXPIRE.
   */
  private reserve(key: Key, old: Handle, contents: Indexed, terms: number, postingsBytes: number): boolean {
    const { tools } = this;
    const { docs } = tools;
    const grows = old === 0 || terms > docs.termCount(old) || contents.numbers.length > 2 * docs.numberCount(old);
    if (grows && !tools.canGrow(tools.ruleOf(key))) return false;
    return tools.arena.reserve(...this.growthBytes(key, contents, terms, postingsBytes));
  }

  /**
   * Adds a new term to the dictionary and charges it to a memory rule (-1 for none). Returns 0 if memory is exhausted.
   * The caller must then add a posting to the term or call `dropIfUnused`.
   */
  addTerm(space: number, text: string, rule: number): Handle {
    const { tools } = this;
    if (!tools.canGrow(rule)) return 0;
    const term = tools.dictionary.add(this.get(PART.dictionary), space, text, rule, this.index.language);
    if (term !== 0) this.chargeTerm(term, 1);
    return term;
  }

  dropIfUnused(term: Handle): void {
    const { dictionary } = this.tools;
    if (dictionary.postingsOf(term) !== 0) return;
    this.chargeTerm(term, -1);
    dictionary.drop(this.get(PART.dictionary), term);
  }

  /**
   * Charges (`sign` 1) or refunds (`sign` -1) a term's memory. A term is charged to the memory rule of the first key
   * that contained it, until a key of that rule drops the term.
   */
  private chargeTerm(term: Handle, sign: number): void {
    const { arena, dictionary } = this.tools;
    const rule = dictionary.ruleOf(term);
    if (rule >= 0) this.charge(rule, sign * (arena.blockBytes(term) + SHARED_BYTES.term));
  }

  private chargeDocument(doc: Handle, sign: number): void {
    const { tools, index } = this;
    const { arena, docs } = tools;
    const rule = tools.ks.accounts.rules === null ? -1 : tools.ruleOf(docs.keyOf(doc));
    if (rule < 0) return;
    let bytes = arena.blockBytes(doc) + SHARED_BYTES.document;
    bytes += docs.termCount(doc) * SHARED_BYTES.posting + docs.numberCount(doc) * SHARED_BYTES.number;
    // A vector field has a row for every document, including documents without a vector.
    for (const field of index.fields) {
      if (field.vector === null) continue;
      const copy = docs.vectorOf(doc, field.number);
      bytes += SHARED_BYTES.vector + field.vector.dimensions + (copy && arena.blockBytes(copy));
      bytes += SHARED_BYTES.link * Math.min(field.vector.graph?.m ?? 0, MAX_M);
    }
    this.charge(rule, sign * bytes);
  }

  private charge(rule: number, bytes: number): void {
    const at = PART_F64.ruleBytes + rule;
    this.tools.setDouble(this.block, at, this.getDouble(at) + bytes);
    this.tools.ks.index!.charge(rule, bytes);
  }

  /** Creates a document's block and links it in, replacing `old` unless that is 0. Memory must be reserved. */
  private install(
    key: Key,
    old: Handle,
    { contents, expiry }: Version,
    terms: DocumentParts['terms'],
    words: number,
  ): void {
    const { docs, table } = this.tools;
    const length = contents === UNINDEXABLE || contents === PLACEHOLDER ? FAILED : words;
    const number = old === 0 ? this.allocateDocId() : docs.numberOf(old);
    const vectors = this.putVectors(number, contents);
    const { numbers } = contents;
    const doc = docs.create(key, {
      number,
      length,
      expiry,
      numbers,
      terms,
      fields: this.index.fields.length,
      vectors,
    });
    if (terms !== old && number !== this.draft.number) this.changePostings(old, doc);
    if (old === 0) table.insert(this.get(PART.keys), key.hash, doc);
    else {
      table.replace(this.get(PART.keys), key.hash, old, doc);
      this.unlink(old);
      docs.release(old);
    }
    this.link(doc);
    this.tools.setWord(this.get(PART.slots), 2 * number, doc);
    if (contents !== UNINDEXABLE) return;
    this.set(PART.lastFailed, number + 1);
    this.tools.countFailure();
  }

  /** Returns upper bounds on what `put` allocates: the total bytes, and the size of the largest block. */
  private growthBytes(key: Key, contents: Indexed, terms: number, postingsBytes: number): [number, number] {
    const { table, tree } = this.tools;
    const end = this.get(PART.end) + 1;
    if (2 * end > MAX_SLOT_WORDS) return [2 ** 40, 2 ** 40];
    const { numbers, vectors } = contents;
    const slotsBytes =
      2 * end > this.tools.capacity(this.get(PART.slots)) ? Math.min(12 * end + 4, 4 * MAX_SLOT_WORDS) : 0;
    const ownBytes = documentBytes(key, numbers.length / 2, terms, vectors.size);
    let bytes = slotsBytes + ownBytes + postingsBytes + table.growthBytes(this.get(PART.keys), 1);
    bytes += tree.growthBytes(1) + this.numberTreesBytes(numbers);
    let largest = Math.max(slotsBytes, ownBytes, end, 2 ** 20);
    for (const [field, { length }] of vectors) {
      const { dimensions, graph } = this.index.fields[field].vector!;
      const rowsBytes = this.tools.rows.growthBytes(this.rowsOf(field), dimensions, graph?.m ?? 0, end);
      bytes += VectorRows.createBytes(dimensions) + rowsBytes + length * 8;
      largest = Math.max(largest, length * 8, rowsBytes);
    }
    return [bytes, Math.min(bytes, largest)];
  }

  private numberTreesBytes(numbers: readonly number[]): number {
    let bytes = 0;
    for (let first = 0, end = 0; first < numbers.length; first = end) {
      const field = numbers[first];
      while (end < numbers.length && (numbers[end] === field || numbers[end] === LONGITUDE)) end += 2;
      // Assume the worst case rather than the tree's current shape, which changes when the document's old values are
      // removed first.
      bytes += this.tools.tree.growthBytes((end - first) / 2) + 64;
    }
    return bytes;
  }

  private allocateDocId(): number {
    const { tools } = this;
    const free = this.get(PART.firstFree) - 1;
    if (free >= 0) {
      this.set(PART.firstFree, tools.word(this.get(PART.slots), 2 * free + 1));
      return free;
    }
    const end = this.get(PART.end) + 1;
    if (2 * end > tools.capacity(this.get(PART.slots)))
      this.set(PART.slots, tools.resized(this.get(PART.slots), Math.min(3 * end + 1, MAX_SLOT_WORDS)));
    this.set(PART.end, end);
    return end - 1;
  }

  /**
   * Stores a document's quantized vectors. For JSON it also stores exact binary copies, because reparsing them would be
   * slow, and returns a (field, block, count) triple for each copy.
   */
  private putVectors(number: number, contents: Indexed): number[] {
    const { rows } = this.tools;
    const copies: number[] = [];
    for (const field of this.index.fields) {
      if (field.vector === null) continue;
      const vector = contents.vectors.get(field.number);
      const at = (PART.fields + 2 * field.number + 1) as HandleField;
      if (vector === undefined) {
        if (this.get(at) !== 0) rows.delete(this.get(at), number);
        continue;
      }
      if (this.index.isJson)
        copies.push(field.number, this.copyOf(field, vector), vector.length / field.vector.dimensions);
      if (field.hasSeveralMatches) continue;
      if (this.get(at) === 0) this.set(at, rows.create(vector.length, field.vector.metric, field.vector.graph));
      rows.set(this.get(at), number, vector);
    }
    return copies;
  }

  private copyOf(field: Field, vector: Float64Array): Handle {
    const { tools } = this;
    const { numberType } = field.vector!;
    const block = tools.arena.allocate(vector.length * NUMBER_BYTES[numberType]);
    writeVector(tools.bufferOf(block), tools.startOf(block), numberType, vector);
    return block;
  }

  /** Updates the postings of the terms that differ between the blocks `old` and `next`. Either may be 0. */
  private changePostings(old: Handle, next: Handle): void {
    const { docs, dictionary } = this.tools;
    const { postings } = dictionary;
    const number = docs.numberOf(old || next);
    docs.eachTermNotIn(old, next, (term) => this.removePosting(term, number));
    docs.eachTermNotIn(next, old, (term) =>
      dictionary.setPostings(term, postings.add(dictionary.postingsOf(term), number)),
    );
  }

  /** Removes the doc id `number` from the postings of `term`, and frees the term if no posting is left. */
  removePosting(term: Handle, number: number): void {
    const { tools } = this;
    const { dictionary } = tools;
    dictionary.setPostings(term, dictionary.postings.remove(dictionary.postingsOf(term), number));
    // Refund the term even if other keys still contain it, so that evicting all keys of a memory rule refunds
    // everything charged to that rule.
    const rule = dictionary.ruleOf(term);
    if (
      rule >= 0 &&
      dictionary.postingsOf(term) !== 0 &&
      rule === tools.ruleOf(tools.docs.keyOf(this.slotAt(number)))
    ) {
      this.chargeTerm(term, -1);
      dictionary.clearRule(term);
    }
    this.dropIfUnused(term);
  }

  /** Adds a document to the numeric trees, the expiry tree and the partition's statistics. */
  private link(doc: Handle): void {
    const { docs, tree } = this.tools;
    const number = docs.numberOf(doc);
    this.eachTreeKey(doc, (at, key) => {
      if (this.get(at) === 0) this.set(at, tree.create());
      // A JSON array may contain the same number twice, so insert only if the entry is absent.
      const isThere = tree.seek(this.get(at), key, false) && tree.key() === key && tree.entry() === number + 1;
      if (!isThere) tree.insert(this.get(at), key, number + 1);
    });
    this.addToTotals(doc, 1);
  }

  private unlink(doc: Handle): void {
    this.eachTreeKey(doc, (at, key) => void this.tools.tree.remove(this.get(at), key));
    this.addToTotals(doc, -1);
  }

  /**
   * Visits each tree entry of a document, passing the PART index of the tree's root and the sort key. Sets
   * `tools.probe` to this document.
   */
  private eachTreeKey(doc: Handle, visit: (at: HandleField, key: number) => void): void {
    const { docs } = this.tools;
    this.tools.probe = docs.numberOf(doc) + 1;
    if (docs.expiryOf(doc) !== Number.POSITIVE_INFINITY) visit(PART.expiries, docs.expiryOf(doc));
    for (let at = docs.numbersAt(doc), end = docs.numbersEnd(doc); at < end; at += 2)
      if (docs.double(doc, at) >= 0)
        visit((PART.fields + 2 * docs.double(doc, at)) as HandleField, docs.double(doc, at + 1));
  }

  private addToTotals(doc: Handle, sign: number): void {
    const { tools, block } = this;
    const { docs } = tools;
    this.set(PART.changes, this.get(PART.changes) + 1);
    this.chargeDocument(doc, sign);
    if (docs.lengthOf(doc) === FAILED) return;
    this.set(PART.documents, this.get(PART.documents) + sign);
    const terms = docs.termCount(doc);
    tools.setDouble(block, PART_F64.totalLength, this.getDouble(PART_F64.totalLength) + sign * docs.lengthOf(doc));
    tools.setDouble(block, PART_F64.postings, this.getDouble(PART_F64.postings) + sign * terms);
  }
}
