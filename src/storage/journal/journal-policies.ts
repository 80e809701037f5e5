/** Computes the policy of each shard from the settings. */
import { shardPolicies } from '../../config/settings-codec-lists.ts';
import { POLICY, type Policy } from './journal-memory.ts';

export interface PolicySettings {
  appendonly: boolean;
  /** no, everysec or always. */
  appendfsync: string;
  /** The shard-appendfsync setting: pairs of shard number and policy, all separated by spaces. */
  shardPolicies: string;
  shards: number;
}

/** Returns the policy of each shard. */
export function journalPolicies(settings: PolicySettings): Policy[] {
  if (!settings.appendonly) return new Array<Policy>(settings.shards).fill(POLICY.none);
  const policies = new Array<Policy>(settings.shards).fill(POLICY[settings.appendfsync as keyof typeof POLICY]);
  for (const [shard, name] of shardPolicies(settings.shardPolicies)) {
    // Another thread's CONFIG SET stores its value before validating it, so a shard can briefly be out of range.
    if (shard < settings.shards) policies[shard] = POLICY[name as keyof typeof POLICY];
  }
  return policies;
}

/** Returns an error message if `value`, a value of shard-appendfsync, names a shard that does not exist; else null. */
export function unknownShardError(value: string, shards: number): string | null {
  const unknown = [...shardPolicies(value).keys()].find((shard) => shard >= shards);
  if (unknown === undefined) return null;
  const existing = shards === 1 ? 'shard 0' : `shards 0 to ${shards - 1}`;
  return `shard-appendfsync names shard ${unknown}, but the data set has only ${existing}`;
}
