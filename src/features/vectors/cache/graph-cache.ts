/**
 * Decides when graphs are restored and saved, and when files are removed. It runs on the acceptor, one graph at a time.
 *
 * Invariant 1: while the cache contains files, builders do not claim new graphs, so the cache must move each new graph
 *              to PHASE.linking.
 * Invariant 2: the files are only a cache. Any error costs a rebuild and a warning, but never loses data or prevents a
 *              start.
 * Invariant 3: a new file replaces the graph's previous file or, outside of a load, an unused file, so files of deleted
 * graphs do not accumulate.
 * Invariant 4: only a server that has locked its AOF or its snapshot changes the directory.
 */
import { resolve } from 'node:path';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { isAllocationFailure, isSystemError } from '../../../env/thrown.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { dataSetLocation } from '../../../server/persistence/data-directory.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { LOADING_BITS } from '../../../storage/shard/shared-memory.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { GRAPH, PHASE } from '../graph-layout.ts';
import { graphsOf, type OpenGraph } from '../open-graph.ts';
import { VectorRows } from '../vector-rows.ts';
import { CacheDirectory, NoSpaceError, type SavedGraph } from './cache-directory.ts';
import { CACHE_STATE } from './cache-state.ts';
import { type GraphAccess, type GraphShape, InterruptedError, shapeOf } from './graph-access.ts';
import { DamagedGraphError, HEADER, listWordsOf } from './graph-file.ts';
import { GraphRestorer } from './restore-graph.ts';
import { saveGraph } from './save-graph.ts';

/**
 * A graph with fewer unsaved changes is not saved, because inserting that many rows again after a restart takes only a
 * fraction of a second.
 */
const MIN_UNSAVED_CHANGES = 256;
/** A graph that keeps changing is saved when this share of its rows is unsaved. */
const MAX_UNSAVED_SHARE = 1 / 16;
/** After a round of saves the cache waits this many times the duration of the round, and at least MIN_PAUSE_MS. */
const PAUSE_FACTOR = 30;
const MIN_PAUSE_MS = 5000;
const PAUSE_AFTER_ERROR_MS = 60_000;
/** A graph with fewer unsaved rows is saved when it has not changed for this long. */
const SETTLED_MS = 5000;
/** A file without a graph is kept this long after the last load or index build, since its vectors may come back. */
const UNUSED_FILE_MS = 600_000;
/** A new graph waits at most this long for its remaining rows. Then it is restored as far as possible, and linked. */
const MAX_FILLING_MS = 1_800_000;
/** The interval between rounds while every file belongs to a graph, so that no restore is expected. */
const ROUND_MS = 1000;
/** A shutdown abandons the saves after this long, because a supervisor kills a process that takes too long to stop. */
const MAX_STOP_MS = 5000;

/** A feature that keeps graphs in one arena of each shard. */
export interface GraphOwner {
  arenaOf(ks: Keyspace): Arena;
  /**
   * Returns true while many rows are still about to be added to the graphs of a shard, which postpones their restore.
   * Called with the latch shared.
   */
  isFilling(ks: Keyspace): boolean;
  /** Builds the owner's rows during the start, if the load has not built them. */
  fill?(): Promise<void>;
  /** True if a graph has the same efConstruction after a load. A saved graph with another value is then not used. */
  readonly knowsEfConstruction: boolean;
}

/** A graph as it was at the last check. */
interface LiveGraph {
  readonly identity: number;
  readonly owner: GraphOwner;
  readonly ks: Keyspace;
  readonly shape: GraphShape;
  readonly isNew: boolean;
  readonly isFilling: boolean;
  readonly linked: number;
  /** GRAPH.changes. */
  readonly changes: number;
  /** The uptimes at which the cache first saw the graph, and first saw this value of `changes`. */
  readonly foundMs: number;
  readonly changedMs: number;
}

interface CacheEntry extends SavedGraph {
  /** The identity of the graph that was last saved to this file or restored from it, or -1. */
  graph: number;
  /** GRAPH.changes of that graph at that time. */
  changes: number;
  /** The uptime at which that graph was last seen, or a load was last under way. */
  usedMs: number;
}

