/**
 * The search in one layer of an HNSW graph (Algorithm 2, SEARCH-LAYER, of Malkov and Yashunin). It finds the ef rows
 * nearest to the query in SLOT.origin, and can pause between steps.
 */
import { afterEachServer } from '../../env/module-state.ts';
import { GROUP_ROWS, MAX_M, rowOfLink } from './graph-layout.ts';
import { SLOT } from './kernel.ts';
import type { OpenGraph } from './open-graph.ts';
import type { RowDistances } from './row-distances.ts';
import type { TimeSlice } from './time-slice.ts';

/** The memory that a LayerSearch needs for each visited row, including the unused capacity of its arrays. */
export const BYTES_PER_VISITED_ROW = 48;
const MIN_UPPER_LAYER_EF = 8;
const FIRST_CAPACITY = 256;
const NANOS_PER_LIST = 300;

/** Links with their distances from one row, nearest first. */
export interface Neighbors {
  readonly links: number[];
  readonly distances: number[];
}

/**
 * Returns the ef for a layer that only supplies entry points for the next layer, given the `ef` of layer 0. The paper
 * uses 1 there, but distances give little guidance between clusters, so a greedy search would often end in the wrong
 * cluster.
 */
export function efForLayer(layer: number, ef: number): number {
  return layer === 0 ? ef : Math.max(MIN_UPPER_LAYER_EF, Math.ceil(ef / (6 * layer)));
}

function doubled<Numbers extends Int32Array | Float64Array>(numbers: Numbers): Numbers {
  const longer = new (numbers.constructor as new (length: number) => Numbers)(2 * numbers.length);
  longer.set(numbers);
  return longer;
}

/** A binary min-heap of integers with numeric keys. Unlike TopK, it allocates no object per item. */
class Heap {
  size = 0;
  keys = new Float64Array(FIRST_CAPACITY);
  items = new Int32Array(FIRST_CAPACITY);

  push(key: number, item: number): void {
    if (this.size === this.keys.length) [this.keys, this.items] = [doubled(this.keys), doubled(this.items)];
    const { keys, items } = this;
    let at = this.size++;
    for (let parent = (at - 1) >> 1; at > 0 && keys[parent] > key; at = parent, parent = (at - 1) >> 1) {
      keys[at] = keys[parent];
      items[at] = items[parent];
    }
    keys[at] = key;
    items[at] = item;
  }

  replaceFirst(key: number, item: number): void {
    const { keys, items, size } = this;
    let at = 0;
    for (let child = 1; child < size; at = child, child = 2 * at + 1) {
      if (child + 1 < size) child += +(keys[child + 1] < keys[child]);
      if (keys[child] >= key) break;
      keys[at] = keys[child];
      items[at] = items[child];
    }
    keys[at] = key;
    items[at] = item;
  }

  pop(): number {
    const item = this.items[0];
    this.size--;
    this.replaceFirst(this.keys[this.size], this.items[this.size]);
    return item;
  }
}

/**
 * The visited set of the search `bitsOwner`: bit `row + 1` is set for each visited row, and bit 0, which is always set,
 * represents the empty link. All searches of a thread share this bit set, and `open` rebuilds it when another search
 * has used it.
 */
let visitedBits = new Int32Array(0);
let bitsOwner: LayerSearch | null = null;
afterEachServer(() => ([visitedBits, bitsOwner] = [new Int32Array(0), null]));
/** Scratch arrays for the unvisited rows of one neighbor list. */
const fresh = {
  links: new Int32Array(2 * MAX_M),
  rows: new Int32Array(2 * MAX_M),
  distances: new Float64Array(2 * MAX_M),
};

/**
 * The state of one layer search. It keeps only links between steps, so the graph may change meanwhile. Each step must
 * begin with `open`.
 */
export class LayerSearch {
  private graph!: OpenGraph;
  private space!: RowDistances;
  private layer = 0;
  private ef = 0;
  /**
   * The number of rows visited in this layer. `links` and `distances` describe them; a link is negated once the row's
   * neighbor list has been read.
   */
  private visited = 0;
  private links = new Int32Array(FIRST_CAPACITY);
  private distances = new Float64Array(FIRST_CAPACITY);
  /**
   * Both heaps contain indexes of visited rows. `candidates` (C in the paper) contains the rows whose neighbor lists
   * are still to be read. `best` (W) contains the ef nearest rows, keyed by negated distance.
   */
  private readonly candidates = new Heap();
  private readonly best = new Heap();

  get capacity(): number {
    return this.links.length;
  }

