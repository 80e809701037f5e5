/**
 * The nodes of a quicklist (quick-list.ts): compact lists with a gap before them, so that pushes and pops are as fast
 * at the front as at the end.
 *
 *   block:  | previous node | next node | gap u32 | gap bytes, unused | compact list | unused |
 *
 * A pop at the front widens the gap and a push at the front narrows it; no other element moves. The list is moved
 * within its block only when one side is full, which makes space for many pushes.
 */

import { moveWithin } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { elementBytes, isShortText, writeShortText } from '../encodings/compact-element.ts';
import { CompactList } from '../encodings/compact-list.ts';

const GAP = 2;
/** The word indexes of a node's header. LIST_NODE_LEAD_BYTES is the size of that header. */
export const LIST_NODE = { prev: 0, next: 1, gap: GAP } as const;
export const LIST_NODE_LEAD_BYTES = 12;
const FIRST_OFFSET = 6;
const END = 0xff;
const UNKNOWN_COUNT = 65535;

/**
 * A CompactList whose handles are quicklist nodes. It does not maintain the links between nodes: if a method returns a
 * different handle, the caller must relink the node.
 */
export class ListNodes extends CompactList {
  constructor(arena: Arena) {
    super(arena, LIST_NODE_LEAD_BYTES, true);
  }

  override prepend(h: Handle, bytes: Buffer, start: number, end: number): Handle {
    const isShort = isShortText(bytes, start, end);
    const size = isShort ? end - start + 2 : this.measure(bytes, start, end);
    const node = this.gap(h) >= size ? h : this.widenGap(h, size);
    const { arena } = this;
    arena.willChange(node);
    const view = arena.view[segmentOf(node)];
    const base = this.base(node);
    this.moveStart(node, -size, view.getUint32(base, true) + size, view.getUint16(base + 4, true));
    this.writeOffset = FIRST_OFFSET;
    if (isShort) writeShortText(view, this.base(node) + FIRST_OFFSET, bytes, start, end);
    else this.writeElement(node, bytes, start, end);
    this.changeCount(node, 1);
    return node;
  }

  override remove(h: Handle, at: number, count = 1): Handle {
    const { arena } = this;
    const view = arena.view[segmentOf(h)];
    const base = this.base(h);
    const elements = view.getUint16(base + 4, true);
    if (elements === UNKNOWN_COUNT || count >= elements) return super.remove(h, at, count);
    const u8 = arena.u8[segmentOf(h)];
    let p = base + at;
    let removed = 0;
    for (; removed < count && u8[p] !== END; removed++) p += elementBytes(u8, p);
    const isFront = at === FIRST_OFFSET;
    if (!isFront && u8[p] !== END) return super.remove(h, at, count);
    arena.willChange(h);
    if (isFront) {
      const size = p - base - FIRST_OFFSET;
      this.moveStart(h, size, view.getUint32(base, true) - size, elements - removed);
    } else {
      u8[base + at] = END;
      view.setUint32(base, at + 1, true);
      view.setUint16(base + 4, elements - removed, true);
    }
    return this.shrunk(h);
  }

  /** Moves the start of the list by `by` bytes and writes its header there; the caller has called willChange. */
  private moveStart(h: Handle, by: number, bytes: number, elements: number): void {
    const segment = segmentOf(h);
    const { arena } = this;
    arena.i32[segment][wordIndex(h) + GAP] += by;
    const view = arena.view[segment];
    const base = this.base(h);
    view.setUint32(base, bytes, true);
    view.setUint16(base + 4, elements, true);
  }

  private gap(h: Handle): number {
    return this.arena.i32[segmentOf(h)][wordIndex(h) + GAP];
  }

  /**
   * Makes a gap of at least `size` bytes: moves the list to the middle of its block, or to the end of a longer one.
   * Returns the node.
   */
  private widenGap(h: Handle, size: number): Handle {
    const { arena } = this;
    const total = this.bytes(h);
    const free = arena.blockBytes(h) - LIST_NODE_LEAD_BYTES - total;
    if (free >= size) {
      this.slide(h, size + ((free - size) >> 1));
      return h;
    }
    const next = arena.allocate(LIST_NODE_LEAD_BYTES + total + size);
    const from = arena.i32[segmentOf(h)];
    const to = arena.i32[segmentOf(next)];
    const fromAt = wordIndex(h);
    const toAt = wordIndex(next);
    for (let i = 0; i < GAP; i++) to[toAt + i] = from[fromAt + i];
    to[toAt + GAP] = arena.blockBytes(next) - LIST_NODE_LEAD_BYTES - total;
    const base = this.base(h);
    arena.buf[segmentOf(h)].copy(arena.buf[segmentOf(next)], this.base(next), base, base + total);
    arena.release(h);
    return next;
  }

  /** Moves the list within its block to make the gap `gap` bytes long. */
  private slide(h: Handle, gap: number): void {
    const { arena } = this;
    const base = this.base(h);
    const total = this.bytes(h);
    arena.willChange(h);
    arena.i32[segmentOf(h)][wordIndex(h) + GAP] = gap;
    moveWithin(arena.buf[segmentOf(h)], this.base(h), base, base + total);
  }

  protected override open(h: Handle, at: number, size: number): Handle {
    const total = this.bytes(h);
    if (total + size > this.capacityFrom(h, this.base(h))) {
      const free = this.arena.blockBytes(h) - LIST_NODE_LEAD_BYTES - total;
      if (free >= size) this.slide(h, (free - size) >> 1);
    }
    return super.open(h, at, size);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  override check(h: Handle): void {
    if (this.gap(h) < 0 || this.bytes(h) > this.capacityFrom(h, this.base(h)))
      throw new Error('list node: its gap is too long');
    super.check(h);
  }
}
