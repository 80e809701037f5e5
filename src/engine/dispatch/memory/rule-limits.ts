/**
 * Checks the limits of the setting memory-rule against the memory that each rule's keys use across all shards. There is
 * one instance per thread.
 */

import { newArray, tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import type { Args } from '../../../resp/args.ts';
import { CHOICE, type EvictionPolicy, evictionPolicy } from '../../../storage/keyspace/eviction-policy.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { Command } from '../../api/command.ts';
import { GENERAL_POLICY, type MemoryRules } from '../../api/rules/memory-rules.ts';
import { keyPositions, specPositions } from '../../api/spec/command-keys.ts';
import type { KeySpec } from '../../api/spec/spec.ts';
import type { MemoryLimit } from './memory-budget.ts';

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
    const limit = this.fullLimit(command, args, db);
    if (limit === null || this.spaces.some((ks) => ks.hasDropped)) return null;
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
    return this.rules === null ? undefined : this.limits[this.rules.ruleOf(db, buf, start, end)];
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
