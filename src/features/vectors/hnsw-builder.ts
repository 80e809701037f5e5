/**
 * Inserts pending rows into HNSW graphs (Algorithm 1, INSERT, of Malkov and Yashunin), and finds new neighbors for rows
 * that have lost many. The builder allocates nothing in the arena and changes one link at a time, with
 * compare-and-swap. So several threads can build concurrently under a shared latch while searches run.
 */
import { GRAPH, GROUP_ROWS, MAX_M, PHASE, rowOfLink } from './graph-layout.ts';
import { type Kernel, SLOT, threadKernel } from './kernel.ts';
import { efForLayer, LayerSearch, type Neighbors } from './layer-search.ts';
import { graphsOf, type OpenGraph } from './open-graph.ts';
import { RowDistances } from './row-distances.ts';
import type { TimeSlice } from './time-slice.ts';
import type { VectorRows } from './vector-rows.ts';

/** The repair sweep finds new neighbors for a row when this share of the links in one of its lists is stale. */
const MAX_STALE_SHARE = 1 / 3;
/** A full neighbor list is pruned to this share of its capacity, so that the next links fit without pruning. */
const PRUNED_SHARE = 7 / 8;
/**
 * A row stays loose (outside the graph) if this many of its nearest neighbors, or M / 2 if that is less, are
 * indistinguishable from it after quantization. More near-duplicates would fill each other's neighbor lists, so that a
 * search could neither leave them nor reach all of them.
 */
const MAX_NEAR_DUPLICATES = 8;
const GROUPS_PER_LOOK = 1024;
/**
 * A builder stays with one graph for this many jobs, so that the graph's rows stay in the CPU cache and the list of
 * graphs is seldom traversed.
 */
const JOBS_PER_GRAPH = 128;
const NANOS = { look: 2000, job: 5000 } as const;

type Work<Result = void> = Generator<void, Result, void>;

const measured = { rows: new Int32Array(2 * MAX_M + 1), distances: new Float64Array(2 * MAX_M + 1) };

/**
 * One thread's insertion and repair work on the graphs of one arena. The work can pause every few microseconds, and
 * keeps only links, but no handles, across a pause. A row whose insertion has begun is marked as taken, so only this
 * builder can finish it.
 */
export class HnswBuilder {
  /** The sum of OpenGraph.backlog over the graphs that may be linked, when the builder last selected a graph. */
  backlog = 0;
  /** True if the graph cache contains files. New graphs are then left to the cache. The caller sets it. */
  hasSavedGraphs = false;
  private readonly rows: VectorRows;
  private readonly kernel: Kernel;
  private readonly layerSearch = new LayerSearch();
  /** The current job, on the graph with `identity`, or null. A job returns false if it found nothing to do. */
  private job: Work<boolean> | null = null;
  private identity = -1;
  private jobsLeft = 0;
  /** The number of consecutive jobs that found nothing to do, because other threads had taken the remaining rows. */
  private idleJobs = 0;
  /** The link to the row that the job works on, or 0, and a copy of that row's bytes. */
  private subject = 0;
  private origin: Buffer | null = null;
  private graph!: OpenGraph;
  private space!: RowDistances;
  private timeSlice!: TimeSlice;

  constructor(rows: VectorRows, kernel: Kernel = threadKernel()) {
    this.rows = rows;
    this.kernel = kernel;
  }

  /** True while a job is in progress, which only this builder can finish. */
  get isBusy(): boolean {
    return this.job !== null;
  }

  /**
   * Works until the time slice ends. Returns false if no work is left for this builder. If `beginsMore` is false, only
   * finishes the current job. The latch must be held or shared, and no operation may be open.
   */
  step(timeSlice: TimeSlice, beginsMore = true): boolean {
    this.timeSlice = timeSlice;
    if ((this.job !== null || this.jobsLeft > 0) && !this.reopen()) [this.job, this.jobsLeft] = [null, 0];
    do {
      if (this.job === null && !(beginsMore && this.begin())) return false;
      const result = this.job!.next();
      if (result.done !== true) return true;
      this.job = null;
      this.idleJobs = result.value ? 0 : this.idleJobs + 1;
    } while (!timeSlice.isOver(NANOS.job));
    return true;
  }

