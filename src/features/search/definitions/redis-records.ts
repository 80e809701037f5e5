/**
 * The records by which Redis changes indexes. They have other names than the commands of its clients, and do nothing if
 * their change has been made already. Skein cannot read the indexes in a snapshot of Redis, so a record may also be
 * about an index that was left out.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Catalog } from './catalog.ts';
import { usableDefinition } from './schema.ts';

/** Redis Stack writes these names as they are. Redis 8 puts `_` before them, and before those of the commands. */
const CONDITIONAL_NAMES: Readonly<Record<string, readonly string[]>> = {
  'ft.create': ['ft._createifnx'],
  'ft.alter': ['ft._alterifnx'],
  'ft.dropindex': ['ft._dropindexifx', 'ft._dropifx'],
  'ft.aliasadd': ['ft._aliasaddifnx'],
  'ft.aliasupdate': [],
  'ft.aliasdel': ['ft._aliasdelifx'],
};

/** Returns the further names under which Redis records a command. */
export function redisNamesOf(command: string): string[] {
  const names = CONDITIONAL_NAMES[command] ?? [];
  return [...names, ...[command, ...names].map((name) => `_${name}`)];
}

/**
 * Returns the words for Skein's handler, or null if a record of Redis has nothing to do here. The words of any other
 * command stay as they are.
 */
export function ownWords(ctx: CommandContext, catalog: Catalog, words: string[]): string[] | null {
  if (!ctx.isRecord) return words;
  const name = words[0].toLowerCase();
  const recorded = Object.keys(CONDITIONAL_NAMES).find((one) => redisNamesOf(one).includes(name));
  const has = (index: string): boolean => catalog.stored(index) !== undefined;
  const isAlias = catalog.ownerOf(words[1]) !== undefined;
  switch (recorded ?? (ctx.redisVersion > 0 ? name : '')) {
    case 'ft.create':
      // A plain one may come from a promoted Skein, whose stream still has the version of Redis.
      return recorded !== undefined && has(words[1]) ? null : words;
    case 'ft.alter':
      return alteration(catalog, words);
    case 'ft.dropindex':
      // The options say what happens to the documents, whose deletions have records of their own.
      return has(words[1]) || isAlias ? words.slice(0, 2) : null;
    case 'ft.aliasadd':
      return has(words[2]) && !isAlias ? words : null;
    case 'ft.aliasupdate':
      return has(words[2]) || isAlias ? words : null;
    case 'ft.aliasdel':
      return isAlias ? words : null;
    default:
      return words;
  }
}

function alteration(catalog: Catalog, all: string[]): string[] | null {
  const name = catalog.nameOf(all[1]);
  if (name === undefined) return null;
  // A replica of Redis, too, indexes all keys at its next full synchronization.
  const words = all[2].toUpperCase() === 'SKIPINITIALSCAN' ? all.toSpliced(2, 1) : all;
  const index = catalog.entries.get(name)?.index;
  const added = usableDefinition(['FT.CREATE', '', 'SCHEMA', ...words.slice(4)]);
  return added?.fields.every((field) => index?.field(field.name) !== undefined) ? null : words;
}
