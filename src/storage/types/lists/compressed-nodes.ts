/**
 * Compressed nodes of a quicklist (list-compress-depth). Such a node begins like a plain one (list-nodes.ts), so its
 * links, its uncompressed size and its number of elements are read without decompressing it:
 *
 *   block:  | previous node | next node | gap = 0 | total bytes u32 | elements u16 | 0xfe | piece | piece | … |
 *   piece:  | length u16 | LZ77 sequences for the next PIECE_BYTES of the compact list |
 *
 * No element begins with 0xfe. There is no dictionary, so a node's size depends only on its own elements.
 *
 * Invariant 1: a node with several elements is compressed only up to MAX_EDITED_BYTES, so that the reservation of every
 *              write covers its expansion. A node with one element is replaced or removed, but never edited.
 * Invariant 2: `counts` includes every compressed node of the arena, also those of dropped values.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import { blockBytesFor } from '../../../../native-free-shm/memory/size-classes.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { CompressionCounts } from '../compression/compression-counts.ts';
import { LZ77_SLACK_BYTES, Lz77Encoder, lz77Decode, MAX_LZ77_BYTES } from '../compression/lz77.ts';
import { HEADER_BYTES, isValidCompactList } from '../encodings/compact-element.ts';
import { ElementReader } from '../encodings/element-reader.ts';
import { ReadonlyCompactList } from '../encodings/readonly-compact-list.ts';
import { LIST_NODE, LIST_NODE_LEAD_BYTES, type ListNodes } from './list-nodes.ts';

const MARK = 0xfe;
/** The offset of the first piece, from the `total bytes` field. */
const PIECES_AT = HEADER_BYTES + 1;
const PIECE_BYTES = 32 * 1024;
/** The largest node that list-max-listpack-size allows. Only a file or a payload can contain a larger one. */
const MAX_EDITED_BYTES = 64 * 1024;
/** Longer elements stay plain, because compressing one would hold the latch for more than about a millisecond. */
const MAX_BYTES = 256 * 1024;
/** A compression leaves this much reserved for the rest of the command. */
const REST_OF_COMMAND_BYTES = 512 * 1024;
/** Nodes are kept plain only while this much is free. It is what every write that may grow the data must find. */
const SPARE_BYTES = 2 << 20;
const LARGEST_BLOCK_BYTES = 128 * 1024;

/** The handle of the compact list in a `DecompressedNode`. */
export const DECOMPRESSED = 1 as Handle;
const DECOMPRESSED_AT = byteIndex(DECOMPRESSED);

/** A thread's buffer for the compact list of one compressed node, with the objects that read it. */
export class DecompressedNode {
  readonly buf = Buffer.allocUnsafeSlow(DECOMPRESSED_AT + MAX_BYTES + LZ77_SLACK_BYTES);
  /** The compact list is buf[start, end). */
  readonly start = DECOMPRESSED_AT;
  end = 0;
  private readonly view = new DataView(this.buf.buffer);
  private readonly segments = {
    u8: [new Uint8Array(this.buf.buffer)],
    i32: [new Int32Array(this.buf.buffer)],
    buf: [this.buf],
    view: [this.view],
  };
  readonly list = new ReadonlyCompactList(this.segments);
  readonly reader = new ElementReader(this.segments);

  load(source: DataView, base: number): void {
    const end = (this.end = this.start + source.getUint32(base, true));
    for (let out = this.start, at = base + PIECES_AT; out < end; out += PIECE_BYTES) {
      const pieceEnd = at + 2 + source.getUint16(at, true);
      if (!lz77Decode(source, at + 2, pieceEnd, null, this.view, out, Math.min(PIECE_BYTES, end - out)))
        throw new Error('list node: its compressed bytes are damaged');
      at = pieceEnd;
    }
  }
}

/** Compresses a compact list into the pieces of a node. */
class PieceEncoder {
  readonly pieces = Buffer.allocUnsafeSlow(2 * MAX_BYTES);
  private readonly lz77 = new Lz77Encoder();

  /** Compresses buf[start, end) into `pieces`. Returns their length, or 0 if it would exceed `limit`. */
  encode(buf: Buffer, start: number, end: number, limit: number): number {
    const { lz77, pieces } = this;
    let length = 0;
    for (let at = start; at < end; at += PIECE_BYTES) {
      lz77.load(buf, at, Math.min(at + PIECE_BYTES, end));
      const pieceEnd = lz77.encode(null, 2, Math.min(limit - length, MAX_LZ77_BYTES));
      if (pieceEnd < 0) return 0;
      lz77.outputView.setUint16(0, pieceEnd - 2, true);
      length += lz77.output.copy(pieces, length, 0, pieceEnd);
    }
    return length;
  }
}

