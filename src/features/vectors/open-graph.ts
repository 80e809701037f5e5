/**
 * A view of a graph (graph-layout.ts) during one latch acquisition. The latch may be shared, so other threads can
 * change links and take pending rows meanwhile. Nothing else changes: no row is added or removed, and no block moves.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, type WordIn, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import {
  ALL_ROWS,
  defaultLevelOf,
  GRAPH,
  GROUP,
  GROUP_ROWS,
  GROUP_SHIFT,
  GROUP_WORDS,
  LEVEL_BITS,
  MAX_LEVEL,
  RESTORED,
  rowInLayer,
  rowOfLink,
} from './graph-layout.ts';

const lowestBit = (mask: number): number => 31 - Math.clz32(mask & -mask);

/** Yields the graphs of an arena. The latch must be held or shared. */
export function* graphsOf(arena: Arena): Generator<OpenGraph> {
  for (let handle = arena.anchor; handle !== 0;) {
    const graph = new OpenGraph(arena, handle);
    yield graph;
    handle = graph.get(GRAPH.next);
  }
}

/** Accessor for one graph. It caches addresses, so it must not be used after the latch is released. */
export class OpenGraph {
  readonly m: number;
  readonly groups: number;
  /** The arena segment that contains the neighbor list of the last `openList` call. */
  list: Int32Array;
  private readonly arena: Arena;
  private readonly own: Int32Array;
  private readonly ownAt: number;
  private readonly directory: Int32Array;
  private readonly directoryAt: number;
  /**
   * The arena segment of the block GRAPH.restored, the index of its first per-row word, and the number of per-row
   * words.
   */
  private readonly restored: Int32Array;
  private readonly restoredAt: number;
  private readonly restoredRows: number;
  /** The handle of the graph's block. */
  readonly handle: Handle;

  constructor(arena: Arena, graph: Handle) {
    this.arena = arena;
    this.list = this.own = arena.i32[segmentOf(graph)];
    this.ownAt = wordIndex(graph);
    this.m = this.get(GRAPH.m);
    this.groups = this.get(GRAPH.groups);
    const directory = this.get(GRAPH.directory);
    this.directory = arena.i32[segmentOf(directory)];
    this.directoryAt = wordIndex(directory);
    const restored = this.get(GRAPH.restored);
    this.restored = arena.i32[segmentOf(restored)];
    this.restoredAt = wordIndex(restored) + RESTORED.headerWords;
    this.restoredRows = restored && this.restored[this.restoredAt - RESTORED.headerWords + RESTORED.rows];
    this.handle = graph;
  }

  /** Returns one of the words of GRAPH. */
  get<Field extends number>(word: Field): WordIn<Field> {
    return this.own[this.ownAt + word] as WordIn<Field>;
  }

  /** A number that is unique among all graphs of the process. */
  get identity(): number {
    return this.get(GRAPH.thread) * 2 ** 32 + (this.get(GRAPH.serial) >>> 0);
  }

  get linked(): number {
    return this.get(GRAPH.rows) - this.get(GRAPH.pending);
  }

  /** The approximate number of rows that await insertion or the repair sweep. It is 0 if there is no work. */
  get backlog(): number {
    const unswept = Math.min(this.linked, Math.max(0, this.get(GRAPH.sweepLeft)) * GROUP_ROWS);
    return this.get(GRAPH.pending) - this.get(GRAPH.loose) + unswept;
  }

  /** Changes GRAPH.phase atomically. Returns false if the phase is not `from`. */
  changePhase(from: number, to: number): boolean {
    return Atomics.compareExchange(this.own, this.ownAt + GRAPH.phase, from, to) === from;
  }

  // ---- rows

  private restoredWordOf(row: number): number {
    return row < this.restoredRows ? this.restored[this.restoredAt + row] : 0;
  }

  private get restoredUpperRows(): number {
    return this.restoredRows && this.restored[this.restoredAt - RESTORED.headerWords + RESTORED.upperRows];
  }

