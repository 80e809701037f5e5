/**
 * The memory limits for the data of all shards together: the setting maxmemory, and the memory available in the
 * container. There is one instance per thread.
 */

import { newArray, tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import type { PagePool } from '../../../../native-free-shm/memory/page-pool.ts';
import type { CopyOnWriteStore } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import type { Args } from '../../../resp/args.ts';
import { CHOICE, type EvictionPolicy, evictionPolicy } from '../../../storage/keyspace/eviction-policy.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { Command } from '../../api/command.ts';
import { GENERAL_POLICY, type MemoryRules } from '../../api/rules/memory-rules.ts';
import { keyPositions, specPositions } from '../../api/spec/command-keys.ts';
import type { KeySpec } from '../../api/spec/spec.ts';
import { ContainerLimit } from '../../stats/container-limit.ts';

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

// ---- memory rules
//
// Checks the limits of the setting memory-rule against the memory that each rule's keys use across all shards. There is
// one instance per thread.

/** The limit of one rule. `maxBytes` 0 means none. The used bytes include the indexes, and are read without latches. */
export class RuleLimit implements MemoryLimit {
  readonly rule: number;
  readonly name: string;
  /** The database to which the rule is restricted, or -1 for all databases. */
  readonly db: number;
  readonly maxBytes: number;
  /** The rule's eviction policy, or null if it uses maxmemory-policy. */
  readonly policy: EvictionPolicy | null;
  canEvict: boolean;
  private readonly spaces: readonly Keyspace[];

  constructor(rules: MemoryRules, rule: number, spaces: readonly Keyspace[]) {
    const { name, keys, maxBytes, policy } = rules.rules[rule];
    this.rule = rule;
    this.db = keys.db;
    this.name = name;
    this.maxBytes = maxBytes;
    this.policy = policy === GENERAL_POLICY ? null : evictionPolicy(policy);
    this.canEvict = this.policy?.choice !== CHOICE.none;
    this.spaces = spaces;
  }

  usedBytes(): number {
    let bytes = 0;
    for (const ks of this.spaces) bytes += ks.accounts.bytesOf(this.rule) + (ks.index?.bytesOf(this.rule) ?? 0);
    return bytes;
  }

  isExceeded(bytes = 0): boolean {
    return this.maxBytes !== 0 && this.usedBytes() + bytes > this.maxBytes;
  }
}

/** The limits of all memory rules, indexed by rule number. Empty until `follow` is called with rules. */
export class RuleLimits {
  limits: readonly RuleLimit[] = [];
  private rules: MemoryRules | null = null;
  private readonly spaces: readonly Keyspace[];
  private positions = new Int32Array(64);

  constructor(spaces: readonly Keyspace[]) {
    this.spaces = spaces;
  }

  /** Rebuilds the limits if `rules` differs from the rules of the last call. Returns true if it does. */
  follow(rules: MemoryRules | null): boolean {
    if (rules === this.rules) return false;
    this.rules = rules;
    this.limits = rules === null ? [] : rules.rules.map((_, rule) => new RuleLimit(rules, rule, this.spaces));
    return true;
  }

  /** Returns true if a rule whose keys cannot be evicted has exceeded its limit. */
  hasFullLimit(): boolean {
    return this.limits.some(isFull);
  }

  /**
   * Returns the OOM error for a command that would add data to a key whose rule is full, or null. Always returns null
   * while deleted values are still being freed.
   */
  refusal(command: Command, args: Args, db: number): string | null {
    return this.refusalOf(this.fullLimit(command, args, db)?.rule ?? -1);
  }

  /** Works like `refusal` for a key of this rule, which is negative for a key that matches no rule. */
  refusalOf(rule: number): string | null {
    const limit = rule < 0 ? undefined : this.limits[rule];
    if (limit === undefined || !isFull(limit) || this.spaces.some((ks) => ks.hasDropped)) return null;
    return `OOM command not allowed when used memory > 'memory-rule ${limit.name} ${limit.maxBytes}'.`;
  }

  /**
   * Returns the limit of a key to which the command adds data, if that limit is exceeded and cannot be relieved by
   * eviction. Otherwise returns null.
   */
  fullLimit(command: Command, args: Args, db: number): RuleLimit | null {
    if (!this.hasFullLimit()) return null;
    // Scripts and EXEC call this under their latches, where it must not throw. Unknown keys count as the rule's own.
    if (!this.reserveFor(args)) return this.limits.find(isFull) ?? null;
    const { positions } = this;
    const { spec } = command;
    if (spec.findKeys !== undefined) {
      // SORT and GEORADIUS store into their last key.
      const keys = keyPositions(command, args, positions);
      return keys > 0 ? this.fullLimitOf(args, positions[keys - 1], db) : null;
    }
    for (const keySpec of spec.keys) {
      const keys = addsTo(keySpec) ? specPositions(keySpec, args, positions, 0) : 0;
      for (let i = 0; i < keys; i++) {
        const limit = this.fullLimitOf(args, positions[i], db);
        if (limit !== null) return limit;
      }
    }
    return null;
  }

  /** Returns the limit of key buf[start, end), or undefined. */
  limitOf(db: number, buf: Buffer, start: number, end: number): RuleLimit | undefined {
    const rule = this.rules === null ? -1 : this.rules.ruleOf(db, buf, start, end);
    // V8 would look a negative index up as a property name, which is slow.
    return rule < 0 ? undefined : this.limits[rule];
  }

  private reserveFor({ count }: Args): boolean {
    return count <= this.positions.length || tryAllocate(() => (this.positions = newArray(Int32Array, 2 * count)));
  }

  private fullLimitOf(args: Args, arg: number, db: number): RuleLimit | null {
    const limit = this.limitOf(db, args.buf, args.starts[arg], args.ends[arg]);
    return limit !== undefined && isFull(limit) ? limit : null;
  }
}

function isFull(limit: RuleLimit): boolean {
  return !limit.canEvict && limit.isExceeded();
}

/** Returns true if a command can add data to these keys. */
function addsTo({ flags }: KeySpec): boolean {
  return flags.includes('insert') || flags.includes('update');
}
