/**
 * The blocks of a document. A short one is a single text block. In a longer one, each long array, object or string is a
 * node, and the text has a reference in its place.
 *
 *   text block   | bytes | references | text of the document (only in the root) | text … |     words 0 to 2, then bytes
 *   reference    | 0x01 | the handle of a node, in 5 bytes that have their top bit set |
 *   node         | opener | pieces | directory | name table | its slots | next piece id |
 *   directory    per piece: | text block | elements up to its end | id |
 *   piece        a text block. Array: `1,2,`  Object: `"a":1,"b":2,`  String: a part of its inside, whose elements are the decoded bytes
 *
 * Invariant 1: compact text has no byte 0x01, and a reference has no byte of JSON's syntax. So a reference is skipped
 *              like a number.
 * Invariant 2: a node has at least one piece. A piece is empty only if it is the only one.
 * Invariant 3: a change never moves a node, so each text block can be rewritten without regard to the others.
 */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../../native-free-shm/memory/arena-layout.ts';
import type { Text } from '../text/compact-text.ts';

export const TEXT = { bytes: 0, references: 1, documentBytes: 2 } as const;
export const TEXT_HEADER_BYTES = 12;
export const NODE = { opener: 0, pieces: 1, directory: 2, table: 3, slots: 4, nextId: 5 } as const;
export const NODE_BYTES = 32;
export const ENTRY = { block: 0, elementsEnd: 1, id: 2 } as const;
export const ENTRY_WORDS = 3;
export const REFERENCE = 1;
export const REFERENCE_BYTES = 6;

/** Returns the handle in the reference at `at`. */
export function referenceAt(buf: Buffer, at: number): number {
  let node = 0;
  for (let i = 1; i < REFERENCE_BYTES; i++) node = (node << 7) | (buf[at + i] & 127);
  return node;
}

/** Writes the REFERENCE_BYTES of a reference at `at`. It does not announce the change to the arena. */
export function writeReference(buf: Buffer, at: number, node: number): void {
  buf[at] = REFERENCE;
  for (let i = 1; i < REFERENCE_BYTES; i++) buf[at + i] = 128 | (node >>> (7 * (REFERENCE_BYTES - 1 - i)));
}

/** Returns the offset of the first reference in buf[at, end), or `end`. */
export function nextReference(buf: Buffer, at: number, end: number): number {
  while (at < end && buf[at] !== REFERENCE) at++;
  return at;
}

/** Returns the nodes that a text refers to. */
export function nodesInText({ buf, start, end }: Text): number[] {
  const nodes: number[] = [];
  for (let at = nextReference(buf, start, end); at < end; at = nextReference(buf, at + 1, end))
    nodes.push(referenceAt(buf, at));
  return nodes;
}

/** Returns the offset of a text block's text in its segment. */
function textStart(block: number): number {
  return ((block & OFFSET_MASK) << 4) + TEXT_HEADER_BYTES;
}

/** Reads and writes the words and texts of blocks in one arena. The shard's latch must be held. */
export class Blocks {
  readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  word(block: number, index: number): number {
    return this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index];
  }

  setWord(block: number, index: number, value: number): void {
    this.arena.willChangePart(block, index << 2, 4);
    this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index] = value;
  }

  /** Returns a view of words [first, end) of a block, and announces that they will change. */
  changeWords(block: number, first: number, end: number): Int32Array {
    const at = (block & OFFSET_MASK) << 2;
    if (end > first) this.arena.willChangePart(block, first << 2, (end - first) << 2);
    return this.arena.i32[block >>> SEGMENT_SHIFT].subarray(at + first, at + end);
  }

  text(block: number): Text {
    const start = textStart(block);
    return { buf: this.arena.buf[block >>> SEGMENT_SHIFT], start, end: start + this.word(block, TEXT.bytes) };
  }

  /**
   * Stores a text that lies outside the arena in `block` if that has the right size, otherwise in a new one. Block 0
   * means none. Returns the block.
   */
  storeText(block: number, { buf, start, end }: Text, references: number): number {
    const { arena } = this;
    const bytes = end - start;
    if (block !== 0 && arena.fits(block, TEXT_HEADER_BYTES + bytes)) arena.willChange(block);
    else {
      if (block !== 0) arena.release(block);
      block = arena.allocate(TEXT_HEADER_BYTES + bytes);
    }
    const words = arena.i32[block >>> SEGMENT_SHIFT];
    const at = (block & OFFSET_MASK) << 2;
    words[at + TEXT.bytes] = words[at + TEXT.documentBytes] = bytes;
    words[at + TEXT.references] = references;
    copyInto(arena.buf[block >>> SEGMENT_SHIFT], textStart(block), buf, start, bytes);
    return block;
  }

  /** Returns the offsets of the references in a text block. */
  referencesIn(block: number): number[] {
    const { buf, start, end } = this.text(block);
    const offsets: number[] = [];
    for (let at = start, left = this.word(block, TEXT.references); left > 0; left--, at += REFERENCE_BYTES) {
      at = nextReference(buf, at, end);
      offsets.push(at);
    }
    return offsets;
  }
}