/** The graph cache of one server. Call `start` after the load, `check` periodically, and `stop` at a shutdown. */
export class GraphCache {
  private readonly acceptor: Acceptor;
  private readonly state: Float64Array;
  private directory: CacheDirectory;
  private readonly owners: GraphOwner[] = [];
  private readonly entries = new Set<CacheEntry>();
  private graphs = new Map<number, LiveGraph>();
  /** True if some shard was filling at the last check, even one that has no graph yet. */
  private isAnyFilling = false;
  private phase: 'starting' | 'serving' | 'stopping' | 'ended' = 'starting';
  private running: Promise<void> | null = null;
  private nextRoundMs = 0;
  private nextSaveMs = 0;

  constructor(acceptor: Acceptor) {
    this.acceptor = acceptor;
    this.state = acceptor.memory.features.vectors!;
    this.directory = this.configuredDirectory();
    acceptor.host.atExit(() => (this.phase = 'ended'));
  }

  addOwner(owner: GraphOwner): void {
    this.owners.push(owner);
  }

  /**
   * Reads the headers of all files, and restores the graphs whose rows are completely loaded. Runs before clients are
   * served.
   */
  async start(): Promise<void> {
    let paths: string[] = [];
    await this.attempt(`Cannot read the directory ${this.directory.path}`, async () => {
      paths = this.directory.list('complete');
      for (const path of this.directory.list('temporary')) await this.remove(path);
    });
    for (const path of paths)
      await this.readOrDiscard(path, () => this.directory.read(path, async (_, saved) => this.add(saved, -1, 0)));
    if (this.entries.size > 0) {
      await this.findGraphs();
      await this.restoreNewGraphs();
    }
    // Files that are still unused probably belong to indexes. A server that is ready must also have their graphs.
    if (this.hasUnusedFiles && !this.isBehind) {
      for (const owner of this.owners) await owner.fill?.();
      await this.findGraphs();
      await this.restoreNewGraphs();
    }
    if (this.phase === 'starting') this.phase = 'serving';
  }

  /**
   * Starts a round of restoring, saving and removing, unless a round is running, data is loading, or there are neither
   * graphs nor files.
   */
  check(): void {
    const { access, host } = this.acceptor;
    if (this.phase !== 'serving' || this.running !== null) return;
    if ((access.stateBits() & LOADING_BITS) !== 0) return this.keepUnusedFiles();
    if (this.uptimeMs() < this.nextRoundMs) return;
    const isEmpty = this.owners.every(({ arenaOf }) => access.spaces.every((ks) => arenaOf(ks).anchor === 0));
    if (isEmpty && this.entries.size === 0 && this.graphs.size === 0) return;
    host.watch((this.running = this.runRound().finally(() => (this.running = null))));
  }

  /** Saves the changed graphs at shutdown. Called when commands can no longer change data. */
  async stop(): Promise<void> {
    const { host, log } = this.acceptor;
    this.phase = 'stopping';
    const saveAll = async (): Promise<void> => {
      await this.running;
      await this.findGraphs();
      await this.saveGraphs(() => true);
    };
    const { promise: timeout, resolve: onTimeout } = Promise.withResolvers<'late'>();
    const timer = host.after(MAX_STOP_MS, () => onTimeout('late'));
    const saving = saveAll();
    host.watch(saving);
    if ((await Promise.race([saving, timeout])) === 'late')
      log.line('warning', 'Saving the vector graphs took too long, so the next start links their newest vectors again');
    timer.close();
    this.phase = 'ended';
  }

  private async runRound(): Promise<void> {
    await this.findGraphs();
    await this.restoreNewGraphs();
    if (this.isLoading) this.keepUnusedFiles();
    const nowMs = this.uptimeMs();
    this.nextRoundMs = this.hasUnusedFiles ? 0 : nowMs + ROUND_MS;
    for (const entry of this.entries) {
      if (this.isUsed(entry)) entry.usedMs = nowMs;
      else if (nowMs - entry.usedMs > UNUSED_FILE_MS) await this.remove(entry.path);
    }
    if (nowMs < this.nextSaveMs) return;
    await this.saveGraphs(
      ({ linked, changedMs }, unsaved) => unsaved >= linked * MAX_UNSAVED_SHARE || nowMs - changedMs >= SETTLED_MS,
    );
  }

