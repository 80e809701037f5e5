/**
 * The memory layout of a document. A short document is a single text block. In a longer document, each long array,
 * object or string is stored as a separate node, and the enclosing text contains a reference in its place.
 *
 *   text block   | bytes | references | length of the document's text (root only) | text … |   words 0 to 2, then bytes
 *   reference    | 0x01 | the handle of a node, in 5 bytes that have their top bit set |
 *   node         | opening character | chunk count | directory | name table | table slots | next chunk id |
 *   directory    per chunk: | text block | cumulative element count | id |
 *   chunk        a text block. Array: `1,2,`  Object: `"a":1,"b":2,`  String: a fragment of the content, whose elements are the decoded bytes
 *
 * Invariant 1: compact text never contains the byte 0x01, and a reference contains no JSON syntax character. A scanner
 *              therefore skips a reference like a number.
 * Invariant 2: a node has at least one chunk. A chunk can be empty only if it is the node's only chunk.
 * Invariant 3: an update never moves a node, so each text block can be rewritten independently.
 */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleField, WordIn } from '../../../../native-free-shm/memory/handle.ts';
import { byteIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { Text } from '../text/compact-text.ts';

export const TEXT = { bytes: 0, references: 1, documentBytes: 2 } as const;
export const TEXT_HEADER_BYTES = 12;
export const NODE = {
  opener: 0,
  chunks: 1,
  directory: 2 as HandleField,
  table: 3 as HandleField,
  slots: 4,
  nextId: 5,
} as const;
export const NODE_BYTES = 32;
export const ENTRY = { block: 0 as HandleField, elementsEnd: 1, id: 2 } as const;
export const ENTRY_WORDS = 3;
export const REFERENCE = 1;
export const REFERENCE_BYTES = 6;

/** Returns the handle in the reference at `at`. */
export function referenceAt(buf: Buffer, at: number): Handle {
  let node = 0;
  for (let i = 1; i < REFERENCE_BYTES; i++) node = (node << 7) | (buf[at + i] & 127);
  return node as Handle;
}

/**
 * Writes a reference to `node` (REFERENCE_BYTES long) at `at`. For a buffer in the arena, the caller must first call
 * `willChange` or `willChangePart`.
 */
export function writeReference(buf: Buffer, at: number, node: Handle): void {
  buf[at] = REFERENCE;
  for (let i = 1; i < REFERENCE_BYTES; i++) buf[at + i] = 128 | (node >>> (7 * (REFERENCE_BYTES - 1 - i)));
}

/** Returns the offset of the first reference in buf[at, end), or `end`. */
export function nextReference(buf: Buffer, at: number, end: number): number {
  while (at < end && buf[at] !== REFERENCE) at++;
  return at;
}

/** Returns the nodes that a text refers to. */
export function nodesInText({ buf, start, end }: Text): Handle[] {
  const nodes: Handle[] = [];
  for (let at = nextReference(buf, start, end); at < end; at = nextReference(buf, at + 1, end))
    nodes.push(referenceAt(buf, at));
  return nodes;
}

/** Returns the offset of a text block's text in its segment. */
function textStart(block: Handle): number {
  return byteIndex(block) + TEXT_HEADER_BYTES;
}

/** Reads and writes the words and texts of blocks in one arena. The shard's latch must be held. */
export class Blocks {
  readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  word<Field extends number>(block: Handle, index: Field): WordIn<Field> {
    return this.arena.i32[segmentOf(block)][wordIndex(block) + index] as WordIn<Field>;
  }

  changeWord(block: Handle, index: number, value: number): void {
    this.arena.changeWord(block, index, value);
  }

  /**
   * Returns a writable view of words [first, end) of a block, after notifying the arena of the write (for
   * copy-on-write).
   */
  changeWords(block: Handle, first: number, end: number): Int32Array {
    const at = wordIndex(block);
    if (end > first) this.arena.willChangePart(block, first << 2, (end - first) << 2);
    return this.arena.i32[segmentOf(block)].subarray(at + first, at + end);
  }

  text(block: Handle): Text {
    const start = textStart(block);
    return { buf: this.arena.buf[segmentOf(block)], start, end: start + this.word(block, TEXT.bytes) };
  }

  /**
   * Copies a text, which must lie outside the arena, into `block` if its size fits. Otherwise frees `block` (0 means
   * none) and allocates a new block. Returns the block used. `tail` is appended to the text.
   */
  storeText(block: Handle, { buf, start, end }: Text, references: number, tail?: Text): Handle {
    const { arena } = this;
    const tailBytes = tail === undefined ? 0 : tail.end - tail.start;
    const bytes = end - start + tailBytes;
    if (block !== 0 && arena.fits(block, TEXT_HEADER_BYTES + bytes)) arena.willChange(block);
    else {
      if (block !== 0) arena.release(block);
      block = arena.allocate(TEXT_HEADER_BYTES + bytes);
    }
    const words = arena.i32[segmentOf(block)];
    const at = wordIndex(block);
    words[at + TEXT.bytes] = words[at + TEXT.documentBytes] = bytes;
    words[at + TEXT.references] = references;
    const target = arena.buf[segmentOf(block)];
    copyInto(target, textStart(block), buf, start, end - start);
    if (tail !== undefined) copyInto(target, textStart(block) + end - start, tail.buf, tail.start, tailBytes);
    return block;
  }

  /** Returns the offsets of the references in a text block. */
  referencesIn(block: Handle): number[] {
    const { buf, start, end } = this.text(block);
    const offsets: number[] = [];
    for (let at = start, left = this.word(block, TEXT.references); left > 0; left--, at += REFERENCE_BYTES) {
      at = nextReference(buf, at, end);
      offsets.push(at);
    }
    return offsets;
  }
}
