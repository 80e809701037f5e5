/**
 * Translates the commands with which Redis propagates index changes. Their names differ from the client commands, and
 * they are idempotent. Skein cannot read the indexes in a Redis snapshot, so a record may also refer to an index that
 * was skipped.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Catalog } from './catalog.ts';
import { usableDefinition } from './schema.ts';

/**
 * The internal names that Redis Stack propagates for each command. Redis 8 prefixes both these names and the public
 * command names with `_`.
 */
const CONDITIONAL_NAMES: Readonly<Record<string, readonly string[]>> = {
  'ft.create': ['ft._createifnx'],
  'ft.alter': ['ft._alterifnx'],
  'ft.dropindex': ['ft._dropindexifx', 'ft._dropifx'],
  'ft.aliasadd': ['ft._aliasaddifnx'],
  'ft.aliasupdate': [],
  'ft.synupdate': [],
  'ft.aliasdel': ['ft._aliasdelifx'],
};

/** Returns the alternative names under which Redis propagates `command`. */
export function redisNamesOf(command: string): string[] {
  const names = CONDITIONAL_NAMES[command] ?? [];
  return [...names, ...[command, ...names].map((name) => `_${name}`)];
}

/**
 * Translates a record from Redis into arguments for Skein's handler, or returns null if the record must be ignored. The
 * arguments of any other command are returned unchanged.
 */
export function translateRedisRecord(ctx: CommandContext, catalog: Catalog, words: string[]): string[] | null {
  if (!ctx.isRecord) return words;
  const name = words[0].toLowerCase();
  const recorded = Object.keys(CONDITIONAL_NAMES).find((one) => redisNamesOf(one).includes(name));
  const has = (index: string): boolean => catalog.stored(index) !== undefined;
  const isAlias = catalog.ownerOf(words[1]) !== undefined;
  switch (recorded ?? (ctx.origin.redisVersion > 0 ? name : '')) {
    case 'ft.create':
      // Skip only the conditional form. A plain FT.CREATE may come from a promoted Skein replica, whose replication
      // stream still carries Redis's version.
      return recorded !== undefined && has(words[1]) ? null : words;
    case 'ft.alter':
      return alteration(catalog, words);
    case 'ft.dropindex':
      // Drop the options: they only control deletion of the documents, and those deletions arrive as separate records.
      return has(words[1]) || isAlias ? words.slice(0, 2) : null;
    case 'ft.aliasadd':
      return has(words[2]) && !isAlias ? words : null;
    case 'ft.aliasupdate':
      return has(words[2]) || isAlias ? words : null;
    case 'ft.synupdate':
      return has(words[1]) || isAlias ? words : null;
    case 'ft.aliasdel':
      return isAlias ? words : null;
    default:
      return words;
  }
}

function alteration(catalog: Catalog, all: string[]): string[] | null {
  const name = catalog.nameOf(all[1]);
  if (name === undefined) return null;
  // Ignore SKIPINITIALSCAN. A Redis replica also indexes all keys at its next full synchronization.
  const words = all[2].toUpperCase() === 'SKIPINITIALSCAN' ? all.toSpliced(2, 1) : all;
  const index = catalog.entries.get(name)?.index;
  const added = usableDefinition(['FT.CREATE', '', 'SCHEMA', ...words.slice(4)]);
  return added?.fields.every((field) => index?.field(field.name) !== undefined) ? null : words;
}