  /** Returns false while the graph cache may still restore a graph. Claims a new graph if the cache is empty. */
  private mayLink(graph: OpenGraph): boolean {
    if (graph.get(GRAPH.phase) === PHASE.new && !this.hasSavedGraphs) graph.changePhase(PHASE.new, PHASE.linking);
    return graph.get(GRAPH.phase) === PHASE.linking;
  }

  /** Starts a job. Returns false if no graph has work for this builder. */
  private begin(): boolean {
    if (!(this.jobsLeft > 0 && this.idleJobs === 0 && this.graph.backlog > 0) && !this.openNext()) return false;
    this.jobsLeft--;
    this.job = this.repairOrInsertNext();
    return true;
  }

  /**
   * Selects the next graph with a backlog, round-robin. Returns false if there is none, or if the last job on each
   * found nothing to do.
   */
  private openNext(): boolean {
    this.jobsLeft = 0;
    const waiting = [...graphsOf(this.rows.arena)].filter((graph) => graph.backlog > 0 && this.mayLink(graph));
    this.backlog = waiting.reduce((sum, { backlog }) => sum + backlog, 0);
    if (this.idleJobs >= waiting.length) {
      this.idleJobs = 0;
      return false;
    }
    const graph = waiting[(waiting.findIndex(({ identity }) => identity === this.identity) + 1) % waiting.length];
    if (graph.identity !== this.identity) this.space = new RowDistances(this.kernel, this.rows, graph.get(GRAPH.table));
    this.identity = graph.identity;
    this.subject = 0;
    this.jobsLeft = JOBS_PER_GRAPH;
    this.open(graph);
    return true;
  }

  /** Opens the current graph again after a pause. Returns false if the graph was deleted. */
  private reopen(): boolean {
    const graph = graphsOf(this.rows.arena).find(({ identity }) => identity === this.identity);
    if (graph === undefined) return false;
    this.open(graph);
    if (this.subject !== 0) this.space.put(SLOT.origin, this.origin!);
    return true;
  }

  private open(graph: OpenGraph): void {
    this.graph = graph;
    this.space.open(graph.get(GRAPH.table));
    this.layerSearch.open(graph, this.space);
  }

  /**
   * One job: repairs the next group of the sweep, or else inserts one pending row. Repairs come first, because an
   * insertion finds its neighbors through the links of existing rows. Returns false if there was nothing to do.
   */
  private *repairOrInsertNext(): Work<boolean> {
    const swept = this.graph.takeSweptGroup();
    if (swept >= 0) {
      for (let row = swept * GROUP_ROWS; row < (swept + 1) * GROUP_ROWS; row++)
        if (this.graph.isLinked(row) && this.needsRepair(row)) yield* this.linkUnlessChanged(row, false);
      return true;
    }
    for (let looked = 0, first = this.graph.get(GRAPH.cursor); looked < this.graph.groups;) {
      const row = this.graph.takeRowIn((first + looked) % this.graph.groups);
      if (row >= 0) {
        yield* this.linkUnlessChanged(row, true);
        return true;
      }
      if (++looked % GROUPS_PER_LOOK === 0 && this.timeSlice.isOver(NANOS.look)) yield;
    }
    return false;
  }

  private needsRepair(row: number): boolean {
    const { graph } = this;
    for (let layer = graph.levelOf(row); layer >= 0; layer--) {
      let [all, stale] = [0, 0];
      for (let at = graph.openList(row, layer), end = at + graph.listSize(layer); at < end; at++) {
        const link = graph.list[at];
        if (link !== 0) all++;
        if (link !== 0 && !graph.isCurrent(link)) stale++;
      }
      if (stale > 0 && stale >= all * MAX_STALE_SHARE) return true;
    }
    return false;
  }

