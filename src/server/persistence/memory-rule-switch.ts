/**
 * Changes the `memory-rule` setting at run time. The memory of every key is recounted while holding the latches of all
 * shards.
 */
import { MemoryRules } from '../../engine/api/rules/memory-rules.ts';
import { MEMORY_RULES, rulesText, setRulesText } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { underAllLatches } from '../threads/all-latches.ts';

type Shards = Pick<ShardAccess, 'latches' | 'latchPriority' | 'scheduler' | 'spaces' | 'process'>;

/**
 * Applies a new `memory-rule` value. If it changed, recounts the memory of every key while holding all shard latches,
 * which blocks all clients.
 */
export function switchMemoryRules(access: Shards, text: string): void {
  underAllLatches(access, () => followMemoryRules(access, text));
}

/** Works like `switchMemoryRules` for a caller that holds all latches. */
export function followMemoryRules(access: Pick<Shards, 'spaces' | 'process'>, text: string): void {
  if (rulesText(access.process, MEMORY_RULES) !== text) countByRules(access, text);
}

/** Activates the memory rules in `text` and recounts the memory of every key. The caller must hold all latches. */
export function countByRules({ spaces, process }: Pick<Shards, 'spaces' | 'process'>, text: string): void {
  const rules = text === '' ? null : new MemoryRules(text);
  const patternsOf = (of: string): string =>
    of
      .split(' ')
      .filter((_, i) => i % 3 === 0)
      .join(' ');
  const hasOtherKeys = patternsOf(text) !== patternsOf(rulesText(process, MEMORY_RULES));
  for (const ks of spaces) {
    // A secondary index has charged its memory to the old rules' accounts. Only rebuilding it charges the new accounts.
    if (hasOtherKeys) ks.index?.reset();
    ks.accounts.follow(rules);
    ks.recount();
    // Detaches this thread from the rules again, because it does not modify keys itself.
    ks.accounts.follow(null);
  }
  setRulesText(process, MEMORY_RULES, text);
}

/**
 * Recounts the memory of every key after a load, because loading does not update the rules' accounts. The caller must
 * hold all latches.
 */
export function recountByRules(access: Pick<Shards, 'spaces' | 'process'>): void {
  const text = rulesText(access.process, MEMORY_RULES);
  if (text !== '') countByRules(access, text);
}
