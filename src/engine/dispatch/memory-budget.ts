/** The setting maxmemory: one limit for the data of all shards. One object per thread. */
import type { CopyOnWriteStore } from '../../../native-free-shm/copy-on-write-store.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { RuleLimits } from './rule-limits.ts';

/** A limit of memory for which keys are evicted: maxmemory, or that of a memory rule. */
export interface MemoryLimit {
  /** The limit in bytes, or 0 for no limit. */
  readonly maxBytes: number;
  /** Keys can be evicted. If not, commands that need memory are refused when the limit is exceeded. */
  canEvict: boolean;
  /** Returns true if the limit would be exceeded with `bytes` more. */
  isExceeded(bytes?: number): boolean;
}

/** Compares the memory in use with maxmemory, and holds the limits of the memory rules. */
export class MemoryBudget implements MemoryLimit {
  maxBytes = 0;
  canEvict = false;
  /** There is a limit: maxmemory, or memory rules. */
  isLimited = false;
  readonly rules: RuleLimits;
  private readonly spaces: readonly Keyspace[];
  private readonly snapshots: readonly CopyOnWriteStore[];
  /** maxmemory-clients in bytes. Connections beyond it are being closed, so keys are not evicted for their memory. */
  maxClientBytes = Number.POSITIVE_INFINITY;
  /** The limit for a reply that this thread makes for a client of another thread. */
  maxReplyBytes = Number.POSITIVE_INFINITY;
  private readonly clientBytes: () => number;
  private readonly scriptBytes: () => number;

  constructor(
    spaces: readonly Keyspace[],
    snapshots: readonly CopyOnWriteStore[],
    scriptBytes: () => number,
    clientBytes: () => number,
  ) {
    this.spaces = spaces;
    this.rules = new RuleLimits(spaces);
    this.snapshots = snapshots;
    this.scriptBytes = scriptBytes;
    this.clientBytes = clientBytes;
  }

  /**
   * Returns the bytes of data, tables, scripts and client connections. Blocks that only a running snapshot needs do not count, because eviction
   * cannot free them.
   */
  usedBytes(): number {
    let bytes = this.scriptBytes() + Math.min(this.clientBytes(), this.maxClientBytes);
    for (let shard = 0; shard < this.spaces.length; shard++)
      bytes += this.spaces[shard].arena.liveBytes() - this.snapshots[shard].heldBytes();
    return bytes;
  }

  isExceeded(bytes = 0): boolean {
    return this.maxBytes !== 0 && this.usedBytes() + bytes > this.maxBytes;
  }

  /** Returns true if a command that needs memory must be refused. None is while memory waits to be freed. `bytes` is added to what is in use. */
  isRefusing(bytes = 0): boolean {
    return !this.canEvict && this.isExceeded(bytes) && !this.spaces.some((ks) => ks.hasDropped);
  }
}
