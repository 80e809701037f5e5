/**
 * Finds the rows of a table that are near a query: with the HNSW graph (Algorithm 5, K-NN-SEARCH, of Malkov and
 * Yashunin) where that is faster, and otherwise with an exact scan.
 *
 *   scan the pending rows ──► search the graph ──► visit the ef nearest ──► enough beyond the limit? ── yes: done
 *                                    ▲                                              │ no
 *                                    └──── increase ef, while faster than a scan ◄──┴──► scan all rows
 *
 * The search does not handle counts, filters or ranges itself. The visitor expresses them through its distance limit,
 * so none of them causes too few results. Pending rows are scanned first, because a row that becomes linked meanwhile
 * is then found in the graph.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../engine/api/budget.ts';
import { afterEachServer } from '../../env/module-state.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
import type { Metric } from './distances.ts';
import { GRAPH, GROUP_ROWS, GROUP_SHIFT, rowOfLink } from './graph-layout.ts';
import { type Kernel, SLOT, threadKernel } from './kernel.ts';
import { BYTES_PER_VISITED_ROW, efForLayer, LayerSearch, type Neighbors } from './layer-search.ts';
import type { OpenGraph } from './open-graph.ts';
import { RowDistances } from './row-distances.ts';
import type { TimeSlice } from './time-slice.ts';
import type { VectorRows } from './vector-rows.ts';
import { type ScanVisitor, VectorScan } from './vector-scan.ts';

/** The ef of an exact search, which never uses a graph. */
export const EXACT = Number.POSITIVE_INFINITY;
/** A graph search costs about as much per unit of ef as scanning this many rows. */
const SCANNED_ROWS_PER_EF = 32;
const MIN_EF = 8;
const MAX_GRAPH_EF = 8192;
/** ef is large enough if this share of the ef nearest rows, consecutively, are beyond the limit. */
const BEYOND_SHARE = 1 / 4;
/** The bit masks of this many rows are searched for pending rows between two checks of the time slice. */
const ROWS_PER_LOOK = 16_384;
const NANOS = { look: 1500, best: 200 } as const;
const BYTES_PER_VISITED_GROUP = 48;
/** A LayerSearch whose arrays have grown beyond this capacity is not reused for the next search. */
const MAX_SPARE_CAPACITY = 16_384;

type Work<Result = void> = Generator<void, Result, void>;

export interface SearchVisitor extends ScanVisitor {
  /**
   * A visitor that defers the processing of visits must process them here, so that `limit` reflects all visits so far.
   */
  settle?(): void;
}

export interface SearchOptions {
  /** The initial ef of the graph search, or EXACT. */
  readonly ef: number;
  /**
   * The graph search continues until its rows exceed the limit by this share of the limit (EPSILON of range queries).
   */
  readonly margin?: number;
  /** The budget to which the heap memory of the search is charged. */
  readonly budget: Pick<Budget, 'hold' | 'release'>;
  readonly kernel?: Kernel;
}

let spareLayerSearch: LayerSearch | null = null;
afterEachServer(() => (spareLayerSearch = null));

/**
 * One query. It searches tables one after another, each in steps between which the table may change, and visits no row
 * of a table twice. A scan visits all rows within the limit; a graph search can miss some.
 */
export class VectorSearch implements ScanVisitor {
  private readonly query: Float64Array;
  private readonly options: SearchOptions;
  private readonly kernel: Kernel;
  private readonly scan: VectorScan;
  private work: Work | null = null;
  /**
   * Maps a group to the bit mask of its visited rows. Visits are recorded only while a later phase of the search could
   * reach the row again.
   */
  private readonly visited = new Map<number, number>();
  private recordsVisits = false;
  private heldBytes = 0;
  /** The arguments of the current step. */
  private rows!: VectorRows;
  private root: Handle = 0;
  private timeSlice!: TimeSlice;
  private visitor!: SearchVisitor;

  /** `query` must have only finite components, and must not change afterwards. */
  constructor(metric: Metric, query: Float64Array, options: SearchOptions) {
    this.query = query;
    this.options = options;
    this.kernel = options.kernel ?? threadKernel();
    this.scan = new VectorScan(metric, query, this.kernel);
  }

  /**
   * Searches until the time slice ends. Returns true when the table is finished; the next call then starts on another
   * table. The latch must be held or shared. Propagates errors of the budget and the visitor.
   */
  step(rows: VectorRows, root: Handle, timeSlice: TimeSlice, visitor: SearchVisitor): boolean {
    [this.rows, this.root, this.timeSlice, this.visitor] = [rows, root, timeSlice, visitor];
    this.scan.open(rows, root);
    this.work ??= this.search();
    if (this.work.next().done !== true) return false;
    this.work = null;
    this.visited.clear();
    this.options.budget.release(this.heldBytes);
    this.heldBytes = 0;
    return true;
  }

  get limit(): number {
    return this.visitor.limit;
  }