  /** True while memory may lack committed data. */
  private get isBehind(): boolean {
    const { access, durabilityProvider } = this.acceptor;
    // `start` runs after the load, but before the server leaves the loading state.
    const isLoading = this.phase !== 'starting' && (access.stateBits() & LOADING_BITS) !== 0;
    return isLoading || durabilityProvider?.isBehind() === true;
  }

  /** True while the vectors of an unused file may be on their way. */
  private get isLoading(): boolean {
    return this.isBehind || this.isAnyFilling;
  }

  private uptimeMs(): number {
    return this.acceptor.host.clock.uptimeMs();
  }

  private async findGraphs(): Promise<void> {
    const graphs = new Map<number, LiveGraph>();
    let isAnyFilling = false;
    for (const owner of this.owners) {
      for (const ks of this.acceptor.access.spaces) {
        await this.whileShared(ks, () => {
          const rows = new VectorRows(owner.arenaOf(ks));
          const isFilling = owner.isFilling(ks);
          isAnyFilling ||= isFilling;
          for (const graph of graphsOf(rows.arena))
            graphs.set(graph.identity, {
              owner,
              ks,
              isFilling,
              shape: shapeOf(rows, graph),
              ...this.progressOf(graph),
            });
        });
      }
    }
    this.graphs = graphs;
    this.isAnyFilling = isAnyFilling;
    this.publishState();
  }

  private progressOf(graph: OpenGraph): Omit<LiveGraph, 'owner' | 'ks' | 'isFilling' | 'shape'> {
    const { identity, linked } = graph;
    const [isNew, changes] = [graph.get(GRAPH.phase) === PHASE.new, graph.get(GRAPH.changes)];
    const [previous, nowMs] = [this.graphs.get(identity), this.uptimeMs()];
    const changedMs = previous?.changes === changes ? previous.changedMs : nowMs;
    return { identity, linked, isNew, changes, foundMs: previous?.foundMs ?? nowMs, changedMs };
  }

  // ---- restoring

  /** Returns true if a new graph should get its remaining rows before it is matched with `candidates`. */
  private mustWait({ isFilling, foundMs }: LiveGraph, candidates: readonly CacheEntry[]): boolean {
    if (this.uptimeMs() - foundMs > MAX_FILLING_MS) return false;
    return this.isBehind ? candidates.length > 0 : isFilling && candidates.some((entry) => !this.isUsed(entry));
  }

  private async restoreNewGraphs(): Promise<void> {
    const beganMs = this.uptimeMs();
    let restored = 0;
    for (const graph of this.graphs.values()) {
      if (!graph.isNew || this.phase === 'stopping') continue;
      const candidates = [...this.entries].filter((entry) => fits(entry, graph));
      if (this.mustWait(graph, candidates)) continue;
      await this.attempt('Cannot restore a vector graph, so it is built again', async () => {
        const access = this.accessTo(graph);
        if (!(await access.shared((open) => open.changePhase(PHASE.new, PHASE.restoring)))) return;
        try {
          if (candidates.length > 0) restored += await this.restoreBest(graph, access, candidates);
        } finally {
          await access.shared((open) => open.changePhase(PHASE.restoring, PHASE.linking));
        }
      });
    }
    if (restored === 0) return;
    this.state[CACHE_STATE.restoredVectors] += restored;
    const seconds = ((this.uptimeMs() - beganMs) / 1000).toFixed(3);
    this.acceptor.log.line('notice', `Restored the graph links of ${restored} vectors in ${seconds} seconds`);
    await this.findGraphs();
  }

