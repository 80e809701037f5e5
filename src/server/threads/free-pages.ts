/**
 * Maintains the free pages, on the acceptor: prefaults the pages that growing data will need, and returns surplus pages
 * to the OS.
 */
import { PAGE_BYTES } from '../../../native-free-shm/memory/arena-layout.ts';
import { PoolMaintainer } from '../../../native-free-shm/memory/pool-maintainer.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Host } from '../../env/host.ts';
import { wantsHugePages } from '../../env/huge-pages.ts';
import { pageDiscarder, preferHugePages } from '../../env/page-advice.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';

/** Huge pages are requested only from this data size on. Less data fits into the TLB even with small pages. */
const MIN_HUGE_BYTES = 4 * 2 ** 20;
/**
 * After this much memory was returned to the OS, the C library's heap is also trimmed, because the workload that
 * created the data has probably left free space there.
 */
const TRIM_AFTER_BYTES = 128 * 2 ** 20;

/** Runs the maintenance of all page pools, one step per event loop iteration. */
export class FreePages {
  private readonly maintainers: readonly PoolMaintainer[];
  private readonly access: ShardAccess;
  private readonly settings: SettingsStore;
  private readonly host: Host;
  private isScheduled = false;
  private returnedBytes = 0;
  private lastDataBytes = 0;
  private ticksOfGrowth = 0;
  private hasAskedForHugePages = false;

  constructor(access: ShardAccess, settings: SettingsStore, host: Host) {
    this.maintainers = access.pools.map((pool) => new PoolMaintainer(pool, pageDiscarder));
    this.access = access;
    this.settings = settings;
    this.host = host;
    host.afterThreads(() => this.returnAll());
  }

  /**
   * Plans the next prefault and purge steps. Called a few times a second. If `mayPrefault` is false, no pages are
   * prefaulted.
   */
  tick(mayPrefault: boolean): void {
    const dataBytes = this.access.liveBytes();
    this.askForHugePages();
    this.ticksOfGrowth = dataBytes > this.lastDataBytes ? this.ticksOfGrowth + 1 : 0;
    this.lastDataBytes = dataBytes;
    // Prefault only on sustained growth: a single huge value and its journal record do not predict further allocations.
    const goesOn = this.ticksOfGrowth > 1 || this.access.snapshotMemory.usedBytes() >= MIN_HUGE_BYTES;
    const maxGrowthBytes = mayPrefault && goesOn ? (this.settings.number('maxmemory') || Infinity) - dataBytes : 0;
    for (const maintainer of this.maintainers) maintainer.plan(this.host.clock.uptimeMs(), maxGrowthBytes);
    this.schedule();
  }

  /**
   * Returns up to `bytes` of free pages to the system at once, however recently they were used. Without `node:ffi` it
   * does nothing.
   */
  returnNow(bytes: number): void {
    const discard = pageDiscarder();
    if (discard === null) return;
    for (const pool of this.access.pools)
      for (let step = 1; bytes > 0 && step > 0; bytes -= step) step = pool.purge(bytes, discard);
  }

  /**
   * Requests huge pages for the pools, once, when there is enough data. Does nothing without `node:ffi`, in which case
   * the C library has already requested them at startup (src/main.ts).
   */
  askForHugePages(): void {
    if (this.hasAskedForHugePages || this.access.liveBytes() < MIN_HUGE_BYTES) return;
    this.hasAskedForHugePages = true;
    if (!wantsHugePages()) return;
    for (const { memory } of this.access.pools)
      for (const [i, buffer] of memory.segments.entries()) preferHugePages(buffer, memory.segmentPages[i] * PAGE_BYTES);
  }

  /**
   * Returns all pages of a stopped server to the OS, including those with data. Otherwise they would stay resident
   * until every thread that references them has run a garbage collection, which an idle thread never does.
   */
  private returnAll(): void {
    const { access } = this;
    // Discard pages only in the shuttingDown state, which is the only thing that stops attached threads from reading
    // them.
    if ((access.stateBits() & STATE.shuttingDown) === 0) return;
    for (const { u8 } of access.pools) for (const segment of u8) pageDiscarder()?.(segment);
  }

  private schedule(): void {
    if (this.isScheduled || !this.maintainers.some((maintainer) => maintainer.hasWork)) return;
    this.isScheduled = true;
    this.host.soon(this.step);
  }

  private readonly step = (): void => {
    this.isScheduled = false;
    this.returnedBytes += this.maintainers.find((maintainer) => maintainer.hasWork)?.step() ?? 0;
    this.schedule();
    if (this.isScheduled) return;
    if (this.returnedBytes >= TRIM_AFTER_BYTES) this.host.trimMemory();
    this.returnedBytes = 0;
  };
}
