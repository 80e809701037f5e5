/**
 * Memory limits for groups of keys: the memory-rule setting. A key belongs to the first rule that matches it. Instances
 * are immutable. Each thread parses the setting again when PROCESS.memoryRules changes.
 */
import type { KeyRules } from '../../../storage/keyspace/key-accounts.ts';
import { KeyMatcher } from '../../../storage/keyspace/patterns/key-matcher.ts';

/** The placeholder policy name of a rule that follows the maxmemory-policy setting. */
export const GENERAL_POLICY = 'maxmemory-policy';

export interface MemoryRule {
  readonly name: string;
  readonly keys: KeyMatcher;
  /** The limit in bytes. 0 means no limit; such a rule only serves to protect its keys from eviction. */
  readonly maxBytes: number;
  /** A value of maxmemory-policy, or GENERAL_POLICY. */
  readonly policy: string;
}

/** The parsed setting memory-rule. `ruleOf` returns the index of a key's rule, or -1. */
export class MemoryRules implements KeyRules {
  readonly rules: readonly MemoryRule[];
  readonly hasDatabases: boolean;

  /** `text` is the setting, with pattern, bytes and policy of each rule. */
  constructor(text: string) {
    const words = text === '' ? [] : text.split(' ');
    const rules: MemoryRule[] = [];
    for (let i = 0; i + 2 < words.length; i += 3) {
      const [name, bytes, policy] = words.slice(i, i + 3);
      rules.push({ name, keys: new KeyMatcher(name), maxBytes: Number(bytes), policy });
    }
    this.rules = rules;
    this.hasDatabases = rules.some(({ keys }) => keys.db >= 0);
  }

  ruleOf(db: number, buf: Uint8Array, start: number, end: number): number {
    const { rules } = this;
    for (let i = 0; i < rules.length; i++) if (rules[i].keys.matches(db, buf, start, end)) return i;
    return -1;
  }
}
