/**
 * The memory limits for the data of all shards together: the setting maxmemory, and the memory available in the
 * container. There is one instance per thread.
 */

import type { PagePool } from '../../../../native-free-shm/memory/page-pool.ts';
import type { CopyOnWriteStore } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { ContainerLimit } from '../../stats/container-limit.ts';
import { RuleLimits } from './rule-limits.ts';

/**
 * Client connections may use this fraction of maxmemory before their memory causes evictions, because a reply in
 * transit should not cost a key.
 */
const CLIENT_SHARE = 1 / 32;

/** A memory limit that is enforced by eviction: maxmemory, or the limit of a memory rule. */
export interface MemoryLimit {
  /** The limit in bytes, or 0 for no limit. */
  readonly maxBytes: number;
  /** True if keys can be evicted. If false, commands that need memory are rejected while the limit is exceeded. */
  canEvict: boolean;
  /** Returns true if the limit would be exceeded with `bytes` more. */
  isExceeded(bytes?: number): boolean;
}

/** Compares the memory in use with maxmemory and the container's limit, and holds the limits of the memory rules. */
export class MemoryBudget implements MemoryLimit {
  maxBytes = 0;
  canEvict = false;
  /** True if any limit applies: maxmemory, a memory rule, or the container's limit. */
  isLimited = false;
  container = new ContainerLimit();
  readonly rules: RuleLimits;
  private readonly spaces: readonly Keyspace[];
  private readonly pools: readonly PagePool[];
  private readonly snapshots: readonly CopyOnWriteStore[];
  /** maxmemory-clients in bytes. Connections beyond it are being closed, so keys are not evicted for their memory. */
  maxClientBytes = Number.POSITIVE_INFINITY;
  /** The maximum size of a reply that this thread generates for a client of another thread. */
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
    this.pools = [...new Set(spaces.map(({ arena }) => arena.pool))];
    this.rules = new RuleLimits(spaces);
    this.snapshots = snapshots;
    this.scriptBytes = scriptBytes;
    this.clientBytes = clientBytes;
  }

  /**
   * Returns the bytes of data, tables and secondary indexes. Blocks that only a running snapshot needs do not count,
   * because eviction cannot free them.
   */
  dataBytes(): number {
    let bytes = 0;
    for (let shard = 0; shard < this.spaces.length; shard++) {
      const { arena, index } = this.spaces[shard];
      bytes += arena.liveBytes() + (index?.arena.liveBytes() ?? 0) - this.snapshots[shard].heldBytes();
    }
    return bytes;
  }

  /**
   * Returns the bytes that maxmemory counts: data, tables, scripts, and what client connections use beyond their share.
   */
  usedBytes(): number {
    return this.dataBytes() + this.otherBytes();
  }

  private otherBytes(): number {
    const clientBytes = Math.min(this.clientBytes(), this.maxClientBytes) - Math.floor(this.maxBytes * CLIENT_SHARE);
    return this.scriptBytes() + Math.max(clientBytes, 0);
  }

  /**
   * Returns true if the data uses more than `bytes`. The exact sum reads one cache line per shard, which other workers
   * write constantly. So the page pools are checked first: their size changes rarely and is an upper bound of the data
   * size, which settles the question when usage is far below the limit.
   */
  private isDataOver(bytes: number): boolean {
    let takenBytes = 0;
    for (let i = 0; i < this.pools.length; i++) takenBytes += this.pools[i].takenBytes();
    return takenBytes > bytes && this.dataBytes() > bytes;
  }

  isExceeded(bytes = 0): boolean {
    if (this.maxBytes !== 0 && this.isDataOver(this.maxBytes - this.otherBytes() - bytes)) return true;
    return this.container.limitBytes !== 0 && this.isDataOver(this.container.evictAbove - bytes);
  }

  /**
   * Returns true if `bytes` more would bring the process so near the container's limit that writes cannot wait for
   * evictions.
   */
  isContainerFull(bytes = 0): boolean {
    return this.container.limitBytes !== 0 && this.isDataOver(this.container.refuseAbove - bytes);
  }

  /**
   * Returns true if a command that needs memory must be rejected. While deleted values are still being freed, this is
   * true only if the container is full. `bytes` is added to the current usage.
   */
  isRefusing(bytes = 0): boolean {
    if (this.isContainerFull(bytes)) return true;
    return !this.canEvict && this.isExceeded(bytes) && !this.spaces.some((ks) => ks.hasDropped);
  }
}
