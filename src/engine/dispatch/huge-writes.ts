/**
 * Keeps a write of a huge value at three copies in memory: the request, the new value, and first the old value, then the record in the
 * journal. Without these steps there would be a fourth, in free pages that do not fit or in a snapshot.
 */
import type { Arena } from '../../../native-free-shm/arena.ts';
import type { CopyOnWriteStore } from '../../../native-free-shm/copy-on-write-store.ts';
import type { DiscardPages } from '../../../native-free-shm/page-pool.ts';
import { PURGE_STEP_BYTES } from '../../../native-free-shm/pool-keeper.ts';
import type { Args } from '../../resp/args.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import type { CommandContext } from '../api/command-context.ts';

/** A further copy of a shorter value is small beside what the process needs anyway. */
export const MIN_HUGE_VALUE_BYTES = 16 * 2 ** 20;
const SIZE_SAMPLES = 5;

export interface HugeWriteParts {
  ctx: CommandContext;
  journals: readonly Journal[];
  /** The copy-on-write store of each shard. Programs that take no snapshots have none. */
  snapshots?: readonly CopyOnWriteStore[];
  /** Returns the function that gives pages back to the system, or null if the process cannot do that. */
  pageDiscarder?: () => DiscardPages | null;
}

/** The steps around the allocation of huge values. Call `prepare` for each value under the latches, and `finish` after their release. */
export class HugeWrites {
  private readonly parts: HugeWriteParts;
  private readonly prepared: { arena: Arena; bytes: number }[] = [];

  constructor(parts: HugeWriteParts) {
    this.parts = parts;
  }

  /**
   * Makes writes wait if a snapshot has no capacity to keep what a value of `bytes` bytes replaces in the key `keyArg`. The state of the
   * server has then changed. They would wait after this write anyway, but with the memory in use.
   */
  announce(args: Args, keyArg: number, shard: number, db: number, bytes: number): void {
    const { ctx, snapshots } = this.parts;
    // Records of a master or a log have been acknowledged already.
    if (snapshots?.[shard].isCapturing !== true || ctx.replaysRecords) return;
    const space = ctx.spaces[shard];
    const h = space.find(db, ctx.hashes[keyArg], args.buf, args.starts[keyArg], args.ends[keyArg]);
    const oldBytes = h === 0 ? 0 : Math.min(bytes, space.memoryOf(h, SIZE_SAMPLES));
    if (oldBytes >= MIN_HUGE_VALUE_BYTES) snapshots[shard].requestCapacity(oldBytes);
  }

  /** Frees the blocks of the shard's journal, so that those of the last huge record form one run again. */
  prepare(shard: number, bytes: number): void {
    this.parts.journals[shard].releaseWritten();
    this.prepared.push({ arena: this.parts.ctx.spaces[shard].arena, bytes });
  }

  /** Returns as many free pages to the system as the values are about to touch. Free pages that are left were too scattered for them. */
  finish(): void {
    if (this.prepared.length === 0) return;
    const discard = this.parts.pageDiscarder?.() ?? null;
    for (const { arena, bytes } of this.prepared.splice(0)) {
      for (let left = bytes, freed = 1; discard !== null && left > 0 && freed > 0; left -= freed)
        freed = arena.pool.purge(Math.min(left, PURGE_STEP_BYTES), discard);
    }
  }
}
