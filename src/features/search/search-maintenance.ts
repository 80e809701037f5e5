/**
 * Background maintenance of search on each worker: keeps the indexes of the worker's shards up to date, and drops idle
 * TEMPORARY indexes.
 */

import { Args } from '../../resp/args.ts';
import { tryInternalCommand } from '../../server/worker/internal-commands.ts';
import type { WorkerPart } from '../../server/worker/worker-part.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { STATE, WAIT_BITS } from '../../storage/shard/shared-memory.ts';
import { graphMaintenance } from '../vectors/graph-maintenance.ts';
import { CURSOR_SHARD, freeEndedCursors } from './aggregate/cursors.ts';
import { catalogOf } from './definitions/catalog.ts';
import { indexesOf } from './index/shard-indexes.ts';
import { shown } from './search-error.ts';

const CHECK_MS = 100;
const REPORT_MS = 60_000;
/** The length of a time slice, after which indexing yields to the event loop. */
const SLICE_MS = 1;
/** The server states in which this node cannot journal a change. */
const STALLED_BITS = WAIT_BITS | STATE.loading | STATE.diskBroken;

/** Returns the periodic tasks of search, and connects the indexes to the worker's evictor and server context. */
export function searchPart(worker: WorkerThread): WorkerPart {
  const maintenance = new IndexMaintenance(worker);
  worker.evictor.indexSome = () => maintenance.indexSome();
  worker.server.features.search = {
    indexCount: () => catalogOf(worker.scripting.store).entries.size,
    dictionaryCount: () => catalogOf(worker.scripting.store).dictionaries.size,
  };
  const graphs = graphMaintenance(worker, 'indexes', (ks) => ks.index!.arena);
  return {
    ...graphs,
    messages: { 'build-indexes': ({ shard }) => maintenance.buildDuringLoad(shard) },
    tasks: [
      { name: 'index changed keys, and free dropped indexes', everyMs: CHECK_MS, run: () => maintenance.run() },
      { name: 'drop temporary indexes that are not used', everyMs: 1000, run: () => maintenance.dropUnused() },
      { name: 'log the indexes that cannot be used', everyMs: 1000, run: () => maintenance.reportUnusable() },
      { name: 'free cursors that have ended', everyMs: 500, run: () => sweepCursors(worker) },
      ...graphs.tasks!,
    ],
  };
}

function sweepCursors({ access, scripting, server, start }: WorkerThread): void {
  const [memory, latch] = [access.spaces[CURSOR_SHARD].index!, access.latches[CURSOR_SHARD]];
  if (memory.cursorRoot === 0 || access.owners.ofShard[CURSOR_SHARD] !== start.worker || !latch.tryAcquire()) return;
  freeEndedCursors(memory, catalogOf(scripting.store), server.uptimeMs());
  latch.release();
}

class IndexMaintenance {
  private readonly worker: WorkerThread;
  private isScheduled = false;
  private nextReportMs = 0;
  /** The names of the unusable indexes that have already been logged. */
  private unusable: ReadonlySet<string> = new Set();
  /** The shard with which the next slice begins. */
  private first = 0;
  /**
   * The uptime at which this node became responsible for dropping temporary indexes (as a master that leads all
   * shards), or null if it is not responsible. Earlier queries went to another node, so idle time counts only from
   * then.
   */
  private responsibleSinceMs: number | null = null;

  constructor(worker: WorkerThread) {
    this.worker = worker;
  }

  /**
   * False if there is nothing to index or to free. A dropped index can leave memory to free even when no definition
   * remains.
   */
  private get isUsed(): boolean {
    const { access, scripting } = this.worker;
    return scripting.store.definitionBytes !== 0 || access.spaces.some((ks) => ks.index!.root !== 0);
  }

  run(): void {
    const { access, host } = this.worker;
    if (!this.isUsed || this.isScheduled || (access.stateBits() & STATE.loading) !== 0 || !this.slice()) return;
    this.isScheduled = true;
    host.soon(() => {
      this.isScheduled = false;
      this.worker.readClock();
      this.run();
    });
  }

  /**
   * Builds the indexes of a shard at the end of the initial load, and then answers the acceptor. It also answers if the
   * build has to wait for evictions, which begin only after the load.
   */
  buildDuringLoad(shard: number): void {
    const { executor, control, host } = this.worker;
    this.worker.readClock();
    if (executor.tryShard(shard) && !this.step(shard)) control.send({ kind: 'indexes-built', shard });
    else host.soon(() => this.buildDuringLoad(shard));
  }

