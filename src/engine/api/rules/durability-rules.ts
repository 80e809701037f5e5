/**
 * Durability per key or database: the durability-rule setting (rule "durability by key"). The first rule that matches a
 * key determines its policy; a key that matches no rule has the policy of its shard. Instances are immutable. Each
 * thread parses the setting again when PROCESS.durabilityRules changes.
 */

import { POLICY, type Policy } from '../../../storage/journal/journal-memory.ts';
import { isMarkerKey, isSessionKey } from '../../../storage/keyspace/own-keys.ts';
import { KeyMatcher } from '../../../storage/keyspace/patterns/key-matcher.ts';

interface Rule {
  keys: KeyMatcher;
  policy: Policy;
}

/** The parsed setting durability-rule, which gives each key its sync policy. */
export class DurabilityRules {
  /** Some rule has the policy `none`. */
  readonly hasNone: boolean;
  /** Some rule has the policy `always`. */
  readonly hasAlways: boolean;
  /** Some rule has a policy that syncs: `everysec` or `always`. */
  readonly hasSyncingRule: boolean;
  /** Some rule applies to a database, so MOVE can change the policy of a key. */
  readonly hasDatabases: boolean;
  private readonly rules: Rule[] = [];

  /** `text` is the setting, in which patterns and policies alternate. */
  constructor(text: string) {
    const words = text === '' ? [] : text.split(' ');
    for (let i = 0; i + 1 < words.length; i += 2) {
      this.rules.push({ keys: new KeyMatcher(words[i]), policy: POLICY[words[i + 1] as keyof typeof POLICY] });
    }
    this.hasNone = this.rules.some(({ policy }) => policy === POLICY.none);
    this.hasAlways = this.rules.some(({ policy }) => policy === POLICY.always);
    this.hasSyncingRule = this.rules.some(({ policy }) => policy !== POLICY.none);
    this.hasDatabases = this.rules.some(({ keys }) => keys.db >= 0);
  }

  /** Returns the policy of key buf[start, end) in database `db`. `usual` is the policy of its shard. */
  policyOf(db: number, buf: Uint8Array, start: number, end: number, usual: Policy): Policy {
    // A slot marker must be journalled if any key of its slot is, so rules do not apply to it.
    if (this.hasNone && isMarkerKey(buf, start, end)) return usual;
    for (const { keys, policy } of this.rules) {
      if (!keys.matches(db, buf, start, end)) continue;
      // Ignore `none` for session keys: if the changes of a CLIENT ONCE request survived a restart but its session did
      // not, a retry would run the request again.
      if (policy !== POLICY.none || !isSessionKey(buf, start, end)) return policy;
    }
    return usual;
  }

  /** Returns true if a key can be journalled in one of these databases and not in the other. */
  separates(a: number, b: number): boolean {
    return a !== b && this.hasNone && this.rules.some(({ keys }) => keys.db === a || keys.db === b);
  }

  /** Returns true if the policy of this key is `none`. Such keys are not journalled. */
  isNone(db: number, buf: Uint8Array, start: number, end: number): boolean {
    return this.hasNone && this.policyOf(db, buf, start, end, POLICY.no) === POLICY.none;
  }
}
