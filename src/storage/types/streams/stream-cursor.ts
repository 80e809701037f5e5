/**
 * Iterates over the entries of a stream from one id to another, forwards or backwards, and reads their fields.
 * Registers are valid until the stream changes. Only one iteration can be active at a time, because the cursor uses the
 * shared position of the node tree.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import { ElementReader } from '../encodings/element-reader.ts';
import { type IdOrder, StreamId } from './stream-id.ts';
import { DELETED, SAME_FIELDS, type StreamNodes } from './stream-node.ts';

const TWO_32 = 4294967296;

/**
 * A cursor over a range of stream entries. Call `begin`, then `next` for each entry. Deleted entries are skipped by
 * default.
 */
export class StreamCursor {
  // ---- the current entry, after `next` returned true
  readonly id = new StreamId();
  /** The number of fields of the current entry. Call `readName` and `readValue` alternately, once for each field. */
  fields = 0;
  /** The node of the current entry, and the offset of the entry's flags in the segment's buffer. */
  node: Handle = 0;
  flagsAt = 0;
  /** The readers that `readName` and `readValue` return. */
  readonly names: ElementReader;
  readonly values: ElementReader;
  /** Set this after `begin` to visit deleted entries as well. */
  showsDeleted = false;

  private readonly arena: Arena;
  private readonly nodes: StreamNodes;
  private readonly tree: OrderedTree;
  private readonly order: IdOrder;
  private readonly from = new StreamId();
  private readonly to = new StreamId();
  private readonly first = new StreamId();
  private reverse = false;
  private isOver = true;
  private flags = 0;
  private namesAt = 0;
  private masterFields = 0;
  private entriesAt = 0;
  /** The number of elements between the position of `values` and the next entry. Used only in forward iteration. */
  private rest = 0;

  constructor(arena: Arena, nodes: StreamNodes, tree: OrderedTree, order: IdOrder) {
    this.arena = arena;
    this.nodes = nodes;
    this.tree = tree;
    this.order = order;
    this.names = new ElementReader(arena);
    this.values = new ElementReader(arena);
  }

  /** Begins an iteration over the entries with from <= id <= to. `root` is the root of the tree of nodes. */
  begin(root: Handle, from: StreamId, to: StreamId, reverse: boolean): void {
    this.from.copy(from);
    this.to.copy(to);
    this.reverse = reverse;
    this.showsDeleted = false;
    this.isOver = !this.seekNode(root, reverse ? to : from);
    if (!this.isOver) this.openNode();
  }

  /**
   * Moves forwards to the entry with this id, and returns false if there is none. The previous move must have gone
   * forwards and found an entry with a lower id. Within a node the scan continues at that entry, so ascending lookups
   * scan each node only once.
   */
  advanceTo(root: Handle, id: StreamId): boolean {
    this.from.copy(id);
    this.to.copy(id);
    this.seekNode(root, id);
    if (this.tree.entry() !== this.node) this.openNode();
    return this.next();
  }

  /**
   * Moves the tree to the last node whose first id is not after `id`, or else to the first node: after XTRIM MINID and
   * XSETID with a lower id, Redis 7.0 adds entries to a node whose first id is greater than theirs. Returns false if
   * the stream has no nodes.
   */
  private seekNode(root: Handle, id: StreamId): boolean {
    const { tree } = this;
    if (id.isZero()) return tree.first(root);
    this.order.probe.copy(id);
    return tree.seek(root, id.treeKey(), true) ? tree.prev() || tree.first(root) : tree.last(root);
  }

  private openNode(): void {
    const { nodes, names, values } = this;
    const node = (this.node = this.tree.entry());
    const segment = segmentOf(node);
    nodes.openEntries(node);
    this.first.load(this.arena.i32[segment], wordIndex(node));
    this.masterFields = nodes.masterFields;
    this.namesAt = nodes.namesAt;
    this.entriesAt = nodes.reader.p;
    this.rest = 0;
    names.open(segment, nodes.namesAt);
    values.open(segment, this.reverse ? nodes.base(node) + nodes.bytes(node) - 1 : this.entriesAt);
    this.flagsAt = values.p;
  }

  /** Moves to the next entry. Returns false if there is none. */
  next(): boolean {
    while (!this.isOver) {
      if (!(this.reverse ? this.stepBack() : this.stepOn())) {
        this.isOver = true;
        return false;
      }
      if ((this.flags & DELETED) !== 0 && !this.showsDeleted) continue;
      if (this.reverse) {
        if (this.id.compare(this.to) > 0) continue;
        if (this.id.compare(this.from) < 0) this.isOver = true;
      } else {
        if (this.id.compare(this.from) < 0) continue;
        if (this.id.compare(this.to) > 0) this.isOver = true;
      }
      return !this.isOver;
    }
    return false;
  }

  /** Skips the remaining entries of the current node. Forwards only. */
  skipNode(): void {
    this.rest = 0;
    this.values.p = this.nodes.base(this.node) + this.nodes.bytes(this.node) - 1;
  }

  private stepOn(): boolean {
    const values = this.values;
    values.skip(this.rest);
    if (values.atEnd()) {
      if (!this.tree.next()) return false;
      this.openNode();
    }
    this.readHead();
    return true;
  }

  private stepBack(): boolean {
    const values = this.values;
    values.p = this.flagsAt;
    if (values.p === this.entriesAt) {
      if (!this.tree.prev()) return false;
      this.openNode();
    }
    values.back(1);
    const countAt = values.p;
    const elements = values.nextInteger();
    values.p = countAt;
    values.back(elements);
    this.readHead();
    return true;
  }

  private readHead(): void {
    const { values, id, first } = this;
    this.flagsAt = values.p;
    this.flags = values.nextInteger();
    values.nextInteger();
    let low = first.msLow + values.low;
    id.msLow = low >>> 0;
    id.msHigh = (first.msHigh + values.high + (low >= TWO_32 ? 1 : 0)) >>> 0;
    values.nextInteger();
    low = first.seqLow + values.low;
    id.seqLow = low >>> 0;
    id.seqHigh = (first.seqHigh + values.high + (low >= TWO_32 ? 1 : 0)) >>> 0;
    if ((this.flags & SAME_FIELDS) !== 0) {
      this.fields = this.masterFields;
      this.names.p = this.namesAt;
      this.rest = this.fields + 1;
    } else {
      this.fields = values.nextInteger();
      this.rest = 2 * this.fields + 1;
    }
  }

  /** Reads the name of the next field, and returns the reader whose registers contain it. */
  readName(): ElementReader {
    if ((this.flags & SAME_FIELDS) !== 0) {
      this.names.next();
      return this.names;
    }
    this.rest--;
    this.values.next();
    return this.values;
  }

  /** Reads the value of the field whose name was just read, and returns the reader whose registers contain it. */
  readValue(): ElementReader {
    this.rest--;
    this.values.next();
    return this.values;
  }
}