  /** Restores from the candidate with the most matching nodes. Returns the number of restored rows. */
  private async restoreBest(graph: LiveGraph, access: GraphAccess, candidates: CacheEntry[]): Promise<number> {
    const restorer = await GraphRestorer.prepare(this.acceptor.host, access);
    const [{ entry, estimate }] = candidates
      .map((entry) => ({ entry, estimate: restorer.estimate(entry.header) }))
      .sort((a, b) => b.estimate - a.estimate || Number(this.isUsed(a.entry)) - Number(this.isUsed(b.entry)));
    if (estimate === 0) return 0;
    let restored = 0;
    await this.readOrDiscard(entry.path, () =>
      this.directory.read(entry.path, async (file) => void (restored = await restorer.restore(file, entry.header))),
    );
    // `changes: restored` counts the restored rows as saved. Saved nodes without a matching row remain as unsaved
    // changes.
    if (restored > 0 && !this.isUsed(entry)) Object.assign(entry, { graph: graph.identity, changes: restored });
    return restored;
  }

  /** Runs `read`, and logs its failure. Removes a damaged file, but keeps a file that the system cannot read now. */
  private async readOrDiscard(path: string, read: () => Promise<void>): Promise<void> {
    try {
      await this.attempt(`Cannot read the saved vector graph ${path}`, read);
    } catch (error) {
      if (!(error instanceof DamagedGraphError)) throw error;
      const text = `Discarding the saved vector graph ${path}: ${error.message}. No data is lost.`;
      this.acceptor.log.line('warning', text);
      await this.remove(path);
    }
  }

  // ---- saving

  /** Returns each graph that is large enough to be saved, with its file and its number of unsaved changes. */
  private unsavedGraphs(): { graph: LiveGraph; entry: CacheEntry | undefined; unsaved: number }[] {
    const entries = new Map(this.entries.values().map((entry) => [entry.graph, entry]));
    return [...this.graphs.values()]
      .filter(({ linked }) => linked >= FEATURE_THRESHOLDS.minGraphRows)
      .map((graph) => {
        const entry = entries.get(graph.identity);
        return { graph, entry, unsaved: entry === undefined ? graph.linked : (graph.changes - entry.changes) >>> 0 };
      });
  }

  private async saveGraphs(isDue: (graph: LiveGraph, unsaved: number) => boolean): Promise<void> {
    if (!this.ownsDirectory || !this.acceptor.settings.flag('save-vector-graphs')) return;
    if (this.configuredDirectory().path !== this.directory.path) {
      this.directory = this.configuredDirectory();
      this.entries.clear();
    }
    const due = this.unsavedGraphs().filter(
      (one) => one.unsaved >= MIN_UNSAVED_CHANGES && isDue(one.graph, one.unsaved),
    );
    if (due.length === 0) return;
    const beganMs = this.uptimeMs();
    const failure = `Cannot save a vector graph in ${this.directory.path}, so a restart may have to build it again`;
    let hasFailed = false;
    // The smallest graphs come first, because a failure ends the round, and a full disk may still have space for them.
    for (const { graph, entry } of due.sort((a, b) => a.graph.linked - b.graph.linked)) {
      hasFailed = !(await this.attempt(failure, () => this.save(graph, entry)));
      if (hasFailed || this.phase === 'ended') break;
    }
    this.state[CACHE_STATE.hasFailed] = Number(hasFailed);
    const pauseMs = Math.max(
      PAUSE_FACTOR * (this.uptimeMs() - beganMs),
      hasFailed ? PAUSE_AFTER_ERROR_MS : MIN_PAUSE_MS,
    );
    this.nextSaveMs = this.uptimeMs() + pauseMs;
  }

  private async save(graph: LiveGraph, previous: CacheEntry | undefined): Promise<void> {
    const bytes = 4 * graph.linked * listWordsOf(graph.shape.m, 1);
    const saved = await this.directory.create(bytes, (file) => saveGraph(this.accessTo(graph), file));
    const replaced = previous ?? this.entries.values().find((entry) => !this.isUsed(entry) && !this.isLoading);
    this.add(saved, graph.identity, graph.changes);
    if (replaced !== undefined) await this.remove(replaced.path);
  }

  // ---- files

  /** Returns the directory that the current settings name. CONFIG SET can change `dir` and `dbfilename`. */
  private configuredDirectory(): CacheDirectory {
    const { host, settings } = this.acceptor;
    const { parent, directory } = dataSetLocation(settings, host);
    return new CacheDirectory(host, resolve(parent, `${settings.path('dbfilename')}.hnsw`), directory);
  }