  /** Links a row, and aborts if the row is overwritten or removed during a pause. */
  private *linkUnlessChanged(row: number, isNew: boolean): Work {
    this.subject = this.graph.linkTo(row);
    this.space.load(SLOT.origin, row);
    this.origin = this.space.copyOf(SLOT.origin);
    for (const _ of this.link(row, isNew)) {
      yield;
      if (!this.graph.isCurrent(this.subject) || (isNew && !this.graph.isTaken(row))) break;
    }
    this.subject = 0;
  }

  private *link(row: number, isNew: boolean): Work {
    let chosen = this.space.isMeasurable(SLOT.origin) ? yield* this.findNeighbors(row, isNew) : null;
    while (isNew && chosen?.[0].length === 0) {
      for (let layer = this.graph.levelOf(row); layer >= 0; layer--) this.dropLinks(row, layer, () => true);
      if (this.graph.setFirst(row)) return;
      yield;
      chosen = yield* this.findNeighbors(row, isNew);
    }
    if (chosen === null) return this.graph.setLoose(row);
    for (let layer = this.graph.levelOf(row); layer >= 0; layer--)
      this.dropLinks(row, layer, (link) => isNew || !this.graph.isCurrent(link));
    // Fills the row's own lists before adding the reverse links, so that a search that reaches the row can continue
    // from it.
    for (const [layer, links] of chosen.entries())
      for (const link of links)
        if (!this.tryLink(this.subject, link, layer)) yield* this.prune(this.subject, link, layer);
    for (const [layer, links] of chosen.entries())
      for (const link of links)
        if (!this.tryLink(link, this.subject, layer)) yield* this.prune(link, this.subject, layer);
    if (isNew) this.graph.setLinked(row);
  }

  /**
   * Searches from the top layer down, and returns the selected neighbors of a row, indexed by layer. Returns null if a
   * new row must stay loose.
   */
  private *findNeighbors(row: number, isNew: boolean): Work<number[][] | null> {
    const { layerSearch } = this;
    const level = this.graph.levelOf(row);
    const efConstruction = this.graph.get(GRAPH.efConstruction);
    const chosen: number[][] = Array.from({ length: level + 1 }, () => []);
    let near: Neighbors = { links: [], distances: [] };
    for (let layer = this.graph.topLayer(); layer >= 0; layer--) {
      layerSearch.enter(layer, layer > level ? efForLayer(layer, efConstruction) : efConstruction, near);
      while (!layerSearch.advance(this.timeSlice)) yield;
      near = layerSearch.takeBest();
      if (layer === 0 && isNew && this.hasManyNearDuplicates(near)) return null;
      if (layer <= level) chosen[layer] = yield* this.selectNeighbors(near, this.graph.m, this.subject);
    }
    return chosen;
  }

  private hasManyNearDuplicates({ links }: Neighbors): boolean {
    const count = Math.min(MAX_NEAR_DUPLICATES, this.graph.m >> 1);
    return (
      links.length >= count &&
      links
        .slice(0, count)
        .every((link) => this.load(SLOT.other, link) && this.space.areNearDuplicates(SLOT.origin, SLOT.other))
    );
  }

  /** Copies the target row of a link into a kernel slot. Returns false, and copies nothing, if the link is stale. */
  private load(slot: number, link: number): boolean {
    if (!this.graph.isCurrent(link)) return false;
    this.space.load(slot, rowOfLink(link));
    return true;
  }

