/**
 * The changes that one command makes to one document, in three phases. First the edits are collected, which modifies
 * nothing and may throw. Then the caller reserves the memory that `addNeed` reports. Finally `apply` rewrites each
 * affected text block once (rule "nothing fails under a latch").
 *
 * All edits refer to the original document. An edit inside a value that is itself replaced or removed has no effect.
 */

import { requireMemoryToGrow } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { runToEnd } from '../../../env/pauses.ts';
import { COMMA, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../../resp/ascii.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { JsonError } from '../json-error.ts';
import type { CheckedText } from '../text/check-text.ts';
import { decodedLength, MAX_DEPTH, skipString, skipValue, type Text } from '../text/compact-text.ts';
import { TextBuffer } from '../text/text-buffer.ts';
import { NODE, nodesInText, REFERENCE_BYTES, TEXT } from './blocks.ts';
import { type Chunk, type Documents, documentsOf, ENCODING, TYPE_JSON } from './documents.ts';
import { ByteCount, type JsonValue, type Place } from './json-value.ts';
import { type MemoryNeed, maxChunks } from './memory-need.ts';
import { Packer } from './packing.ts';
import { TextWalk } from './text-walk.ts';

/** The maximum length of a document's text, which must fit in one RDB string and in one RESTORE payload. */
const MAX_DOCUMENT_BYTES = 500 * 1024 * 1024;
/** The number of edits is limited because each edit is an object on the JavaScript heap. */
const MAX_EDITS = 2 ** 20;
const HEAP_BYTES_PER_EDIT = 384;
const NO_TEXT: Text = { buf: Buffer.alloc(0), start: 0, end: 0 };

/** Replaces buf[start, end) of a text block with `text`. `kind` determines how the adjacent commas are adjusted. */
interface Edit {
  readonly kind: 'replace' | 'remove' | 'insert' | 'append';
  readonly start: number;
  readonly end: number;
  readonly text: Text;
  /** True if the edit adds or removes direct elements of the node that owns the block. */
  readonly isOfNode: boolean;
}

interface BlockEdits {
  readonly place: Place;
  readonly edits: Edit[];
  addedBytes: number;
}

/** Throws JsonError if `bytes` exceeds the maximum length of a document. */
export function checkDocumentBytes(bytes: number): void {
  if (bytes > MAX_DOCUMENT_BYTES) throw new JsonError(`ERR a document can have at most ${MAX_DOCUMENT_BYTES} bytes`);
}

/** The scratch buffer in which all plans rewrite their blocks. A plan allocates its own buffer for a longer block. */
const sharedText = new TextBuffer(64 * 1024);

/** Writes the edited text of a block into `rewritten`, and calls `onEdit` for each edit that takes effect. */
function writeEdited({ place, edits }: BlockEdits, rewritten: TextBuffer, onEdit: (edit: Edit) => void): void {
  const { buf } = place;
  let copied = place.start;
  rewritten.end = 0;
  for (const edit of edits.sort((a, b) => a.start - b.start || b.end - a.end)) {
    const { kind, start, end, text } = edit;
    if (start < copied) continue;
    onEdit(edit);
    rewritten.raw(buf, copied, start);
    copied = end;
    if (kind === 'append' && rewritten.last !== OPEN_BRACKET && rewritten.last !== OPEN_BRACE) rewritten.byte(COMMA);
    rewritten.add(text);
    if (kind === 'insert') rewritten.byte(COMMA);
    if (kind !== 'remove') continue;
    if (buf[end] === COMMA) copied++;
    else if (rewritten.last === COMMA) rewritten.end--;
  }
  rewritten.raw(buf, copied, place.end);
}

/** The plan for the document at `root`. The shard's latch must be held from its creation until `cleanUp`. */
export class ChangePlan {
  private readonly ks: Keyspace;
  private readonly docs: Documents;
  private root: Handle;
  /** The edits, keyed by node (0 for the root block) and then by chunk index. */
  private readonly nodes = new Map<Handle, Map<number, BlockEdits>>();
  private count = 0;
  private addedBytes = 0;
  /** The length of the document's text, and the nodes removed from the document. `apply` updates both. */
  private documentBytes: number;
  private readonly dropped: Handle[] = [];
  /** The scratch buffer for the block being rewritten. `addNeed` sizes it in advance, because `apply` must not fail. */
  private rewritten = sharedText;

  constructor(ks: Keyspace, root: Handle) {
    this.ks = ks;
    this.docs = documentsOf(ks);
    this.root = root;
    this.documentBytes = this.docs.documentBytes(root);
  }

  get isEmpty(): boolean {
    return this.count === 0;
  }

  // ---- planning

  replace(value: JsonValue, text: CheckedText): void {
    checkDepth(value.depth + text.depth);
    this.add(value.place, { kind: 'replace', start: value.start, end: value.end, text, isOfNode: false });
  }

  /** Removes an element or a member. */
  remove({ place, entryStart, end, isOfNode }: JsonValue): void {
    this.add(place, { kind: 'remove', start: entryStart, end, text: NO_TEXT, isOfNode });
  }

  /** Removes the elements [first, end) of an array with one edit per chunk rather than one per element. */
  removeRange(array: JsonValue, first: number, end: number): void {
    if (first >= end) return;
    const [from, to] = [array.element(first)!, array.element(end - 1)!];
    for (let chunk = from.place.chunk; chunk <= to.place.chunk; chunk++) {
      const place = array.node === 0 ? array.place : array.placeOf(chunk);
      const start = chunk === from.place.chunk ? from.start : place.start;
      const last = chunk === to.place.chunk ? to.end : place.end - 1;
      this.add(place, { kind: 'remove', start, end: last, text: NO_TEXT, isOfNode: from.isOfNode });
    }
  }

  /** Inserts `text`, a comma-separated list of elements, before the given array element. */
  insertBefore({ place, start, depth, isOfNode }: JsonValue, text: CheckedText): void {
    checkDepth(depth + text.depth);
    this.add(place, { kind: 'insert', start, end: start, text, isOfNode });
  }

  /** Appends elements to an array, members to an object (their names must be new), or unquoted content to a string. */
  append(value: JsonValue, text: CheckedText): void {
    if (!value.isString) checkDepth(value.depth + 1 + text.depth);
    const isOfNode = value.node !== 0;
    const place = isOfNode ? value.placeOf(this.docs.chunks(value.node) - 1) : value.place;
    const start = isOfNode ? place.end : value.end - 1;
    const kind = value.isString ? 'replace' : isOfNode ? 'insert' : 'append';
    this.add(place, { kind, start, end: start, text, isOfNode });
  }

  private add(place: Place, edit: Edit): void {
    if (++this.count > MAX_EDITS) throw new JsonError(`ERR a command can change at most ${MAX_EDITS} values`);
    const bytes = edit.kind === 'remove' ? 0 : edit.text.end - edit.text.start + 1;
    this.addedBytes += bytes;
    if (bytes > 0) checkDocumentBytes(this.documentBytes + this.addedBytes);
    // Check only the bytes that the edits add: how much of the old text they replace is not known yet.
    place.budget.checkValue(this.ks, this.addedBytes);
    // Check that the process has memory for the edits' texts, because JSON.MERGE allocates a separate text per edit.
    requireMemoryToGrow(this.addedBytes - bytes, bytes);
    place.budget.spend(bytes);
    place.budget.hold(HEAP_BYTES_PER_EDIT);
    let chunks = this.nodes.get(place.node);
    if (chunks === undefined) this.nodes.set(place.node, (chunks = new Map()));
    let block = chunks.get(place.chunk);
    if (block === undefined) chunks.set(place.chunk, (block = { place, edits: [], addedBytes: 0 }));
    block.edits.push(edit);
    block.addedBytes += bytes;
  }

  /** Adds an upper bound on the memory that `apply` allocates to `need`, and returns `need`. */
  addNeed(need: MemoryNeed): MemoryNeed {
    const { docs } = this;
    for (const [node, chunks] of this.nodes) {
      let newChunks = 0;
      for (const block of chunks.values()) {
        const bytes = block.place.end - block.place.start + block.addedBytes;
        if (bytes > this.rewritten.buf.length) this.rewritten = new TextBuffer(bytes);
        if (bytes <= docs.chunkBytes) need.addChunk(bytes);
        else {
          writeEdited(block, this.rewritten, () => {});
          need.addText(docs, this.rewritten);
          newChunks += maxChunks(docs, this.rewritten.end);
        }
      }
      if (node !== 0) need.add(docs.directoryGrowthBytes(node, newChunks));
      if (this.isObject(node)) need.add(docs.names.growthBytes(node, this.namesAtMost(node, chunks)));
    }
    return need;
  }

  private isObject(node: Handle): boolean {
    return node !== 0 && this.docs.word(node, NODE.opener) === OPEN_BRACE;
  }

  /** Returns an upper bound on an object node's member count after the edits. Each insert edit adds one member. */
  private namesAtMost(node: Handle, chunks: Map<number, BlockEdits>): number {
    let names = this.docs.elements(node);
    for (const { edits } of chunks.values())
      for (const edit of edits) if (edit.isOfNode && edit.kind === 'insert') names++;
    return names;
  }

  // ---- applying

  /** Applies the edits and returns the root block, which may differ from the original one. */
  apply(): Handle {
    const { docs } = this;
    for (const [node, chunks] of this.nodes) {
      if (node === 0) this.rewriteRoot(chunks.get(0)!);
      else this.rewriteNode(node, chunks);
    }
    for (const node of this.dropped) this.documentBytes -= this.textBytesOf(node) - REFERENCE_BYTES;
    docs.changeWord(this.root, TEXT.documentBytes, this.documentBytes);
    return this.root;
  }

  /**
   * Shrinks sparse directories and name tables, and frees the nodes that `apply` removed. Shrinking makes its own
   * reservations, which cancel the command's, so call this after the command's last allocation.
   */
  cleanUp(): void {
    for (const node of this.nodes.keys()) {
      if (node !== 0) this.docs.shrinkDirectory(node);
      if (this.isObject(node)) this.docs.names.shrink(node, this.docs.elements(node));
    }
    for (const node of this.dropped) this.ks.values.drop(TYPE_JSON, node, ENCODING.node);
  }

  private textBytesOf(node: Handle): number {
    const count = new ByteCount();
    const walk = new TextWalk(new LiveView(this.docs.arena), count);
    walk.beginNode(node);
    walk.step(Number.POSITIVE_INFINITY);
    return count.bytes;
  }

  private rewriteRoot(block: BlockEdits): void {
    const { docs, rewritten } = this;
    const references = this.splice(block, () => {});
    if (rewritten.end <= docs.chunkBytes) this.root = docs.storeText(this.root, rewritten, references);
    else {
      docs.arena.release(this.root);
      this.root = runToEnd(new Packer(docs, rewritten, references > 0).document());
    }
  }

  private rewriteNode(node: Handle, chunks: Map<number, BlockEdits>): void {
    const { docs } = this;
    const wasEmpty = docs.elements(node) === 0;
    if (this.isObject(node)) docs.names.grow(node, this.namesAtMost(node, chunks));
    let [first, last] = [Number.POSITIVE_INFINITY, 0];
    for (const chunk of chunks.keys()) [first, last] = [Math.min(first, chunk), Math.max(last, chunk)];
    const result: Chunk[] = [];
    for (let chunk = first; chunk <= last; chunk++) {
      const block = chunks.get(chunk);
      if (block === undefined) result.push(docs.chunk(node, chunk));
      else for (const one of this.rewriteChunk(block)) result.push(one);
    }
    if (result.length === 0 && last + 1 - first === docs.chunks(node))
      result.push({ block: docs.storeText(0, NO_TEXT, 0), elements: 0, id: docs.newChunkId(node) });
    docs.spliceChunks(node, first, last + 1, result);
    // A node's closing bracket replaces its trailing comma. An empty node has no such comma, so the bracket adds one
    // byte.
    this.documentBytes += Number(docs.elements(node) === 0) - Number(wasEmpty);
  }

  /**
   * Applies the edits to one chunk and returns the chunks that replace it: none if it became empty, several if it grew
   * too long.
   */
  private rewriteChunk(edits: BlockEdits): Chunk[] {
    const { docs, rewritten } = this;
    const { node, chunk } = edits.place;
    let { block, elements, id } = docs.chunk(node, chunk);
    const references = this.splice(edits, (text, sign) => {
      elements += sign * this.register(node, id, text, sign);
    });
    if (rewritten.end > 0 && rewritten.end <= docs.chunkBytes)
      return [{ block: docs.storeText(block, rewritten, references), elements, id }];
    docs.arena.release(block);
    if (this.isObject(node)) this.register(node, id, rewritten, -1);
    // Split the last chunk into full chunks, which suits appending. Split any other chunk in half, so that the next
    // insertion does not split it again.
    const isLast = chunk === docs.chunks(node) - 1;
    const isHalved = !isLast && rewritten.end < 2 * docs.chunkBytes;
    const targetBytes = isHalved ? Math.ceil(rewritten.end / 2) : docs.chunkBytes;
    return new Packer(docs, rewritten, references > 0).split(node, targetBytes);
  }

  /**
   * Counts the direct elements of `node` in a text. For an object node, also adds their names to the name table (`sign`
   * 1) or removes them (`sign` -1).
   */
  private register(node: Handle, id: number, { buf, start, end }: Text, sign: number): number {
    const { docs } = this;
    const opener = docs.word(node, NODE.opener);
    if (opener === QUOTE) return decodedLength(buf, start, end);
    let count = 0;
    for (let at = start; at < end; at = skipValue(buf, at, end) + 1, count++) {
      if (opener === OPEN_BRACKET) continue;
      const nameEnd = skipString(buf, at, end);
      if (sign > 0) docs.names.add(node, docs.hasher.hash(buf, at, nameEnd), id);
      else docs.names.remove(node, docs.hasher.hash(buf, at, nameEnd), id);
      at = nameEnd + 1;
    }
    return count;
  }

  /**
   * Writes the edited text of a block into `rewritten`, and returns its number of references. Calls `onElements` with
   * the elements that the node gains (`sign` 1) or loses (`sign` -1).
   */
  private splice(block: BlockEdits, onElements: (text: Text, sign: number) => void): number {
    const { place } = block;
    const { buf } = place;
    let references = this.docs.word(place.block, TEXT.references);
    writeEdited(block, this.rewritten, ({ kind, start, end, text, isOfNode }) => {
      if (references > 0) references -= this.dropReferences({ buf, start, end });
      if (isOfNode) onElements(kind === 'remove' ? { buf, start, end } : text, kind === 'remove' ? -1 : 1);
    });
    this.documentBytes += this.rewritten.end - (place.end - place.start);
    return references;
  }

  private dropReferences(text: Text): number {
    const nodes = nodesInText(text);
    for (const node of nodes) this.dropped.push(node);
    return nodes.length;
  }
}

function checkDepth(depth: number): void {
  if (depth > MAX_DEPTH) throw new JsonError('ERR recursion limit exceeded');
}