  /** False for a server that writes neither an AOF nor a snapshot. It may share its directory with another server. */
  private get ownsDirectory(): boolean {
    return ['journal', 'snapshot'].some((purpose) => claimsOf(this.acceptor.host).pathOf(purpose) !== '');
  }

  private isUsed(entry: CacheEntry): boolean {
    return this.graphs.has(entry.graph);
  }

  private get hasUnusedFiles(): boolean {
    return this.entries.values().some((entry) => !this.isUsed(entry));
  }

  private keepUnusedFiles(): void {
    for (const entry of this.entries) entry.usedMs = this.uptimeMs();
  }

  private add(saved: SavedGraph, graph: number, changes: number): void {
    this.entries.add({ ...saved, graph, changes, usedMs: this.uptimeMs() });
    this.publishState();
  }

  private async remove(path: string): Promise<void> {
    for (const entry of this.entries) if (entry.path === path) this.entries.delete(entry);
    const { inPool } = this.acceptor.host.files;
    if (this.ownsDirectory)
      await this.attempt(`Cannot remove the saved vector graph ${path}`, () => inPool.remove(path));
    this.publishState();
  }

  private publishState(): void {
    const { state, entries } = this;
    state[CACHE_STATE.files] = entries.size;
    state[CACHE_STATE.fileBytes] = entries.values().reduce((sum, { bytes }) => sum + bytes, 0);
    state[CACHE_STATE.unsavedChanges] = this.unsavedGraphs().reduce((sum, { unsaved }) => sum + unsaved, 0);
  }

  /**
   * Runs `work`. On a system error, a full disk or a failed allocation, logs `failure` and returns false. An
   * InterruptedError is not a failure.
   */
  private async attempt(failure: string, work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
    } catch (error) {
      if (error instanceof InterruptedError) return true;
      if (!(error instanceof NoSpaceError || isSystemError(error) || isAllocationFailure(error))) throw error;
      this.acceptor.log.line('warning', `${failure}: ${error.message}`);
      return false;
    }
    return true;
  }

  // ---- latches

  /** Runs `step` while the latch of a shard is shared. Skips the step if the server terminates first. */
  private async whileShared(ks: Keyspace, step: () => void): Promise<void> {
    const { host, access } = this.acceptor;
    const latch = access.latches[ks.shard];
    for (await host.nextIteration(); this.phase !== 'ended'; await host.pause(1)) {
      if (!latch.shareSpin()) continue;
      try {
        return step();
      } finally {
        latch.release();
      }
    }
  }

  private accessTo({ identity, owner, ks }: LiveGraph): GraphAccess {
    const rows = new VectorRows(owner.arenaOf(ks));
    const stepUnder =
      (latched: (run: () => void) => Promise<void>) =>
      async <Result>(step: (graph: OpenGraph) => Result): Promise<Result> => {
        const results: Result[] = [];
        await latched(() => {
          const graph = graphsOf(rows.arena).find((one) => one.identity === identity);
          if (graph !== undefined) results.push(step(graph));
        });
        if (results.length === 0) throw new InterruptedError();
        return results[0];
      };
    return {
      rows,
      shared: stepUnder((run) => this.whileShared(ks, run)),
      exclusive: stepUnder(async (run) => {
        const { latches, latchPriority, scheduler } = this.acceptor.access;
        if (this.phase !== 'ended')
          await underAllLatchesSoon({ latches: [latches[ks.shard]], latchPriority, scheduler }, run);
      }),
    };
  }
}

/** Returns true if a saved graph was built with the parameters of a live graph. */
function fits({ header }: SavedGraph, { shape, owner }: LiveGraph): boolean {
  return (
    header[HEADER.metric] === shape.metric &&
    header[HEADER.dimensions] === shape.dimensions &&
    header[HEADER.m] === shape.m &&
    (header[HEADER.efConstruction] === shape.efConstruction || !owner.knowsEfConstruction)
  );
}
