/**
 * How the use of keys is recorded. The settings maxmemory-policy and memory-rule decide it together, because a key has
 * only one record.
 */
import type { SettingsStore } from '../../config/settings-store.ts';
import { CHOICE, evictionPolicy } from '../../storage/keyspace/eviction-policy.ts';
import { type KeyUsage, USAGE } from '../../storage/keyspace/key-usage.ts';
import { GENERAL_POLICY, MemoryRules } from './rules/memory-rules.ts';

/** Returns the policies that choose by use: that of maxmemory first, then those of the rules. */
function policiesByUse(settings: SettingsStore): { name: string; usage: number }[] {
  const names = [settings.text('maxmemory-policy')];
  for (const { policy } of new MemoryRules(settings.text('memory-rule')).rules)
    if (policy !== GENERAL_POLICY) names.push(policy);
  const all = names.map((name) => ({ name, ...evictionPolicy(name) }));
  return all.filter(({ choice }) => choice === CHOICE.usage);
}

/** Returns true if a policy needs to know how keys are used. */
export function needsUsage(settings: SettingsStore): boolean {
  return policiesByUse(settings).length > 0;
}

/** Returns an error if the configured policies cannot be used together, otherwise null. */
export function usageConflict(settings: SettingsStore): string | null {
  const [first, ...others] = policiesByUse(settings);
  const other = others.find(({ usage }) => usage !== first.usage);
  if (other === undefined) return null;
  return `the policies ${first.name} and ${other.name} cannot be used together: the use of a key is recorded in one way, for lru, lrm or lfu`;
}

/** Copies the settings into this thread's `usage`. It is called after every change of a setting. */
export function readKeyUsage(settings: SettingsStore, usage: KeyUsage): void {
  usage.mode = policiesByUse(settings)[0]?.usage ?? USAGE.recency;
  usage.logFactor = settings.number('lfu-log-factor');
  usage.decayMinutes = settings.number('lfu-decay-time');
}
