/**
 * ACL checks for indexes. Search commands have no key arguments, so the core's key permission check does not cover
 * them.
 */
import { KEY_USE } from '../../engine/acl/selector.ts';
import { mayUsePrefixes } from '../../engine/api/session/permission.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { IndexDefinition } from './definitions/schema.ts';
import { SearchError } from './search-error.ts';

/** Indexes cover the keys of this database, regardless of which database the client has selected. */
const INDEXED_DB = 0;

/**
 * Throws SearchError (NOPERM) unless the user may read or write, according to `use`, every key that matches the index's
 * prefixes. `args` is the running command.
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
      `NOPERM This command requires permission to ${use} all keys in database 0 that match the prefixes of the index`,
    );
}