  /** Returns the highest layer that contains a row. */
  levelOf(row: number): number {
    const word = this.restoredWordOf(row);
    return word === 0 ? defaultLevelOf(row) : word & ((1 << LEVEL_BITS) - 1);
  }

  private entryOf(row: number): number {
    return this.directoryAt + (row >> GROUP_SHIFT) * GROUP_WORDS;
  }

  /** Returns a link to the current generation of a row, or 0 if the row is absent. */
  linkTo(row: number): number {
    const at = this.entryOf(row);
    const place = row & (GROUP_ROWS - 1);
    if (((this.directory[at + GROUP.present] >> place) & 1) === 0) return 0;
    return ((row + 1) << 2) | ((this.directory[at + GROUP.generations] >> (2 * place)) & 3);
  }

  /** Returns true if a nonzero link is not stale: its row is present and still has the link's generation. */
  isCurrent(link: number): boolean {
    return this.linkTo(rowOfLink(link)) === link;
  }

  /**
   * Returns the bit mask of the linked rows of a group. The load is atomic so that it is ordered before later reads of
   * those rows' neighbor lists (rule "plain accesses keep no order").
   */
  private linkedIn(group: number): number {
    const at = this.directoryAt + group * GROUP_WORDS;
    const present = this.directory[at + GROUP.present] & ALL_ROWS;
    return present && present & ~Atomics.load(this.directory, at + GROUP.pending);
  }

  isLinked(row: number): boolean {
    const group = row >> GROUP_SHIFT;
    return group < this.groups && ((this.linkedIn(group) >> (row & (GROUP_ROWS - 1))) & 1) !== 0;
  }

  /** Returns the first linked row of a layer, which serves as the layer's entry point, or -1. */
  firstLinked(layer: number): number {
    if (layer === 0) {
      for (let group = 0; group < this.groups; group++) {
        const linked = this.linkedIn(group);
        if (linked !== 0) return group * GROUP_ROWS + lowestBit(linked);
      }
      return -1;
    }
    for (let at = this.restoredAt + this.restoredRows, end = at + this.restoredUpperRows; at < end; at++) {
      const row = this.restored[at];
      if (this.levelOf(row) < layer) break;
      if (this.isLinked(row)) return row;
    }
    for (let index = 0; index * GROUP_ROWS ** (layer - 1) < this.groups; index++) {
      const row = rowInLayer(layer, index);
      if (this.isLinked(row) && this.restoredWordOf(row) === 0) return row;
    }
    return -1;
  }

  /** Returns the highest layer that contains a linked row, or -1. */
  topLayer(): number {
    let layer = this.linked === 0 ? -1 : MAX_LEVEL;
    while (layer >= 0 && this.firstLinked(layer) < 0) layer--;
    return layer;
  }

  /** Returns the first row in [row, end) whose pending state equals `isPending`, or `end` if there is none. */
  nextRow(row: number, end: number, isPending: boolean): number {
    const flip = isPending ? 0 : ALL_ROWS;
    for (; row < end; row = (row | (GROUP_ROWS - 1)) + 1) {
      const mask = ((this.directory[this.entryOf(row) + GROUP.pending] & ALL_ROWS) ^ flip) >> (row & (GROUP_ROWS - 1));
      if (mask !== 0) return Math.min(end, row + lowestBit(mask));
    }
    return end;
  }

  // ---- neighbor lists

  /** Returns the capacity of a neighbor list in a layer. Any position in a list may be 0 (unused). */
  listSize(layer: number): number {
    return layer === 0 ? 2 * this.m : this.m;
  }