// A thread without compressed lists allocates neither.
let decompressed: DecompressedNode | null = null;
let encoder: PieceEncoder | null = null;

/** Returns true if the node whose `total bytes` field is at `base` is compressed. */
export function isCompressedAt(bytes: Uint8Array, base: number): boolean {
  return bytes[base + HEADER_BYTES] === MARK;
}

/**
 * Decompresses the node whose `total bytes` field is at `base`. The result is valid until this thread decompresses
 * another node. It changes no shared memory, so readers may call it.
 */
export function decompressAt(source: DataView, base: number): DecompressedNode {
  decompressed ??= new DecompressedNode();
  decompressed.load(source, base);
  return decompressed;
}

/**
 * Converts the nodes of one arena. `compress` and `expand` return a copy with the same links; the caller relinks it and
 * releases the original.
 */
export class CompressedNodes {
  readonly counts: CompressionCounts;
  private readonly arena: Arena;
  private readonly nodes: ListNodes;

  constructor(nodes: ListNodes, counts: CompressionCounts) {
    this.arena = nodes.arena;
    this.nodes = nodes;
    this.counts = counts;
  }

  has(node: Handle): boolean {
    return isCompressedAt(this.arena.u8[segmentOf(node)], this.nodes.base(node));
  }

  /** Works like `decompressAt`. */
  read(node: Handle): DecompressedNode {
    return decompressAt(this.arena.view[segmentOf(node)], this.nodes.base(node));
  }

  /** Returns the size of the block that a node needs when it is plain. */
  plainBytes(node: Handle): number {
    return blockBytesFor(LIST_NODE_LEAD_BYTES + this.nodes.bytes(node));
  }

  /** Returns true if a plain node may take `bytes` more, without using the memory that pops need in a full shard. */
  hasSpare(bytes: number): boolean {
    return this.reserve(bytes, SPARE_BYTES);
  }

  private reserve(blockBytes: number, otherBytes: number): boolean {
    return this.arena.reserve(blockBytes + otherBytes, Math.max(blockBytes, LARGEST_BLOCK_BYTES));
  }

  /** Returns a compressed copy of a plain node, or 0 if it would save nothing or there is no memory for it. */
  compress(node: Handle): Handle {
    const { arena, nodes } = this;
    const bytes = nodes.bytes(node);
    if (bytes > (nodes.count(node) === 1 ? MAX_BYTES : MAX_EDITED_BYTES)) return 0;
    const from = arena.buf[segmentOf(node)];
    const start = nodes.base(node);
    encoder ??= new PieceEncoder();
    const maxSize = this.plainBytes(node) - THRESHOLDS.minSavedNodeBytes;
    const length = encoder.encode(from, start, start + bytes, maxSize - LIST_NODE_LEAD_BYTES - PIECES_AT);
    const size = LIST_NODE_LEAD_BYTES + PIECES_AT + length;
    if (length === 0 || blockBytesFor(size) > maxSize || !this.reserve(size, REST_OF_COMMAND_BYTES)) return 0;
    const copy = arena.allocate(size);
    this.copyLinks(node, copy);
    arena.setWord(copy, LIST_NODE.gap, 0);
    const view = arena.view[segmentOf(copy)];
    const base = nodes.base(copy);
    view.setUint32(base, bytes, true);
    view.setUint16(base + 4, nodes.count(node), true);
    view.setUint8(base + HEADER_BYTES, MARK);
    encoder.pieces.copy(arena.buf[segmentOf(copy)], base + PIECES_AT, 0, length);
    this.count(copy, 1);
    return copy;
  }

  /** Returns a plain copy of a compressed node. The caller has reserved the memory. */
  expand(node: Handle): Handle {
    const { buf, start, end } = this.read(node);
    const copy = this.nodes.createFrom(buf, start, end);
    this.copyLinks(node, copy);
    return copy;
  }

  /** Frees a node of either form. */
  release(node: Handle): void {
    if (this.has(node)) this.count(node, -1);
    this.arena.release(node);
  }

  private copyLinks(from: Handle, to: Handle): void {
    const { arena } = this;
    arena.setWord(to, LIST_NODE.prev, arena.word(from, LIST_NODE.prev));
    arena.setWord(to, LIST_NODE.next, arena.word(from, LIST_NODE.next));
  }

  private count(node: Handle, sign: number): void {
    this.counts.add(sign, this.arena.blockBytes(node), this.plainBytes(node));
  }

  /** Throws on a broken invariant of a compressed node. For tests and DEBUG. */
  check(node: Handle): void {
    const { buf, start, end, list } = this.read(node);
    if (!isValidCompactList(buf, start, end)) throw new Error('list node: damaged after decompression');
    if (list.count(DECOMPRESSED) !== this.nodes.count(node)) throw new Error('list node: wrong number of elements');
  }
}
