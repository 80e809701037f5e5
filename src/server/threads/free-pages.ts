/**
 * The acceptor's care for free pages: it prefaults those that growing data will need, and returns the others to the
 * system.
 */
import { PAGE_BYTES } from '../../../native-free-shm/memory/arena-layout.ts';
import { PoolKeeper } from '../../../native-free-shm/memory/pool-keeper.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Host } from '../../env/host.ts';
import { wantsHugePages } from '../../env/huge-pages.ts';
import { pageDiscarder, preferHugePages } from '../../env/page-advice.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';

/** Less data than this fits into the processor's cache of addresses with small pages, too. */
const MIN_HUGE_BYTES = 4 * 2 ** 20;
/**
 * When the data has shrunk by this much, the load that made it has probably left free space in the heap of the C
 * library, too.
 */
const TRIM_AFTER_BYTES = 128 * 2 ** 20;

/** Runs the keepers of all pools, one step per iteration of the event loop. */
export class FreePages {
  private readonly keepers: readonly PoolKeeper[];
  private readonly access: ShardAccess;
  private readonly settings: SettingsStore;
  private readonly host: Host;
  private isScheduled = false;
  private returnedBytes = 0;
  private lastDataBytes = 0;
  private ticksOfGrowth = 0;
  private hasAskedForHugePages = false;

  constructor(access: ShardAccess, settings: SettingsStore, host: Host) {
    this.keepers = access.pools.map((pool) => new PoolKeeper(pool, pageDiscarder));
    this.access = access;
    this.settings = settings;
    this.host = host;
    host.afterThreads(() => this.returnAll());
  }

  /**
   * Plans the next steps. It is called a few times a second. Without `mayPrefault` no page is taken ahead of its use.
   */
  tick(mayPrefault: boolean): void {
    const dataBytes = this.access.liveBytes();
    this.askForHugePages();
    this.ticksOfGrowth = dataBytes > this.lastDataBytes ? this.ticksOfGrowth + 1 : 0;
    this.lastDataBytes = dataBytes;
    // A single huge value, and its record in the journal, say nothing about what comes next.
    const goesOn = this.ticksOfGrowth > 1 || this.access.snapshotMemory.usedBytes() >= MIN_HUGE_BYTES;
    const maxGrowthBytes = mayPrefault && goesOn ? (this.settings.number('maxmemory') || Infinity) - dataBytes : 0;
    for (const keeper of this.keepers) keeper.plan(this.host.clock.uptimeMs(), maxGrowthBytes);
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
   * Asks once, when there is enough data. Without `node:ffi` this does nothing: the C library has then asked for them
   * at the start (src/main.ts).
   */
  askForHugePages(): void {
    if (this.hasAskedForHugePages || this.access.liveBytes() < MIN_HUGE_BYTES) return;
    this.hasAskedForHugePages = true;
    if (!wantsHugePages()) return;
    for (const { memory } of this.access.pools)
      for (const [i, buffer] of memory.segments.entries()) preferHugePages(buffer, memory.segmentPages[i] * PAGE_BYTES);
  }

  /**
   * Returns the pages of a server that has ended, also those with data. Otherwise they would stay until each thread
   * that knows them has collected its garbage, which an idle one never does.
   */
  private returnAll(): void {
    const { access } = this;
    // Only this state keeps attached threads from reading.
    if ((access.stateBits() & STATE.shuttingDown) === 0) return;
    for (const { u8 } of access.pools) for (const segment of u8) pageDiscarder()?.(segment);
  }

  private schedule(): void {
    if (this.isScheduled || !this.keepers.some((keeper) => keeper.hasWork)) return;
    this.isScheduled = true;
    this.host.soon(this.step);
  }

  private readonly step = (): void => {
    this.isScheduled = false;
    this.returnedBytes += this.keepers.find((keeper) => keeper.hasWork)?.step() ?? 0;
    this.schedule();
    if (this.isScheduled) return;
    if (this.returnedBytes >= TRIM_AFTER_BYTES) this.host.trimMemory();
    this.returnedBytes = 0;
  };
}