  visit(row: number, lowerBound: number): number {
    const group = row >> GROUP_SHIFT;
    const bit = 1 << (row % GROUP_ROWS);
    const mask = this.visited.get(group) ?? 0;
    if ((mask & bit) !== 0) return 0;
    if (this.recordsVisits) {
      if (mask === 0) this.hold(BYTES_PER_VISITED_GROUP);
      this.visited.set(group, mask | bit);
    }
    return this.visitor.visit(row, lowerBound);
  }

  private hold(bytes: number): void {
    this.options.budget.hold(bytes);
    this.heldBytes += bytes;
  }

  private *search(): Work {
    const graph = this.rows.openGraph(this.root);
    const ef = Math.max(this.options.ef, MIN_EF);
    this.recordsVisits = graph !== null && isGraphFaster(graph, ef);
    if (graph !== null && this.recordsVisits) {
      const restarts = graph.get(GRAPH.restarts);
      if (graph.get(GRAPH.pending) > 0) yield* this.scanPending(graph);
      if ((yield* this.searchGraph(ef)) && this.rows.openGraph(this.root)!.get(GRAPH.restarts) === restarts) return;
      this.recordsVisits = false;
    }
    yield* this.scanRows(0, Number.POSITIVE_INFINITY);
  }

  private *scanRows(row: number, end: number): Work {
    for (;;) {
      row = this.scan.scan(row, end, this.timeSlice, this);
      if (row >= end) return;
      yield;
    }
  }

  private *scanPending(graph: OpenGraph): Work {
    const end = graph.groups * GROUP_ROWS;
    for (let row = 0; row < end;) {
      const lookEnd = Math.min(end, row + ROWS_PER_LOOK);
      const first = graph.nextRow(row, lookEnd, true);
      const looked = first - row;
      const last = graph.nextRow(first, lookEnd, false);
      row = this.scan.scan(first, last, this.timeSlice, this);
      if (!this.timeSlice.isOver((NANOS.look * looked) / ROWS_PER_LOOK)) continue;
      yield;
      graph = this.rows.openGraph(this.root)!;
    }
  }

  /**
   * Searches the graph from the top layer down, and increases ef in layer 0 until the results suffice. Returns false if
   * the caller must fall back to a scan.
   */
  private *searchGraph(ef: number): Work<boolean> {
    const layerSearch = spareLayerSearch ?? new LayerSearch();
    spareLayerSearch = null;
    const space = new RowDistances(this.kernel, this.rows, this.root);
    const origin = Buffer.from(this.rows.rowFor(this.root, this.query));
    const open = (): OpenGraph => {
      const graph = this.rows.openGraph(this.root)!;
      space.open(this.root);
      space.put(SLOT.origin, origin);
      layerSearch.open(graph, space);
      return graph;
    };
    let graph = open();
    let near: Neighbors = { links: [], distances: [] };
    let layer = space.isMeasurable(SLOT.origin) ? graph.topLayer() : -1;
    let isEnough = false;
    let heldBytes = 0;
    for (let isNewLayer = true; layer >= 0 && !isEnough && isGraphFaster(graph, ef);) {
      const growth = Math.max(0, Math.min(ef * graph.m, graph.linked) * BYTES_PER_VISITED_ROW - heldBytes);
      this.options.budget.hold(growth);
      heldBytes += growth;
      if (isNewLayer) layerSearch.enter(layer, efForLayer(layer, ef), near);
      else layerSearch.increaseEf(ef);
      for (; !layerSearch.advance(this.timeSlice); graph = open()) yield;
      near = layerSearch.takeBest();
      isNewLayer = layer > 0;
      if (isNewLayer) layer--;
      else if (near.links.length < ef) break;
      else {
        isEnough = yield* this.visitBest(near.links);
        ef *= this.limit === Number.POSITIVE_INFINITY ? 4 : 2;
        if (!isEnough) graph = open();
      }
    }
    layerSearch.clear();
    this.options.budget.release(heldBytes);
    if (layerSearch.capacity <= MAX_SPARE_CAPACITY) spareLayerSearch = layerSearch;
    return isEnough;
  }

  /**
   * Visits the nearest rows of a graph search, nearest first. Returns true if enough of them are beyond the limit
   * (BEYOND_SHARE).
   */
  private *visitBest(links: readonly number[]): Work<boolean> {
    const { margin = 0 } = this.options;
    let beyond = 0;
    this.visitor.settle?.();
    for (const link of links) {
      const bound = this.scan.boundOf(rowOfLink(link));
      const { limit } = this;
      let nanos: number = NANOS.best;
      if (bound !== null && !(bound > limit)) {
        nanos += this.visit(rowOfLink(link), bound) + this.scan.visitNanos;
        this.visitor.settle?.();
      }
      if (bound !== null) beyond = bound > limit + (margin && Math.abs(limit) * margin) ? beyond + 1 : 0;
      if (beyond >= links.length * BEYOND_SHARE) return true;
      if (this.timeSlice.isOver(nanos)) yield;
    }
    return false;
  }
}

/** Returns true if a graph search with this ef is faster than a scan of the linked rows. */
function isGraphFaster({ linked }: OpenGraph, ef: number): boolean {
  return linked >= FEATURE_THRESHOLDS.minGraphRows && ef <= MAX_GRAPH_EF && ef * SCANNED_ROWS_PER_EF < linked;
}
