/** Derives the fsync policies of the journals from the settings. */

import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { type JournalMemory, POLICY, type Policy } from '../../storage/journal/journal-memory.ts';
import { journalPolicies } from '../../storage/journal/journal-policies.ts';

/** Returns the policy of each shard according to the settings, as if `appendonly` were yes. */
export function wantedPolicies(settings: SettingsStore, shards: number): Policy[] {
  return journalPolicies({
    appendonly: true,
    appendfsync: enumWord('appendfsync', settings.number('appendfsync')),
    shardPolicies: settings.text('shard-appendfsync'),
    shards,
  });
}

/** Applies the configured fsync policies to the shards whose journal is enabled. The caller must hold all latches. */
export function followPolicies(settings: SettingsStore, memory: JournalMemory): void {
  const control = new JournalControl(memory);
  for (const [shard, policy] of wantedPolicies(settings, memory.shards).entries())
    if (control.policy(shard) !== POLICY.none) control.setPolicy(shard, policy);
}
