/**
 * Commands of Redis 8.8 and Valkey 9.1 that Skein does not implement. Rules that name them are stored
 * but have no effect, so that ACL files from those servers load. Any other unknown name is an error, because a
 * misspelled `-flushall` would leave the command allowed.
 */
import type { CommandCatalog } from './command-catalog.ts';

const ABSENT: ReadonlySet<string> = new Set(['client|import-source', 'cluster|migration']);

const absentCommands: RegExp[] = [];

/** Registers more unimplemented commands for this thread, as patterns that match their lower-case names. */
export function addAbsentCommands(names: readonly RegExp[]): void {
  absentCommands.push(...names);
}

/**
 * Returns true if `name` is a known Redis or Valkey command that this server does not implement. `name` is
 * a lower-case rule without its sign, such as `client|import-source`. Returns false if a feature has registered it.
 */
export function isAbsent(name: string, catalog: CommandCatalog): boolean {
  const isListed = ABSENT.has(name) || (/^[\w.|]+$/.test(name) && absentCommands.some((names) => names.test(name)));
  return isListed && catalog.find(name) === null;
}
