/** Computes the policy of each shard from the settings. */
import { shardPolicies } from '../../config/settings-codec-lists.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import type { JournalControl } from './journal-control.ts';
import { POLICY, type Policy } from './journal-memory.ts';

/** Returns the policy of each shard according to the settings, as if `appendonly` were yes. */
export function wantedPolicies(settings: SettingsStore, shards: number): Policy[] {
  const policyOf = (name: string): Policy => POLICY[name as keyof typeof POLICY];
  const usual = enumWord('appendfsync', settings.number('appendfsync'));
  const exceptions = shardPolicies(settings.text('shard-appendfsync'));
  return Array.from({ length: shards }, (_, shard) => policyOf(exceptions.get(shard) ?? usual));
}

/** Applies the configured fsync policies to the shards whose journal is enabled. The caller must hold all latches. */
export function followPolicies(settings: SettingsStore, control: JournalControl): void {
  for (const [shard, policy] of wantedPolicies(settings, control.shards).entries())
    if (control.policy(shard) !== POLICY.none) control.setPolicy(shard, policy);
}

/** Returns an error message if `value`, a value of shard-appendfsync, names a shard that does not exist; else null. */
export function unknownShardError(value: string, shards: number): string | null {
  const unknown = [...shardPolicies(value).keys()].find((shard) => shard >= shards);
  if (unknown === undefined) return null;
  const existing = shards === 1 ? 'shard 0' : `shards 0 to ${shards - 1}`;
  return `shard-appendfsync names shard ${unknown}, but the data set has only ${existing}`;
}
