/** Who may use an index. Its commands name no keys, so the core cannot check that. */
import { KEY_USE } from '../../engine/acl/selector.ts';
import { mayUsePrefixes } from '../../engine/api/session/permission.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { IndexDefinition } from './definitions/schema.ts';
import { SearchError } from './search-error.ts';

/** Indexes have the keys of this database, whichever the client has selected. */
const INDEXED_DB = 0;

/**
 * Throws SearchError unless the client may read, or write, all keys that the index can have. `args` is the running
 * command.
 */
export function checkRights(
  { user, server }: Session,
  args: Args,
  { prefixes }: Pick<IndexDefinition, 'prefixes'>,
  use: 'read' | 'write' = 'read',
): void {
  if (user.isUnrestricted) return;
  const command = server.commands.lookup(args) ?? server.commands.lookupOwn(args)!;
  if (!mayUsePrefixes(user, command, args, INDEXED_DB, { prefixes, use: KEY_USE[use] }))
    throw new SearchError(
      `NOPERM This needs the right to ${use} all keys with the prefixes of the index, in database 0`,
    );
}