  /**
   * Selects up to `count` neighbors for the row `own` from candidates that are sorted by distance: the neighbor
   * selection heuristic (Algorithm 4 of the paper) with keepPrunedConnections.
   *
   * A candidate that is closer to an already selected neighbor than to `own` is pruned, because a search reaches it
   * through that neighbor; this spreads the links in all directions. Pruned candidates then fill the remaining
   * capacity, because the centre of a cluster is close to all its rows, but its own lists cannot link back to all of
   * them.
   */
  private *selectNeighbors({ links, distances }: Neighbors, count: number, own: number): Work<number[]> {
    const { space } = this;
    let kept: number[] = [];
    for (let i = 0; i < links.length && kept.length < count; i++) {
      if (rowOfLink(links[i]) === rowOfLink(own) || !this.load(SLOT.kept + kept.length, links[i])) continue;
      const passed = this.countFarther(kept.length, distances[i]);
      if (passed === kept.length) kept.push(links[i]);
      if (!this.timeSlice.isOver((passed + 1) * space.nanos)) continue;
      yield;
      kept = kept.filter((link) => this.graph.isCurrent(link));
      for (const [slot, link] of kept.entries()) this.load(SLOT.kept + slot, link);
    }
    for (let i = 0; i < links.length && kept.length < count; i++)
      if (rowOfLink(links[i]) !== rowOfLink(own) && !kept.includes(links[i])) kept.push(links[i]);
    return kept;
  }

  /**
   * Compares the candidate in slot SLOT.kept + `kept` with the `kept` selected neighbors in the slots before it.
   * Returns the index of the first neighbor that is closer to the candidate than `distance`, or `kept` if there is
   * none.
   */
  private countFarther(kept: number, distance: number): number {
    let passed = 0;
    while (passed < kept && this.space.between(SLOT.kept + passed, SLOT.kept + kept) >= distance) passed++;
    return passed;
  }

  /**
   * Adds the link `to` to the neighbor list of `from`, preferably in place of a stale link. Returns false if the list
   * is full.
   */
  private tryLink(from: number, to: number, layer: number): boolean {
    const { graph } = this;
    if (!graph.isCurrent(from)) return true;
    const start = graph.openList(rowOfLink(from), layer);
    const { list } = graph;
    for (;;) {
      let [place, old] = [-1, 0];
      for (let at = start, end = start + graph.listSize(layer); at < end; at++) {
        const link = list[at];
        if (link === to) return true;
        if (link === 0 ? place < 0 : old === 0 && !graph.isCurrent(link)) [place, old] = [at, link];
      }
      if (place < 0) return false;
      if (Atomics.compareExchange(list, place, old, to) === old) return true;
    }
  }

  /**
   * Shrinks the full neighbor list of `from` by applying the selection heuristic to its links and the new link `to`.
   */
  private *prune(from: number, to: number, layer: number): Work {
    const links = this.graph.linksOf(rowOfLink(from), layer);
    if (this.graph.isCurrent(to)) links.push(to);
    const count = Math.ceil(this.graph.listSize(layer) * PRUNED_SHARE);
    const kept = yield* this.selectNeighbors(this.byDistance(from, links), count, from);
    if (!this.graph.isCurrent(from)) return;
    this.dropLinks(rowOfLink(from), layer, (link) => links.includes(link) && !kept.includes(link));
    if (kept.includes(to)) this.tryLink(from, to, layer);
  }

  private byDistance(from: number, links: readonly number[]): Neighbors {
    const { rows, distances } = measured;
    for (let i = 0; i < links.length; i++) rows[i] = rowOfLink(links[i]);
    this.load(SLOT.kept, from);
    this.space.measure(SLOT.kept, rows, links.length, distances);
    const order = links.map((_, i) => i).sort((a, b) => distances[a] - distances[b]);
    return { links: order.map((i) => links[i]), distances: order.map((i) => distances[i]) };
  }

  /**
   * Clears the links for which `isDropped` returns true. Compare-and-swap preserves a link that another thread has just
   * stored in the same position.
   */
  private dropLinks(row: number, layer: number, isDropped: (link: number) => boolean): void {
    const { graph } = this;
    for (let at = graph.openList(row, layer), end = at + graph.listSize(layer); at < end; at++) {
      const link = graph.list[at];
      if (link !== 0 && isDropped(link)) Atomics.compareExchange(graph.list, at, link, 0);
    }
  }
}