  /**
   * Sets `list`, and returns the index in `list` at which the row's neighbor list starts. The row must be present and
   * belong to that layer.
   */
  openList(row: number, layer: number): number {
    if (layer > 0 && this.restoredWordOf(row) !== 0) {
      const index = (this.restoredWordOf(row) >>> LEVEL_BITS) - 1 + layer - 1;
      this.list = this.restored;
      return this.restoredAt + this.restoredRows + this.restoredUpperRows + index * this.m;
    }
    const block = this.directory[this.entryOf(row) + GROUP.block] as Handle;
    this.list = this.arena.i32[segmentOf(block)];
    const before = layer === 0 ? 2 * (row & (GROUP_ROWS - 1)) : 2 * GROUP_ROWS + layer - 1;
    return wordIndex(block) + before * this.m;
  }

  /** Returns the links of a present row in a layer, without the stale ones. */
  linksOf(row: number, layer: number): number[] {
    const links: number[] = [];
    for (let at = this.openList(row, layer), end = at + this.listSize(layer); at < end; at++) {
      const link = this.list[at];
      if (link !== 0 && this.isCurrent(link)) links.push(link);
    }
    return links;
  }

  // ---- operations of the builders

  /** Atomically claims a pending row of a group that no other thread has taken. Returns the row, or -1. */
  takeRowIn(group: number): number {
    const at = this.directoryAt + group * GROUP_WORDS + GROUP.pending;
    for (;;) {
      const word = this.directory[at];
      const free = word & ~(word >>> GROUP_ROWS) & ALL_ROWS;
      if (free === 0) return -1;
      if (Atomics.compareExchange(this.directory, at, word, word | ((free & -free) << GROUP_ROWS)) !== word) continue;
      this.own[this.ownAt + GRAPH.cursor] = group;
      return group * GROUP_ROWS + lowestBit(free);
    }
  }

  /** Returns true if a builder has taken a row, and the row is neither linked nor loose yet. */
  isTaken(row: number): boolean {
    const at = this.entryOf(row);
    const taken = this.directory[at + GROUP.pending] & ~this.directory[at + GROUP.present];
    return ((taken >>> GROUP_ROWS) & (1 << (row & (GROUP_ROWS - 1)))) !== 0;
  }

  /** Marks a row as linked, after a builder has inserted it or the graph cache has restored its lists. */
  setLinked(row: number): void {
    if (!this.endPending(row)) return;
    Atomics.sub(this.own, this.ownAt + GRAPH.pending, 1);
    Atomics.add(this.own, this.ownAt + GRAPH.changes, 1);
  }

  /**
   * Marks a taken row as the first linked row of an empty graph. Returns false if another row is already linked; the
   * caller must then insert the row normally.
   */
  setFirst(row: number): boolean {
    const rows = this.get(GRAPH.rows);
    if (Atomics.compareExchange(this.own, this.ownAt + GRAPH.pending, rows, rows - 1) !== rows) return false;
    this.endPending(row);
    return true;
  }

  /**
   * Clears the pending and taken bits of a row. Returns false if another thread cleared them first. Two threads can
   * work on the same row if its generation wrapped around while one of them paused.
   */
  private endPending(row: number): boolean {
    const bit = 1 << (row & (GROUP_ROWS - 1));
    return (Atomics.and(this.directory, this.entryOf(row) + GROUP.pending, ~(bit | (bit << GROUP_ROWS))) & bit) !== 0;
  }

  /** Marks a taken row as loose: it stays out of the graph, and searches scan it, until it is written again. */
  setLoose(row: number): void {
    const bit = 1 << (GROUP_ROWS + (row & (GROUP_ROWS - 1)));
    if ((Atomics.or(this.directory, this.entryOf(row) + GROUP.present, bit) & bit) === 0)
      Atomics.add(this.own, this.ownAt + GRAPH.loose, 1);
  }

  /** Claims the next group of the repair sweep. Returns -1 if no group is left. */
  takeSweptGroup(): number {
    if (this.get(GRAPH.sweepLeft) <= 0 || Atomics.sub(this.own, this.ownAt + GRAPH.sweepLeft, 1) <= 0) return -1;
    return (Atomics.add(this.own, this.ownAt + GRAPH.sweepCursor, 1) >>> 0) % this.groups;
  }
}