  /**
   * Runs one maintenance step in each shard that this worker owns, for up to SLICE_MS. Returns true if more work can be
   * done immediately.
   */
  private slice(): boolean {
    const { access, executor, host, start } = this.worker;
    const { uptimeMs } = host.clock;
    const endMs = uptimeMs() + SLICE_MS;
    const { spaces } = access;
    let hasMore = false;
    for (let i = 0; i < spaces.length; i++) {
      const shard = (this.first + i) % spaces.length;
      const indexes = indexesOf(executor.ctx, shard);
      if (indexes.tools.stopped.size > 0) this.reportStopped(indexes.tools.stopped);
      if (access.owners.ofShard[shard] !== start.worker || executor.ctx.placement?.isLoading(shard) === true) continue;
      if (uptimeMs() >= endMs) {
        this.first = shard;
        return true;
      }
      if (!executor.tryShard(shard)) {
        hasMore ||= spaces[shard].index!.pending > 0;
        continue;
      }
      if (this.step(shard)) hasMore = true;
    }
    return hasMore;
  }

  /**
   * Runs one maintenance step in a shard whose latch the caller has acquired, and releases the latch. Returns true if
   * more work can be done immediately.
   */
  private step(shard: number): boolean {
    const { executor, host } = this.worker;
    const { ctx } = executor;
    ctx.beginBackgroundStep();
    const hasMore = indexesOf(ctx, shard).maintain(executor.time.enter(), host.clock.uptimeMs);
    executor.latched.release();
    return hasMore;
  }

  /**
   * Runs one maintenance step in the shard with the most keys waiting to be indexed, whichever worker owns it. Returns
   * false if that shard is loading or its latch is busy.
   */
  indexSome(): boolean {
    const { access, executor } = this.worker;
    const { shard } = access.spaces.reduce((most, ks) => (ks.index!.pending > most.index!.pending ? ks : most));
    const isLoading = (access.stateBits() & STATE.loading) !== 0 || executor.ctx.placement?.isLoading(shard) === true;
    if (isLoading || !executor.tryShard(shard)) return false;
    this.step(shard);
    return true;
  }

  private reportStopped(names: Set<string>): void {
    const [name] = names;
    names.clear();
    this.warn(
      `The index ${JSON.stringify(shown(name))} is incomplete, because there is not enough memory for it. Its queries will fail until you free memory, raise the memory limit, or drop the index.`,
    );
  }

  reportUnusable(): void {
    const { control, scripting, start } = this.worker;
    if (start.worker !== 0) return;
    const { errors } = catalogOf(scripting.store);
    for (const [name, error] of errors)
      if (!this.unusable.has(name))
        control.logAt('warning', `The index ${JSON.stringify(shown(name))} cannot be used: ${JSON.stringify(error)}`);
    this.unusable = new Set(errors.keys());
  }

  /** Logs a warning, at most once per REPORT_MS. */
  private warn(text: string): void {
    const { control, host } = this.worker;
    if (host.clock.uptimeMs() < this.nextReportMs) return;
    this.nextReportMs = host.clock.uptimeMs() + REPORT_MS;
    control.logAt('warning', text);
  }

  dropUnused(): void {
    const { access, executor, host, deps, scripting, start } = this.worker;
    const bits = deps.facts.stateBits();
    const nowMs = host.clock.uptimeMs();
    const isResponsible = (bits & STATE.replica) === 0 && access.spaces.every(({ shard }) => executor.ctx.leads(shard));
    this.responsibleSinceMs = isResponsible ? (this.responsibleSinceMs ?? nowMs) : null;
    if (this.responsibleSinceMs === null || (bits & STALLED_BITS) !== 0 || access.owners.ofShard[0] !== start.worker)
      return;
    for (const { index, id } of catalogOf(scripting.store).entries.values()) {
      const usedBeforeMs = nowMs - index.temporarySeconds * 1000;
      if (index.temporarySeconds === 0 || this.responsibleSinceMs >= usedBeforeMs) continue;
      const isUnused = access.spaces.every((ks) => {
        if (!executor.tryShard(ks.shard)) return false;
        executor.ctx.beginBackgroundStep();
        const lastMs = indexesOf(executor.ctx, ks.shard).lastUseMs(id);
        executor.latched.release();
        return lastMs < usedBeforeMs;
      });
      if (isUnused) this.drop(index.name, bits);
    }
  }

  /**
   * Runs FT.DROPINDEX if the latches are free and the server state still equals `bits`. Otherwise a later `dropUnused`
   * retries.
   */
  private drop(name: string, bits: number): void {
    const { dispatcher, durability } = this.worker;
    const reply = tryInternalCommand(this.worker, Args.of('FT.DROPINDEX', name), 0, bits);
    if (reply?.kind === 'error') this.warn(`The index ${JSON.stringify(shown(name))} cannot be dropped: ${reply.text}`);
    dispatcher.notifyThreads();
    durability.drainAll();
  }
}
