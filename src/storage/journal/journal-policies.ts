/** Computes the policy of each shard from the settings. */
import { POLICY, type Policy } from './journal-memory.ts';

export interface PolicySettings {
  appendonly: boolean;
  /** no, everysec or always. */
  appendfsync: string;
  /** The setting shard-appendfsync: pairs of shard and policy, all separated by blanks. */
  shardPolicies: string;
  shards: number;
}

/** Returns the policy of each shard. Ignores pairs whose shard does not exist. */
export function journalPolicies(settings: PolicySettings): Policy[] {
  if (!settings.appendonly) return new Array<Policy>(settings.shards).fill(POLICY.none);
  const policies = new Array<Policy>(settings.shards).fill(POLICY[settings.appendfsync as keyof typeof POLICY]);
  const words = settings.shardPolicies.split(' ').filter((word) => word !== '');
  for (let i = 0; i + 1 < words.length; i += 2) {
    const shard = Number(words[i]);
    if (shard < settings.shards) policies[shard] = POLICY[words[i + 1] as keyof typeof POLICY];
  }
  return policies;
}