  open(graph: OpenGraph, space: RowDistances): void {
    this.graph = graph;
    this.space = space;
    const words = Math.ceil((graph.groups * GROUP_ROWS + 1) / 32);
    if (visitedBits.length < words) [visitedBits, bitsOwner] = [new Int32Array(2 * words).fill(1, 0, 1), null];
    if (bitsOwner === this) return;
    bitsOwner?.unmark();
    bitsOwner = this;
    for (let i = 0; i < this.visited; i++) mark(Math.abs(this.links[i]));
  }

  /** Empties the visited set and both heaps. */
  clear(): void {
    if (bitsOwner === this) this.unmark();
    this.visited = this.candidates.size = this.best.size = 0;
  }

  private unmark(): void {
    for (let i = 0; i < this.visited; i++) visitedBits[Math.abs(this.links[i]) >>> 7] = 0;
    visitedBits[0] = 1;
  }

  /**
   * Starts the search in a layer. The entry points are `from`, the nearest rows of the layer above. The layer's first
   * linked row is added if `from` is empty, and always in layer 0, where it lets the search escape a component that
   * removals have disconnected.
   */
  enter(layer: number, ef: number, from: Neighbors): void {
    this.clear();
    this.layer = layer;
    this.ef = ef;
    for (const [i, link] of from.links.entries()) if (mark(link)) this.add(link, from.distances[i]);
    const first = layer === 0 || this.visited === 0 ? this.graph.firstLinked(layer) : -1;
    if (first < 0 || !mark(this.graph.linkTo(first))) return;
    this.space.load(SLOT.other, first);
    this.add(this.graph.linkTo(first), this.space.between(SLOT.origin, SLOT.other));
  }

  /** Increases ef, so that `advance` continues in this layer. Rebuilds both heaps from the visited rows. */
  increaseEf(ef: number): void {
    this.ef = ef;
    this.candidates.size = this.best.size = 0;
    for (let i = 0; i < this.visited; i++) this.offer(i);
  }

  /**
   * Expands the nearest candidate until no candidate is closer than the farthest of the ef best rows. Returns false if
   * the time slice ends first.
   */
  advance(timeSlice: TimeSlice): boolean {
    const { candidates, best } = this;
    while (candidates.size > 0 && !(best.size === this.ef && candidates.keys[0] > -best.keys[0])) {
      const index = candidates.pop();
      const link = this.links[index];
      this.links[index] = -link;
      const count = this.graph.isCurrent(link) ? this.readList(rowOfLink(link)) : 0;
      if (timeSlice.isOver(NANOS_PER_LIST + count * this.space.nanos)) return false;
    }
    return true;
  }

  /** Removes and returns the nearest rows found. Call `widen` or `enter` before the next `advance`. */
  takeBest(): Neighbors {
    const links: number[] = [];
    const distances: number[] = [];
    while (this.best.size > 0) {
      const index = this.best.pop();
      links.push(Math.abs(this.links[index]));
      distances.push(this.distances[index]);
    }
    return { links: links.reverse(), distances: distances.reverse() };
  }

  /** Visits the neighbors of a row, and returns how many of them were not visited before. */
  private readList(from: number): number {
    const { graph, layer } = this;
    const { links, rows, distances } = fresh;
    const start = graph.openList(from, layer);
    const { list } = graph;
    const bits = visitedBits;
    // Collects the unvisited links without a branch, because the CPU cannot predict whether a row was visited.
    let unvisited = 0;
    for (let at = start, end = start + graph.listSize(layer); at < end; at++) {
      const link = list[at];
      links[unvisited] = link;
      unvisited += ~(bits[link >>> 7] >> (link >>> 2)) & 1;
    }
    let count = 0;
    for (let i = 0; i < unvisited; i++) {
      const link = links[i];
      const row = rowOfLink(link);
      if (graph.linkTo(row) !== link || !mark(link)) continue;
      links[count] = link;
      rows[count++] = row;
    }
    this.space.measure(SLOT.origin, rows, count, distances);
    for (let i = 0; i < count; i++) this.add(links[i], distances[i]);
    return count;
  }

  private add(link: number, distance: number): void {
    if (this.visited === this.links.length)
      [this.links, this.distances] = [doubled(this.links), doubled(this.distances)];
    this.links[this.visited] = link;
    this.distances[this.visited] = distance;
    this.offer(this.visited++);
  }

  private offer(index: number): void {
    const { best } = this;
    const distance = this.distances[index];
    if (best.size < this.ef) best.push(-distance, index);
    else if (-distance > best.keys[0]) best.replaceFirst(-distance, index);
    else return;
    if (this.links[index] > 0) this.candidates.push(distance, index);
  }
}

/** Adds the target of a link to the visited set. Returns false if the row was already visited. */
function mark(link: number): boolean {
  const word = visitedBits[link >>> 7];
  const bit = 1 << (link >>> 2);
  visitedBits[link >>> 7] = word | bit;
  return (word & bit) === 0;
}
