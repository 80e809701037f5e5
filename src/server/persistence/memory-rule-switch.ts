/**
 * Changes the memory rules while the server runs: counts the bytes of all keys anew, under the latches of all shards.
 */
import { MemoryRules } from '../../engine/api/rules/memory-rules.ts';
import { MEMORY_RULES, rulesText, setRulesText } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { underAllLatches } from '../threads/all-latches.ts';

type Shards = Pick<ShardAccess, 'latches' | 'latchPriority' | 'spaces' | 'process'>;

/** Puts new rules in force. */
export function switchMemoryRules(access: Shards, text: string): void {
  underAllLatches(access, () => {
    if (rulesText(access.process, MEMORY_RULES) !== text) countByRules(access, text);
  });
}

/** Puts new rules in force and recounts all keys. The caller must hold all latches. */
export function countByRules({ spaces, process }: Pick<Shards, 'spaces' | 'process'>, text: string): void {
  const rules = text === '' ? null : new MemoryRules(text);
  const patternsOf = (of: string): string =>
    of
      .split(' ')
      .filter((_, i) => i % 3 === 0)
      .join(' ');
  const hasOtherKeys = patternsOf(text) !== patternsOf(rulesText(process, MEMORY_RULES));
  for (const ks of spaces) {
    // An index has charged its memory to the old rules, and only building it again charges the new ones.
    if (hasOtherKeys) ks.index?.reset();
    ks.accounts.follow(rules);
    ks.recount();
    // This thread changes no keys by itself.
    ks.accounts.follow(null);
  }
  setRulesText(process, MEMORY_RULES, text);
}

/** Recounts all keys after a load, which charges no accounts. The caller must hold all latches. */
export function recountByRules(access: Pick<Shards, 'spaces' | 'process'>): void {
  const text = rulesText(access.process, MEMORY_RULES);
  if (text !== '') countByRules(access, text);
}
