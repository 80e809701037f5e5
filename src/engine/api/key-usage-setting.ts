/**
 * Selects the usage metadata stored for each key (LRU, LRM or LFU). The maxmemory-policy and memory-rule settings
 * determine it jointly, because a key stores only one kind.
 */
import type { SettingsStore } from '../../config/settings-store.ts';
import { CHOICE, evictionPolicy } from '../../storage/keyspace/eviction-policy.ts';
import { type KeyUsage, USAGE } from '../../storage/keyspace/key-usage.ts';
import { GENERAL_POLICY, MemoryRules } from './rules/memory-rules.ts';

/**
 * Returns the configured eviction policies that are based on key usage: maxmemory-policy first, then the policies of
 * the memory rules.
 */
function policiesByUse(settings: SettingsStore): { name: string; usage: number }[] {
  const names = [settings.text('maxmemory-policy')];
  for (const { policy } of new MemoryRules(settings.text('memory-rule')).rules)
    if (policy !== GENERAL_POLICY) names.push(policy);
  const all = names.map((name) => ({ name, ...evictionPolicy(name) }));
  return all.filter(({ choice }) => choice === CHOICE.usage);
}

/** Returns true if any configured eviction policy needs key usage metadata. */
export function needsUsage(settings: SettingsStore): boolean {
  return policiesByUse(settings).length > 0;
}

/** Returns an error if the configured policies cannot be used together, otherwise null. */
export function usageConflict(settings: SettingsStore): string | null {
  const [first, ...others] = policiesByUse(settings);
  const other = others.find(({ usage }) => usage !== first.usage);
  if (other === undefined) return null;
  return `the policies ${first.name} and ${other.name} cannot be used together: key usage can be tracked for only one of lru, lrm and lfu`;
}

/** Copies the usage mode and the LFU settings into this thread's `usage`. Called after every settings change. */
export function readKeyUsage(settings: SettingsStore, usage: KeyUsage): void {
  usage.mode = policiesByUse(settings)[0]?.usage ?? USAGE.recency;
  usage.logFactor = settings.number('lfu-log-factor');
  usage.decayMinutes = settings.number('lfu-decay-time');
}
