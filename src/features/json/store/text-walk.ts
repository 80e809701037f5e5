/**
 * Serializes a stored value by replacing each reference with the text of its node. Blocks are read through a BlockView,
 * which may show a snapshot.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { QUOTE } from '../../../resp/ascii.ts';
import { closerOf } from '../text/compact-text.ts';
import type { TextSink } from '../text/text-buffer.ts';
import {
  ENTRY,
  ENTRY_WORDS,
  NODE,
  nextReference,
  REFERENCE_BYTES,
  referenceAt,
  TEXT,
  TEXT_HEADER_BYTES,
} from './blocks.ts';

/**
 * The position within one node, or within the root block if `node` is 0. `offset` is relative to the block's text
 * rather than to its segment, because a view may find the block at another address in a later step.
 */
interface Position {
  readonly node: Handle;
  chunk: number;
  offset: number;
}

/** An incremental serializer. Call `beginDocument` or `beginNode`, then call `step` until it returns false. */
export class TextWalk {
  private readonly view: BlockView;
  private readonly out: TextSink;
  private positions: Position[] = [];
  private root: Handle = 0;

  constructor(view: BlockView, out: TextSink) {
    this.view = view;
    this.out = out;
  }

  beginDocument(root: Handle): void {
    this.root = root;
    this.positions = [{ node: 0, chunk: 0, offset: 0 }];
  }

  beginNode(node: Handle): void {
    this.out.byte(this.view.word(node, NODE.opener));
    this.positions.push({ node, chunk: 0, offset: 0 });
  }

  /** Writes up to `budget` runs of text. Returns true while there are more. */
  step(budget: number): boolean {
    for (; budget > 0 && this.positions.length > 0; budget--) this.writeRun(this.positions.at(-1)!);
    return this.positions.length > 0;
  }

  /** Writes one run: the text up to the next reference or the end of the block. */
  private writeRun(position: Position): void {
    const { node, chunk } = position;
    const isLast = node === 0 || chunk === this.view.word(node, NODE.chunks) - 1;
    const opener = node === 0 ? QUOTE : this.view.word(node, NODE.opener);
    const block =
      node === 0
        ? this.root
        : (this.view.word(this.view.word(node, NODE.directory), chunk * ENTRY_WORDS + ENTRY.block) as Handle);
    const hasReferences = this.view.word(block, TEXT.references) !== 0;
    const bytes = this.view.word(block, TEXT.bytes);
    const { buf, byte } = this.view;
    const start = byte + TEXT_HEADER_BYTES;
    // The closing bracket takes the place of the last comma.
    const end = start + (isLast && opener !== QUOTE ? Math.max(bytes - 1, 0) : bytes);
    const runEnd = hasReferences ? nextReference(buf, start + position.offset, end) : end;
    this.out.raw(buf, start + position.offset, runEnd);
    if (runEnd < end) {
      position.offset = runEnd + REFERENCE_BYTES - start;
      this.beginNode(referenceAt(buf, runEnd));
    } else if (isLast) {
      if (node !== 0) this.out.byte(closerOf(opener));
      this.positions.pop();
    } else {
      position.chunk++;
      position.offset = 0;
    }
  }
}
