/**
 * Memory accounting per memory rule, for the keys of one shard. A rule matches a key pattern or a database
 * (src/engine/api/rules/memory-rules.ts). Each account is a Float64 byte count, stored after the root words of the
 * shard:
 *
 *   account 0  tables, expiry heaps and other memory that belongs to no key
 *           1  keys that match no rule
 *           2  keys of the first rule, and so on
 *
 * The arena charges each allocation and release to `arena.account`, which must therefore be the account of the key that
 * is being modified. Without rules, the arena charges nothing.
 *
 * Invariant 1: between operations, an account equals the sum of Keyspace.memoryOf over its keys, plus the bytes of its
 *              deleted values that are not yet freed.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';

/** The maximum number of memory rules. */
export const MAX_RULES = 30;
export const NO_KEY = 0;
const WITHOUT_RULE = 1;
export const FIRST_RULE = 2;
export const ACCOUNTS_BYTES = (FIRST_RULE + MAX_RULES) * 8;

export interface KeyRules {
  /** True if some rule applies to a database. */
  readonly hasDatabases: boolean;
  /** Returns the number of the first rule that applies to key buf[start, end), or -1. */
  ruleOf(db: number, buf: Uint8Array, start: number, end: number): number;
}

/** One thread's view of the accounts. Changes need the shard's latch; `bytesOf` does not. */
export class KeyAccounts {
  /** The memory rules, or null if nothing is charged. */
  rules: KeyRules | null = null;
  private readonly arena: Arena;
  private readonly bytes: Float64Array;

  /** `bytes` holds the accounts, in shared memory. */
  constructor(arena: Arena, bytes: Float64Array) {
    this.arena = arena;
    this.bytes = bytes;
  }

  /** Switches to new rules. Each thread calls it when the rules have changed. */
  follow(rules: KeyRules | null): void {
    this.rules = rules;
    this.arena.accounts = rules === null ? null : this.bytes;
    this.arena.account = NO_KEY;
  }

  /** Returns the account of key buf[start, end). Call it only if there are rules. */
  of(db: number, buf: Uint8Array, start: number, end: number): number {
    const rule = this.rules!.ruleOf(db, buf, start, end);
    return rule < 0 ? WITHOUT_RULE : FIRST_RULE + rule;
  }

  /** Charges subsequent allocations and releases to the account of key buf[start, end). */
  charge(db: number, buf: Uint8Array, start: number, end: number): void {
    if (this.rules !== null) this.arena.account = this.of(db, buf, start, end);
  }

  move(from: number, to: number, bytes: number): void {
    this.bytes[from] -= bytes;
    this.bytes[to] += bytes;
  }

  add(account: number, bytes: number): void {
    this.bytes[account] += bytes;
  }

  clear(): void {
    this.bytes.fill(0);
  }

  /**
   * Returns the bytes of the keys that match a rule, or of the keys that match no rule if `rule` is -1. Requires no
   * latch.
   */
  bytesOf(rule: number): number {
    return this.bytes[FIRST_RULE + rule];
  }
}
