/**
 * Storage management for the documents of one shard: node directories, memory usage, incremental freeing and
 * defragmentation. See blocks.ts for the layout.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, type WordIn } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { ValueKind } from '../../../storage/types/value-kind.ts';
import { Blocks, ENTRY, ENTRY_WORDS, NODE, NODE_BYTES, referenceAt, TEXT, writeReference } from './blocks.ts';
import { NameTables } from './name-table.ts';

/** The type id of JSON documents in a key's entry. */
export const TYPE_JSON = 7;
/**
 * The value of a key always has the `document` encoding. The `node` encoding is used only to free a node incrementally
 * after an update has removed it.
 */
export const ENCODING = { document: 0, node: 1 } as const;
const CHUNK_BYTES = 8180;
/** Freeing a chunk that contains references requires a scan, which costs about as much as freeing this many blocks. */
const SCAN_COST = 8;

/** An entry of a node's directory: a chunk's text block, its element count and its id. */
export interface Chunk {
  readonly block: Handle;
  readonly elements: number;
  readonly id: number;
}

/** Returns this thread's `Documents` instance for the keyspace's shard. */
export function documentsOf(ks: Keyspace): Documents {
  return ks.values.kind(TYPE_JSON) as Documents;
}

/**
 * The ValueKind of JSON documents. Roots, nodes and text blocks are handles in the shard's arena; the caller must hold
 * the shard's latch.
 */
export class Documents extends Blocks implements ValueKind {
  readonly hasher: HalfSipHash;
  readonly names = new NameTables(this);
  /**
   * The maximum text length of a chunk. A longer value becomes a node, and a longer chunk is split. With its header, a
   * full chunk takes 8 KiB. Tests lower this value.
   */
  chunkBytes = CHUNK_BYTES;

  constructor(arena: Arena, hasher: HalfSipHash) {
    super(arena);
    this.hasher = hasher;
  }

  // ---- nodes

  /** Allocates a node with no chunks. The caller must add at least one chunk. */
  createNode(opener: number): Handle {
    const node = this.arena.allocateZeroed(NODE_BYTES);
    this.changeWord(node, NODE.opener, opener);
    this.changeWord(node, NODE.directory, this.arena.allocate(ENTRY_WORDS * 4));
    return node;
  }

  /**
   * Returns an id that no chunk of the node has. Each positive id is used once. After that the ids cycle through the
   * negative numbers, so only those can be in use. The id 0 marks a free slot in the name table.
   */
  newChunkId(node: Handle): number {
    let id = this.word(node, NODE.nextId);
    do id = (id + 1) | 0 || -(2 ** 31);
    while (id < 0 && this.findChunk(node, id) >= 0);
    this.changeWord(node, NODE.nextId, id);
    return id;
  }

  chunks(node: Handle): number {
    return this.word(node, NODE.chunks);
  }

  /** Returns one field (an ENTRY index) of the directory entry of a chunk. */
  entry<Field extends number>(node: Handle, chunk: number, field: Field): WordIn<Field> {
    return this.word(this.word(node, NODE.directory), chunk * ENTRY_WORDS + field) as WordIn<Field>;
  }

  /** Returns the total number of elements in the chunks before the given chunk index. */
  elementsBefore(node: Handle, chunk: number): number {
    return chunk === 0 ? 0 : this.entry(node, chunk - 1, ENTRY.elementsEnd);
  }

  elements(node: Handle): number {
    return this.elementsBefore(node, this.chunks(node));
  }

  chunk(node: Handle, chunk: number): Chunk {
    const elements = this.elementsBefore(node, chunk + 1) - this.elementsBefore(node, chunk);
    return { block: this.entry(node, chunk, ENTRY.block), elements, id: this.entry(node, chunk, ENTRY.id) };
  }

