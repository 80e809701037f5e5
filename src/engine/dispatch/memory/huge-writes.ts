/**
 * Limits the write of a huge value to three copies in memory: the request, the new value, and either the old value or,
 * later, the journal record. Without these steps a fourth copy would remain, in free pages that are too fragmented to
 * reuse or in a snapshot.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { PAGE_BYTES } from '../../../../native-free-shm/memory/arena-layout.ts';
import type { DiscardPages } from '../../../../native-free-shm/memory/page-pool.ts';
import { PURGE_STEP_BYTES } from '../../../../native-free-shm/memory/pool-maintainer.ts';
import type { CopyOnWriteStore } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import type { Args } from '../../../resp/args.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { OperationContext } from '../../api/operation-context.ts';

/** Smaller values get no special handling: an extra copy is negligible compared with the process's base memory. */
export const MIN_HUGE_VALUE_BYTES = 16 * 2 ** 20;

export interface HugeWriteDeps {
  ctx: OperationContext;
  /** The journal of each shard. Empty in programs that only read files. */
  journals: readonly Journal[];
  /** The copy-on-write store of each shard. Programs that take no snapshots have none. */
  snapshots?: readonly CopyOnWriteStore[];
  /** Returns the function that releases pages to the OS, or null if this process cannot release pages. */
  pageDiscarder?: () => DiscardPages | null;
}

/**
 * The steps around the allocation of huge values. Call `prepare` for each value under the latches, and `finish` after
 * their release.
 */
export class HugeWrites {
  private readonly deps: HugeWriteDeps;
  private readonly prepared: { arena: Arena; bytes: number }[] = [];

  constructor(deps: HugeWriteDeps) {
    this.deps = deps;
  }

  /**
   * Pauses writes, which changes the server state, if key argument `keyArg` holds a huge string that a running snapshot
   * needs but has no capacity to retain. Writes would have to wait after the string is replaced anyway, but by then the
   * extra memory would be in use.
   */
  announce(args: Args, keyArg: number, shard: number, db: number): void {
    const { ctx, snapshots } = this.deps;
    // Never delay records from another server or a log, because they have already been acknowledged.
    if (snapshots?.[shard].isCapturing !== true || ctx.isRecord) return;
    const space = ctx.spaces[shard];
    const h = space.find(db, ctx.hashes[keyArg], args.buf, args.starts[keyArg], args.ends[keyArg]);
    const block = h === 0 || space.typeOf(h) !== TYPE_STRING ? 0 : space.largeBlock(h);
    // A block with a note in the copy-on-write store was allocated after the snapshot began, or has already been
    // copied.
    if (block === 0 || snapshots[shard].entryOf(block) !== 0) return;
    const bytes = space.arena.blockBytes(block);
    if (bytes >= MIN_HUGE_VALUE_BYTES) snapshots[shard].requestCapacity(bytes);
  }

  /**
   * Frees the written blocks of the shard's journal, so that the pages of the previous huge record form a contiguous
   * run again. `bytes` is the size of the value about to be allocated.
   */
  prepare(shard: number, bytes: number): void {
    const { ctx, journals, pageDiscarder } = this.deps;
    const { arena } = ctx.spaces[shard];
    journals[shard]?.releaseWritten();
    // If scattered pages cannot be released to the OS, place the value and its record in one segment. Only then can the
    // next value reuse the record's pages.
    if (journals[shard]?.enabled && !pageDiscarder?.()) arena.pool.openCleanRun(2 * Math.ceil(bytes / PAGE_BYTES) + 2);
    this.prepared.push({ arena, bytes });
  }

  /**
   * Releases as many free pages to the OS as the prepared values are about to occupy. Any pages that are still free
   * were too fragmented to hold those values.
   */
  finish(): void {
    if (this.prepared.length === 0) return;
    const discard = this.deps.pageDiscarder?.() ?? null;
    for (const { arena, bytes } of this.prepared.splice(0)) {
      for (let left = bytes, freed = 1; discard !== null && left > 0 && freed > 0; left -= freed)
        freed = arena.pool.purge(Math.min(left, PURGE_STEP_BYTES), discard);
    }
  }
}
