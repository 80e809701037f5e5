/**
 * Splits long compact text into nodes and chunks. The input lies outside the arena and may already contain references.
 *
 * Invariant 1: a chunk ends right after the reference to a new node, and is stored before that node is filled. At every
 *              yield, all allocated blocks are therefore reachable from the root, and an abandoned build can be freed.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { runToEnd } from '../../../env/pauses.ts';
import { COMMA, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../../resp/ascii.ts';
import { characterBytes, closerOf, skipString, skipValue, type Text } from '../text/compact-text.ts';
import { TextBuffer } from '../text/text-buffer.ts';
import { NODE, nodesInText, REFERENCE_BYTES, TEXT, writeReference } from './blocks.ts';
import type { Chunk, Documents } from './documents.ts';

/** The memory to reserve for a new node and for a chunk's header. */
const BYTES_PER_LEVEL = 256;

/** Stores one text as nodes and chunks. The generator methods yield after each chunk. */
export class Packer {
  private readonly docs: Documents;
  private readonly buf: Buffer;
  private readonly end: number;
  private readonly reserve: (bytes: number) => void;
  private readonly hasReferences: boolean;
  /** The reference and the comma that follow a chunk's text. */
  private readonly tail = new TextBuffer();
  private at: number;

  /** `reserve` is called before each allocation, and may throw. */
  constructor(docs: Documents, text: Text, hasReferences: boolean, reserve: (bytes: number) => void = () => {}) {
    this.docs = docs;
    this.buf = text.buf;
    this.at = text.start;
    this.end = text.end;
    this.hasReferences = hasReferences;
    this.reserve = reserve;
  }

  /**
   * Stores the text as a document and returns its root block. Calls `keep` with the root as soon as it is allocated.
   */
  *document(keep: (root: Handle) => void = () => {}): Generator<void, Handle> {
    const { docs, at, end } = this;
    const isLong = this.valueEnd(at) < 0;
    this.reserve(isLong ? BYTES_PER_LEVEL : end - at);
    const node = isLong ? docs.createNode(this.buf[at]) : 0;
    const root = this.store(at, isLong ? at : end, node, false);
    docs.changeWord(root, TEXT.documentBytes, end - at);
    keep(root);
    if (isLong) yield* this.fill(node);
    return root;
  }

  /**
   * Splits the text of an oversized chunk of `node` into chunks of about `targetBytes`. Returns their directory
   * entries, which the caller must insert.
   */
  split(node: Handle, targetBytes: number): Chunk[] {
    const chunks: Chunk[] = [];
    runToEnd(this.cut(node, targetBytes, (chunk) => chunks.push(chunk)));
    return chunks;
  }

  /** Fills a new node with the value that starts at `at`, and advances past that value. */
  private *fill(node: Handle): Generator<void, void> {
    const { docs } = this;
    this.at++;
    yield* this.cut(node, docs.chunkBytes, (chunk) => {
      docs.spliceChunks(node, docs.chunks(node), docs.chunks(node), [chunk]);
    });
    this.at++;
  }

  private *cut(node: Handle, targetBytes: number, add: (chunk: Chunk) => void): Generator<void, void> {
    const { docs, buf } = this;
    const opener = docs.word(node, NODE.opener);
    const closer = closerOf(opener);
    let names = 0;
    while (this.at < this.end && buf[this.at] !== closer) {
      const start = this.at;
      const hashes: number[] | null = opener === OPEN_BRACE ? [] : null;
      const elements = opener === QUOTE ? this.takeCharacters(targetBytes) : this.takeElements(targetBytes, hashes);
      const hasChild = elements < 0;
      names += hashes?.length ?? 0;
      const growth = docs.directoryGrowthBytes(node, 1) + docs.names.growthBytes(node, names);
      this.reserve(this.at - start + growth + BYTES_PER_LEVEL);
      const child = hasChild ? docs.createNode(buf[this.at]) : 0;
      const id = docs.newChunkId(node);
      docs.names.grow(node, names);
      for (const hash of hashes ?? []) docs.names.add(node, hash, id);
      add({ block: this.store(start, this.at, child, opener !== QUOTE), elements: Math.abs(elements), id });
      if (hasChild) yield* this.fill(child);
      if (opener !== QUOTE && this.at < this.end && buf[this.at] === COMMA) this.at++;
      yield;
    }
  }

  /** Advances past one chunk's worth of string content, and returns its length in decoded bytes. */
  private takeCharacters(targetBytes: number): number {
    const { buf } = this;
    const limit = Math.min(this.at + targetBytes, this.end);
    let { at } = this;
    let count = 0;
    for (; at < limit && buf[at] !== QUOTE; count++) at += characterBytes(buf, at);
    this.at = at;
    return count;
  }

  /**
   * Advances past one chunk's worth of elements and returns their count. If the last element needs its own node, stops
   * at the start of its value and returns the count negated. For an object, appends the hashes of the member names to
   * `hashes`.
   */
  private takeElements(targetBytes: number, hashes: number[] | null): number {
    const { buf, end } = this;
    const limit = this.at + targetBytes;
    for (let count = 0, start = this.at; ; start = this.at + 1) {
      const valueStart = hashes === null ? start : skipString(buf, start, end) + 1;
      const valueEnd = this.valueEnd(valueStart);
      if (count > 0 && (valueEnd < 0 ? valueStart + REFERENCE_BYTES : valueEnd) >= limit) return count;
      hashes?.push(this.docs.hasher.hash(buf, start, valueStart - 1));
      count++;
      this.at = valueEnd < 0 ? valueStart : valueEnd;
      if (valueEnd < 0) return -count;
      if (valueEnd + 1 >= end || buf[valueEnd] !== COMMA) return count;
    }
  }

  /**
   * Returns the end offset of the value at `start`, or -1 if the value is too long to store inline and needs a node.
   */
  private valueEnd(start: number): number {
    const { buf, end } = this;
    const first = buf[start];
    if (first !== QUOTE && first !== OPEN_BRACKET && first !== OPEN_BRACE) return skipValue(buf, start, end);
    const limit = Math.min(start + this.docs.chunkBytes, end);
    const valueEnd = skipValue(buf, start, limit);
    return valueEnd > limit ? -1 : valueEnd;
  }

  /**
   * Allocates a text block that contains buf[start, end), then a reference to `node` unless it is 0, then a comma if
   * `hasComma`. The text is copied directly into the arena, because a member name can have any length and a temporary
   * buffer for it could be refused (rule "nothing fails under a latch").
   */
  private store(start: number, end: number, node: Handle, hasComma: boolean): Handle {
    const { tail } = this;
    const text = { buf: this.buf, start, end };
    const references = this.hasReferences ? nodesInText(text).length : 0;
    tail.end = 0;
    if (node !== 0) {
      for (let i = 0; i < REFERENCE_BYTES; i++) tail.byte(0);
      writeReference(tail.buf, 0, node);
    }
    if (hasComma) tail.byte(COMMA);
    return this.docs.storeText(0, text, references + (node === 0 ? 0 : 1), tail);
  }
}