  /** Returns the index of the chunk that contains element `index`, found by binary search. */
  chunkWithElement(node: Handle, index: number): number {
    let [low, high] = [0, this.chunks(node) - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.entry(node, middle, ENTRY.elementsEnd) > index) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Returns the index of the chunk with this id, which must exist. */
  chunkWithId(node: Handle, id: number): number {
    const chunk = this.findChunk(node, id);
    if (chunk < 0) throw new Error('the name table of a JSON object refers to a chunk that is not in its directory');
    return chunk;
  }

  /**
   * Returns the index of the chunk with this id, or -1. Ids are assigned sequentially, so the search starts at the
   * index that the chunk would have if no chunk had been split or removed.
   */
  private findChunk(node: Handle, id: number): number {
    const directory = this.word(node, NODE.directory);
    const chunks = this.chunks(node);
    const guess = Math.min((id - 1) >>> 0, chunks - 1);
    for (let distance = 0; distance < chunks; distance++) {
      const [before, after] = [guess - distance, guess + distance];
      if (before >= 0 && this.word(directory, before * ENTRY_WORDS + ENTRY.id) === id) return before;
      if (after < chunks && this.word(directory, after * ENTRY_WORDS + ENTRY.id) === id) return after;
    }
    return -1;
  }

  /**
   * Replaces the directory entries [first, end) with `added`, and updates the cumulative element counts. Does not free
   * the replaced chunks.
   */
  spliceChunks(node: Handle, first: number, end: number, added: readonly Chunk[]): void {
    const chunks = this.chunks(node);
    const count = chunks - (end - first) + added.length;
    const oldEnd = this.elementsBefore(node, end);
    let elementsEnd = this.elementsBefore(node, first);
    const growth = added.reduce((sum, { elements }) => sum + elements, elementsEnd) - oldEnd;
    const touched = count === chunks && growth === 0 ? end : Math.max(count, chunks);
    const words = this.changeWords(this.directoryFor(node, count), first * ENTRY_WORDS, touched * ENTRY_WORDS);
    const tail = added.length * ENTRY_WORDS;
    if (count !== chunks) words.copyWithin(tail, (end - first) * ENTRY_WORDS, (chunks - first) * ENTRY_WORDS);
    for (const [i, { block, elements, id }] of added.entries()) {
      words[i * ENTRY_WORDS + ENTRY.block] = block;
      words[i * ENTRY_WORDS + ENTRY.elementsEnd] = elementsEnd += elements;
      words[i * ENTRY_WORDS + ENTRY.id] = id;
    }
    if (growth !== 0) for (let at = tail + ENTRY.elementsEnd; at < words.length; at += ENTRY_WORDS) words[at] += growth;
    if (count !== chunks) this.changeWord(node, NODE.chunks, count);
  }

  /**
   * Returns an upper bound on the bytes allocated when the directory grows by the given number of entries, excluding
   * the per-chunk share that MemoryNeed already counts.
   */
  directoryGrowthBytes(node: Handle, chunks: number): number {
    const bytes = (this.chunks(node) + chunks) * ENTRY_WORDS * 4;
    return bytes > this.arena.blockBytes(this.word(node, NODE.directory)) ? 2 * bytes : 0;
  }

  private directoryFor(node: Handle, chunks: number): Handle {
    const directory = this.word(node, NODE.directory);
    return chunks * ENTRY_WORDS * 4 <= this.arena.blockBytes(directory) ? directory : this.moveDirectory(node, chunks);
  }

  /**
   * Shrinks a directory that is less than a quarter full, if memory is available. This can cancel an earlier
   * reservation in the arena.
   */
  shrinkDirectory(node: Handle): void {
    const bytes = this.chunks(node) * ENTRY_WORDS * 4;
    const isSparse = 4 * bytes < this.arena.blockBytes(this.word(node, NODE.directory));
    if (isSparse && this.arena.reserve(2 * bytes)) this.moveDirectory(node, this.chunks(node));
  }

  /** Reallocates the directory with capacity for 1.5 times the given number of entries. Returns the new block. */
  private moveDirectory(node: Handle, chunks: number): Handle {
    const { arena } = this;
    const old = this.word(node, NODE.directory);
    const used = this.chunks(node) * ENTRY_WORDS * 4;
    const directory = arena.allocate(chunks * ENTRY_WORDS * 6);
    arena.bytesOf(old, used).copy(arena.bytesOf(directory, used));
    arena.release(old);
    this.changeWord(node, NODE.directory, directory);
    return directory;
  }

  // ---- sizes

  /** Returns the length of a document's text. */
  documentBytes(root: Handle): number {
    return this.word(root, TEXT.documentBytes);
  }

  /** Returns the nodes that a text block refers to. */
  nodesIn(block: Handle): Handle[] {
    const buf = this.arena.buf[segmentOf(block)];
    return this.referencesIn(block).map((at) => referenceAt(buf, at));
  }

  /** Returns the memory used by a node, including its nested nodes. */
  nodeMemory(node: Handle): number {
    let bytes = NODE_BYTES + this.arena.blockBytes(this.word(node, NODE.directory));
    if (this.word(node, NODE.table) !== 0) bytes += this.arena.blockBytes(this.word(node, NODE.table));
    for (let chunk = this.chunks(node) - 1; chunk >= 0; chunk--)
      bytes += this.textMemory(this.entry(node, chunk, ENTRY.block));
    return bytes;
  }

  private textMemory(block: Handle): number {
    return this.nodesIn(block).reduce((sum, node) => sum + this.nodeMemory(node), this.arena.blockBytes(block));
  }

  memoryBytes(root: Handle, encoding: number): number {
    return encoding === ENCODING.node ? this.nodeMemory(root) : this.textMemory(root);
  }

  /** Redis reports `raw` as the OBJECT ENCODING of all module values. */
  encodingName(): string {
    return 'raw';
  }

  count(): number {
    return 1;
  }

  // ---- freeing

  freeEffort(root: Handle, encoding: number): number {
    if (encoding === ENCODING.node) return Number.POSITIVE_INFINITY;
    return this.word(root, TEXT.references) === 0 ? 1 : this.documentBytes(root) / this.chunkBytes;
  }

  releaseStep(root: Handle, encoding: number, budget: number): boolean {
    return (encoding === ENCODING.node ? this.releaseNode(root, budget) : this.releaseText(root, budget)) < 0;
  }

  /**
   * Frees the nodes that a text block references, last first, and then the block. Returns the remaining budget, or -1
   * if the budget ran out before the block was freed.
   */
  private releaseText(block: Handle, budget: number): number {
    if (this.word(block, TEXT.references) !== 0) {
      const nodes = this.nodesIn(block);
      while (nodes.length > 0) {
        budget = this.releaseNode(nodes.pop()!, budget);
        if (budget < 0) return -1;
        this.changeWord(block, TEXT.references, nodes.length);
      }
      budget -= SCAN_COST;
    }
    this.arena.release(block);
    return Math.max(budget - 1, 0);
  }

  private releaseNode(node: Handle, budget: number): number {
    for (let chunk = this.chunks(node) - 1; chunk >= 0; chunk--) {
      if (budget === 0) return -1;
      budget = this.releaseText(this.entry(node, chunk, ENTRY.block), budget);
      if (budget < 0) return -1;
      this.changeWord(node, NODE.chunks, chunk);
    }
    if (this.word(node, NODE.table) !== 0) this.arena.release(this.word(node, NODE.table));
    this.arena.release(this.word(node, NODE.directory));
    this.arena.release(node);
    return budget;
  }

  // ---- defragmentation

  /** Relocates the nodes that a text block references, recursively. Returns true if work remains for another step. */
  defragment(block: Handle, mover: BlockMover): boolean {
    if (this.word(block, TEXT.references) === 0) return false;
    const offsets = this.referencesIn(block);
    const buf = this.arena.buf[segmentOf(block)];
    return mover.repeat((i) => {
      if (i >= offsets.length) return 0;
      const old = referenceAt(buf, offsets[i]);
      const node = mover.mayChange(block) ? mover.move(old) : old;
      if (node !== old) {
        this.arena.willChange(block);
        writeReference(buf, offsets[i], node);
      }
      return this.defragmentNode(node, mover) ? null : (i + 1) % offsets.length;
    });
  }

  private defragmentNode(node: Handle, mover: BlockMover): boolean {
    mover.moveAt(node, NODE.table);
    const directory = mover.moveAt(node, NODE.directory);
    const chunks = this.chunks(node);
    return mover.repeat((chunk) => {
      if (chunk >= chunks) return 0;
      const block = mover.moveAt(directory, chunk * ENTRY_WORDS + ENTRY.block);
      return this.defragment(block, mover) ? null : (chunk + 1) % chunks;
    });
  }
}
