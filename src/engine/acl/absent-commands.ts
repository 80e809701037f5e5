/**
 * Commands and categories of Redis 8.8 and Valkey 9.1 that Skein lacks. A rule about them allows or denies nothing
 * here, so it is kept as it is, and their ACL files load. Any other unknown name is an error, because a misspelled
 * `-flushall` would leave the command allowed.
 */
import type { CommandCatalog } from './command-catalog.ts';

const ABSENT: ReadonlySet<string> = new Set([
  ...'@array @cms @cuckoo @tdigest @timeseries @topk'.split(' '),
  ...'arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen'.split(' '),
  ...'armget armset arnext arop arring arscan arseek arset'.split(' '),
  'client|import-source',
  'cluster|migration',
]);

const absentCommands: RegExp[] = [/^(ts|timeseries)\.\w+$/];

/** Registers, for this thread, further commands that Skein lacks, by patterns for their names in lower case. */
export function addAbsentCommands(names: readonly RegExp[]): void {
  absentCommands.push(...names);
}

/**
 * `name` is a rule in lower case without its sign: `arget`, `@array`. What a feature has added under such a name is not
 * absent.
 */
export function isAbsent(name: string, catalog: CommandCatalog): boolean {
  const isListed = ABSENT.has(name) || (/^[\w.|]+$/.test(name) && absentCommands.some((names) => names.test(name)));
  return isListed && (name.startsWith('@') ? catalog.inCategory(name.slice(1)) : catalog.find(name)) === null;
}
