/** Constructs a thread's view of the ACL users. */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { Users, type UsersMemory } from '../../acl/users.ts';
import type { CommandDirectory } from '../spec/command-info.ts';
import { aclCatalog } from './permission.ts';

/**
 * Creates one thread's view of the server's users, which are in shared memory. The thread's compression follows them.
 */
export function threadUsers(
  memory: UsersMemory,
  commands: CommandDirectory,
  settings: SettingsStore,
  access: Pick<ShardAccess, 'renewGeneration' | 'spaces' | 'compressor' | 'limits'>,
): Users {
  const users = new Users({
    memory,
    catalog: aclCatalog(commands),
    // If the shards have a slot index, keys are split across nodes by slot, and only database 0 exists.
    databaseCount: access.spaces[0].slots === null ? settings.number('databases') : 1,
    opensChannels: () => settings.text('acl-pubsub-default') === 'allchannels',
    announce: () => access.renewGeneration(),
  });
  access.compressor.rules = () => users.scopeRules;
  access.limits.blindLists = () => users.blindLists;
  return users;
}
