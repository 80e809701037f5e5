/**
 * Read-only views of the shards for attached threads. Handlers announce every change to the arena before making it
 * (rule "announce before changing"), so these classes can abort a handler before anything has changed. The server then
 * runs the command instead. This also covers commands that are added in the future.
 */
import { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { OperationContext, type OperationContextDeps } from '../../engine/api/operation-context.ts';
import { type KeyUsage, USAGE } from '../../storage/keyspace/key-usage.ts';
import { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { SHARD_F64, type SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { SizeLimits } from '../../storage/types/size-limits.ts';
import type { ReadReporter } from './read-reports.ts';

/** Thrown to abort a handler that only the server can complete. */
const NEEDS_SERVER = new Error('Only the server can run this command');

function refuse(): never {
  throw NEEDS_SERVER;
}

class ReadOnlyArena extends Arena {
  override isReadOnly = true;

  /**
   * Does not pin, because the pin of a terminated thread would never be released. No pin is needed, because long values
   * are copied before the reader flag is lowered.
   */
  override pin(): void {}
  override unpin(): void {}
}

/** Aborts on updates of the LRU/LFU usage bits, the only bytes that are modified without announcing it to the arena. */
class ReadOnlyKeyspace extends Keyspace {
  override touch = refuse;
  override touchWritten = refuse;
  override setClock = refuse;
}

/** Returns a keyspace for each shard, by shard number, over the server's own memory. Nothing is copied. */
export function readOnlySpaces(
  { shards, databases, hasSlotIndex }: SharedMemory,
  hasher: HalfSipHash,
  limits: SizeLimits,
  usage: KeyUsage,
): Keyspace[] {
  return shards.map(
    ({ arena, roots, sizes }, i) =>
      new ReadOnlyKeyspace(i, new ReadOnlyArena(arena), roots, databases, hasher, limits, usage, hasSlotIndex, sizes),
  );
}

/**
 * The command context for local reads. It never deletes expired data, and it reports key accesses to the server instead
 * of updating the usage bits.
 */
export class ReadOnlyContext extends OperationContext {
  private readonly reporter: ReadReporter;

  constructor(deps: OperationContextDeps, reporter: ReadReporter) {
    super(deps);
    this.reporter = reporter;
    this.mayBlock = false;
  }

  override findRead(arg: number): Handle {
    const h = this.findPeek(arg);
    if (h !== 0 && this.ks.usage.mode !== USAGE.modification) this.reportUse(arg, h);
    return h;
  }

  private reportUse(arg: number, h: Handle): void {
    const { ks } = this;
    const { usage } = ks;
    if (usage.mode === USAGE.recency && ks.clockOf(h) === usage.clockAt(usage.seconds)) return;
    if (!this.reporter.touch(ks.shard, this.db, this.hashes[arg], this.args, arg)) refuse();
  }

  /**
   * Treats a key as expired only if it has also expired by its shard's time, and otherwise aborts the read. This thread
   * cannot advance the shard's time. A server command that read the clock slightly earlier could still extend the key's
   * TTL, and the key would then reappear (rule "time per shard").
   */
  override isExpired(ks: Keyspace, h: Handle): boolean {
    if (!super.isExpired(ks, h)) return false;
    return ks.expiryOf(h) <= this.headerTimes[ks.shard][SHARD_F64.newestMs] || refuse();
  }

  /**
   * Handlers call this before deleting an expired key or field. It returns false, or aborts the read if any field in
   * the database has expired, for the reason given at `isExpired`.
   */
  override leads(shard: number): boolean {
    return this.spaces[shard].fieldExpiries.firstExpiry(this.db) <= this.nowMs && refuse();
  }
}
