import { describe, expect, test } from 'vitest';
import { DurabilityRules } from '../../../../../src/engine/api/rules/durability-rules.ts';
import { POLICY, type Policy } from '../../../../../src/storage/journal/journal-memory.ts';
import { ANY_RULES, DURABILITY_RULES, rulesText, setRulesText } from '../../../../../src/storage/shard/rules-text.ts';
import { createSharedMemory, PROCESS, RULES_TEXT_BYTES } from '../../../../../src/storage/shard/shared-memory.ts';

const policyOf = (rules: DurabilityRules, db: number, key: string, usual: Policy = POLICY.everysec) => {
  const buf = Buffer.from(`..${key}..`, 'latin1');
  return rules.policyOf(db, buf, 2, 2 + key.length, usual);
};

describe('durability rules', () => {
  test('the first rule that matches decides, by key or by database', () => {
    const rules = new DurabilityRules('cache:lock:* always cache:* none db:3 none *:q everysec db:* always');
    expect(policyOf(rules, 0, 'cache:lock:1')).toBe(POLICY.always);
    expect(policyOf(rules, 3, 'cache:lock:1')).toBe(POLICY.always);
    expect(policyOf(rules, 0, 'cache:1')).toBe(POLICY.none);
    expect(policyOf(rules, 3, 'other')).toBe(POLICY.none);
    expect(policyOf(rules, 0, 'other')).toBe(POLICY.everysec);
    expect(policyOf(rules, 0, 'other', POLICY.always)).toBe(POLICY.always);
    expect(policyOf(rules, 0, 'a:q', POLICY.always)).toBe(POLICY.everysec);
    // db:* is not a database number, so it is an ordinary key pattern.
    expect(policyOf(rules, 0, 'db:7')).toBe(POLICY.always);
    expect(rules).toMatchObject({ hasNone: true, hasAlways: true, hasSyncingRule: true, hasDatabases: true });
    expect(new DurabilityRules('a none')).toMatchObject({ hasNone: true, hasAlways: false, hasSyncingRule: false });
    expect(new DurabilityRules('db:[3] none').hasDatabases).toBe(false);
    expect(policyOf(new DurabilityRules(''), 0, 'k')).toBe(POLICY.everysec);
  });

  test('isNone is true only if the first matching rule is none', () => {
    const rules = new DurabilityRules('a* everysec ?* none');
    const key = Buffer.from('ab');
    expect(rules.isNone(0, key, 0, 2)).toBe(false);
    expect(rules.isNone(0, key, 1, 2)).toBe(true);
    expect(new DurabilityRules('a always').isNone(0, key, 1, 2)).toBe(false);
  });

  test('each change of the shared text gets a new version number, which is odd while there are rules', () => {
    const shared = createSharedMemory({ shards: 1, workers: 1, databases: 1, arenaBytes: 2 ** 24, hashKey: [1, 2] });
    const process = new Int32Array(shared.process);
    const seen = new Set<number>();
    for (const text of ['', 'a none', 'caf\u00e9* always', '', 'x'.repeat(RULES_TEXT_BYTES)]) {
      setRulesText(process, DURABILITY_RULES, text);
      expect(rulesText(process, DURABILITY_RULES)).toBe(text);
      expect(process[PROCESS.durabilityRules] & ANY_RULES).toBe(text === '' ? 0 : ANY_RULES);
      seen.add(process[PROCESS.durabilityRules]);
    }
    expect(seen.size).toBe(5);
    expect(() => setRulesText(process, DURABILITY_RULES, 'x'.repeat(RULES_TEXT_BYTES + 1))).toThrow();
  });
});
