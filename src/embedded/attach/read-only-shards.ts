/**
 * The shards as an attached thread sees them. Handlers announce every change to the arena before they make it
 * (rule "announce before changing"), so these classes stop a handler while nothing has changed, and the server runs the
 * command instead. That also holds for commands that are added later.
 */
import { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { CommandContext, type CommandContextDeps } from '../../engine/api/command-context.ts';
import { type KeyUsage, USAGE } from '../../storage/keyspace/key-usage.ts';
import { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { SHARD_F64, type SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { SizeLimits } from '../../storage/types/size-limits.ts';
import type { ReadReporter } from './read-reports.ts';

/** Thrown to leave a handler that only the server can finish. */
const NEEDS_SERVER = new Error('Only the server can run this command');

function refuse(): never {
  throw NEEDS_SERVER;
}

class ReadOnlyArena extends Arena {
  override isReadOnly = true;

  /**
   * A dead thread's pin would stay for ever. None is needed, because long values are copied before the flag is lowered.
   */
  override pin(): void {}
  override unpin(): void {}
}

/** The usage bits are the only bytes that change without an announcement. */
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
 * The context of local reads. It removes nothing that has expired, and reports the use of keys instead of recording it.
 */
export class ReadOnlyContext extends CommandContext {
  private readonly reporter: ReadReporter;

  constructor(deps: CommandContextDeps, reporter: ReadReporter) {
    super(deps);
    this.reporter = reporter;
    this.mayBlock = false;
  }

  override findRead(arg: number): number {
    const h = this.findPeek(arg);
    if (h !== 0 && this.settings.evictsByReads) this.reportUse(arg, h);
    return h;
  }

  private reportUse(arg: number, h: number): void {
    const { ks } = this;
    const { usage } = ks;
    if (usage.mode === USAGE.recency && ks.clockOf(h) === usage.clockAt(usage.seconds)) return;
    if (!this.reporter.touch(ks.shard, this.db, this.hashes[arg], this.args, arg)) refuse();
  }

  /**
   * A key reads as missing only if it has expired by the time of its shard. This thread cannot advance that time, and a
   * command of the server that has read the clock a moment earlier could still prolong the key, which would then return
   * (rule "time per shard").
   */
  override isExpired(ks: Keyspace, h: number): boolean {
    if (!super.isExpired(ks, h)) return false;
    return ks.expiryOf(h) <= this.headerTimes[ks.shard][SHARD_F64.newestMs] || refuse();
  }

  /**
   * Handlers ask this before they remove an expired key or field. Expired fields are left to the server, for the reason
   * given at `isExpired`.
   */
  override leads(shard: number): boolean {
    return this.spaces[shard].fieldExpiries.firstExpiry(this.db) <= this.nowMs && refuse();
  }
}
