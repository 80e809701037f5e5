/** Decides whether a user may run a command with given arguments. */

import { isAllocationFailure } from '../../../env/thrown.ts';
import { type Args, MAX_TEXT_BYTES } from '../../../resp/args.ts';
import { parseInteger } from '../../../resp/numbers.ts';
import { CATEGORIES } from '../../acl/categories.ts';
import { CommandCatalog } from '../../acl/command-catalog.ts';
import type { DatabaseSet } from '../../acl/database-set.ts';
import { KEY_USE, type Selector } from '../../acl/selector.ts';
import type { User } from '../../acl/user.ts';
import { TOPIC } from '../../pubsub/subscription-registry.ts';
import { type CommandDirectory, type CommandInfo, keyUseOf } from '../spec/command-info.ts';
import { keysWithSpecs, specRange } from '../spec/command-keys.ts';
import { FLAG, type KeySpec } from '../spec/spec.ts';
import type { Session } from './session.ts';

/**
 * The reasons for a denial. `unnamedKeys` refers to keys that a command reads although they are not among its
 * arguments, as with SORT BY.
 */
export const DENIED = { database: 1, command: 2, key: 3, channel: 4, unnamedKeys: 5 } as const;

/**
 * The result of `findDenial` if the command is allowed. Any other result encodes a DENIED reason and the index of the
 * denied argument (see `deniedPart` and `deniedArgument`).
 */
export const ALLOWED = 0;
/** The result of `tryFindDenial` if there is no memory to list the keys. The command must then fail with OOM. */
export const UNDECIDED = -1;
const PER_REASON = 2 ** 32;
/** Commands of these categories use the selected database even without keys, as in Valkey. */
const DATA_CATEGORIES = ['keyspace', 'read', 'write'].reduce((bits, name) => bits | (1 << CATEGORIES.indexOf(name)), 0);

/** Returns the DENIED value in a result of `findDenial`, or 0 if everything is allowed. */
export function deniedPart(denial: number): number {
  return Math.floor(denial / PER_REASON);
}

/**
 * Returns the argument index of the denied key, channel or database in a result of `findDenial`. Returns 0 for a
 * database that is not named by an argument.
 */
export function deniedArgument(denial: number): number {
  return denial % PER_REASON;
}

/** Cache of catalogs, keyed by a command table's `byId` array, which copies of the table share. */
const catalogs = new WeakMap<CommandDirectory['byId'], CommandCatalog>();

/** Returns the cached catalog of the commands and categories that ACL rules can name. */
export function aclCatalog({ byId }: CommandDirectory): CommandCatalog {
  let catalog = catalogs.get(byId);
  if (catalog === undefined) {
    const shown = byId.filter((command) => command.aclId === command.id);
    catalogs.set(byId, (catalog = new CommandCatalog(shown, CATEGORIES)));
  }
  return catalog;
}

/**
 * Checks a command against the user's ACL. Returns ALLOWED or an encoded denial. If all selectors deny the command,
 * returns the denial of the selector that got furthest through the checks, as in Redis. `db` is the database that is
 * selected when the command runs.
 */
export function findDenial(user: User, command: CommandInfo, args: Args, db: number): number {
  const { selectors } = user;
  let closest = ALLOWED;
  for (let i = 0; i < selectors.length; i++) {
    const denial = selectorDenial(user, selectors[i], command, args, db);
    if (denial === ALLOWED) return ALLOWED;
    closest = Math.max(closest, denial);
  }
  return closest;
}

/**
 * Like `findDenial`, but returns UNDECIDED instead of throwing for lack of memory, because the caller may hold latches.
 */
export function tryFindDenial(user: User, command: CommandInfo, args: Args, db: number): number {
  try {
    return findDenial(user, command, args, db);
  } catch (error) {
    if (isAllocationFailure(error)) return UNDECIDED;
    throw error;
  }
}

/** Returns true if the user may run the command. Every execution path must call this function or `findDenial`. */
export function mayRun(user: User, command: CommandInfo, args: Args, db: number): boolean {
  return user.isUnrestricted || tryFindDenial(user, command, args, db) === ALLOWED;
}

/**
 * Returns true if a single selector both allows the command and grants the KEY_USE mask `use` on all keys that start
 * with any of the prefixes.
 */
export function mayUsePrefixes(
  user: User,
  command: CommandInfo,
  args: Args,
  db: number,
  { prefixes, use }: { readonly prefixes: readonly string[]; readonly use: number },
): boolean {
  return user.selectors.some(
    (selector) =>
      selectorDenial(user, selector, command, args, db) === ALLOWED &&
      prefixes.every((prefix) => selector.allowsPrefix(prefix, use)),
  );
}

/**
 * Returns a function that tells whether a single selector both allows the command and grants the KEY_USE mask `use` on
 * a key that is not among its arguments.
 */
export function unnamedKeyCheck(
  user: User,
  command: CommandInfo,
  args: Args,
  db: number,
  use: number,
): (key: Buffer) => boolean {
  const selectors = user.selectors.filter((one) => selectorDenial(user, one, command, args, db) === ALLOWED);
  return (key) => selectors.some((one) => user.derivedKeys.allows(one, key, 0, key.length, use));
}

/**
 * Like `findDenial`, for ACL DRYRUN and redis.acl_check_cmd. As in Redis, only the keys named in the arguments are
 * checked.
 */
export function findDryRunDenial(user: User, command: CommandInfo, args: Args, db: number): number {
  const denial = user.isUnrestricted ? ALLOWED : findDenial(user, command, args, db);
  return deniedPart(denial) === DENIED.unnamedKeys ? ALLOWED : denial;
}

/** Returns true if the user may write some key, and false if it can only read. */
export function mayWriteSomeKey({ user, server }: Session): boolean {
  const hasWriteCommand = (selector: Selector): boolean =>
    server.commands.byId.some(({ isWrite, id, aclId }) => isWrite && id === aclId && selector.allowsCommand(id));
  return user.isUnrestricted || user.selectors.some((one) => one.writesSomeKeys && hasWriteCommand(one));
}

function selectorDenial(user: User, selector: Selector, command: CommandInfo, args: Args, db: number): number {
  const { databases } = selector;
  const database = databases.isComplete ? -1 : deniedDatabase(databases, command, args, db);
  if (database >= 0) return DENIED.database * PER_REASON + database;
  if (!allowsCommand(selector, command, args)) return DENIED.command * PER_REASON;
  // Check the keys even with allkeys if the databases are restricted, because some derived keys require access to all
  // databases.
  const checksKeys = !selector.allowsAllKeys || !databases.isComplete;
  // Skip hidden subcommands (such as DEBUG OBJECT), because Redis defines no keys for them.
  if (checksKeys && command.spec.keys.length > 0 && command.aclId === command.id) {
    const key = deniedKey(user, selector, command, args);
    if (key > 0) return DENIED.key * PER_REASON + key;
  }
  if ((command.spec.readsUnnamedKeys?.(args) ?? null) !== null && !selector.allowsEveryKey(KEY_USE.read))
    return DENIED.unnamedKeys * PER_REASON;
  if (selector.allowsAllChannels || command.spec.channels === undefined) return ALLOWED;
  const channel = deniedChannel(selector, command, args);
  return channel > 0 ? DENIED.channel * PER_REASON + channel : ALLOWED;
}

/**
 * Checks the databases that the command uses. Returns -1 if all are allowed. Otherwise returns the index of the
 * argument that names the denied database, or 0 if no argument names it.
 */
function deniedDatabase(databases: DatabaseSet, { spec, categoryBits }: CommandInfo, args: Args, db: number): number {
  if (spec.databases === 'all') return 0;
  if (spec.databases === 'arguments') {
    for (let at = 1; at < args.count; at++) if (databases.refuses(numberAt(args, at))) return at;
    return -1;
  }
  const other = spec.otherDatabase?.number(args) ?? -1;
  if (databases.refuses(other)) {
    let at = args.count - 1;
    while (at > 0 && numberAt(args, at) !== other) at--;
    return at;
  }
  if (!databases.refuses(db)) return -1;
  return spec.databases === 'selected' || (categoryBits & DATA_CATEGORIES) !== 0 || spec.keys.some(isRealKey) ? 0 : -1;
}

function numberAt(args: Args, at: number): number {
  return parseInteger(args.buf, args.starts[at], args.ends[at]);
}

function isRealKey({ flags }: KeySpec): boolean {
  return !flags.includes('not_key');
}

/**
 * Returns the database that will be selected after this command, given that `db` was selected before it. Used to
 * predict the database of the later commands in a transaction.
 */
export function databaseAfter({ server }: Session, command: CommandInfo, args: Args, db: number): number {
  if (command.fullName === 'reset') return 0;
  if (command.spec.selectsDatabase !== true || server.placement?.splitsBySlot) return db;
  const chosen = numberAt(args, 1);
  return chosen >= 0 && chosen < server.databases ? chosen : db;
}

/** Returns the database in which the client's next command will run, whether immediately or later in EXEC. */
export function nextDatabase({ multi, db }: Session): number {
  return multi === null || multi.db < 0 ? db : multi.db;
}

function allowsCommand(selector: Selector, command: CommandInfo, args: Args): boolean {
  if (selector.allowsCommand(command.aclId)) return true;
  // AUTH, HELLO, QUIT and RESET are always allowed.
  if ((command.flagBits & FLAG.no_auth) !== 0) return true;
  const hasOwnRights = command.parent !== null && command.aclId === command.id;
  if (hasOwnRights || args.count < 2 || !selector.hasFirstArgs(command.aclId)) return false;
  return args.length(1) <= MAX_TEXT_BYTES && selector.allowsFirstArg(command.aclId, args.text(1).toLowerCase());
}

/** Returns the index of the first key that is not allowed, or 0. */
function deniedKey(user: User, selector: Selector, command: CommandInfo, args: Args): number {
  const { spec, firstKey, onlyKeyUse } = command;
  if (onlyKeyUse >= 0) return isKeyAllowed(user, selector, args, firstKey, onlyKeyUse) ? 0 : firstKey;
  // Incomplete key specs (MIGRATE) can also match arguments that are not keys, so check only the keys that `findKeys`
  // reports.
  if (spec.findKeys !== undefined && spec.keys.some(({ flags }) => flags.includes('incomplete')))
    return deniedUnspecified(user, selector, command, args);
  const variable = spec.keyUse?.(args);
  let denied = 0;
  for (const own of spec.keys) {
    // These arguments are names of shard channels.
    if (own.flags.includes('not_key')) continue;
    const use = keyUseOf(variable ?? own.flags);
    const range = specRange(own, args);
    // Deny nothing if the key arguments are malformed: the command will fail with its own error without running.
    if (range === null) return 0;
    for (let at = range.first; at <= range.last && denied === 0; at += range.step)
      if (!isKeyAllowed(user, selector, args, at, use)) denied = at;
  }
  return denied !== 0 || spec.findKeys === undefined ? denied : deniedUnspecified(user, selector, command, args);
}

/**
 * Checks the keys that `findKeys` reports, including those that the key specs miss. Returns the index of the first
 * denied key, or 0.
 */
function deniedUnspecified(user: User, selector: Selector, command: CommandInfo, args: Args): number {
  const keys = keysWithSpecs(command, args) ?? [];
  return keys.find(({ at, spec }) => !isKeyAllowed(user, selector, args, at, keyUseOf(spec.flags)))?.at ?? 0;
}

function isKeyAllowed(user: User, selector: Selector, args: Args, at: number, use: number): boolean {
  return user.derivedKeys.allows(selector, args.buf, args.starts[at], args.ends[at], use);
}

function deniedChannel(selector: Selector, { spec }: CommandInfo, args: Args): number {
  const last = spec.channels === 'first' ? 1 : args.count - 1;
  for (let at = 1; at <= last; at++) {
    if (!selector.allowsChannel(args.buf, args.starts[at], args.ends[at], spec.channels === 'patterns')) return at;
  }
  return 0;
}

/**
 * Formats the message for a denial. If `args` is given, the message also names the denied key, channel or database, as
 * in ACL DRYRUN.
 */
export function denialText(user: User, command: CommandInfo, denial: number, args: Args | null): string {
  const part = deniedPart(denial);
  if (part === DENIED.command) return `User ${user.name} has no permissions to run the '${command.shownName}' command`;
  if (part === DENIED.database)
    return args === null
      ? 'No permissions to access database'
      : `User ${user.name} has no permissions to access database ${args.text(deniedArgument(denial))}`;
  const what = part === DENIED.key ? 'key' : 'channel';
  if (args === null) return `No permissions to access a ${what}`;
  return `User ${user.name} has no permissions to access the '${args.text(deniedArgument(denial))}' ${what}`;
}

/** Returns true if the client may keep all its subscriptions. */
export function mayKeepSubscriptions({ user, subscriptions }: Session): boolean {
  if (user.isUnrestricted || subscriptions === null || subscriptions.total === 0) return true;
  return subscriptions.byTopic.every((names, topic) =>
    names.keys().every((name) => {
      const bytes = Buffer.from(name, 'latin1');
      const isPattern = topic === TOPIC.pattern;
      return user.selectors.some((selector) => selector.allowsChannel(bytes, 0, bytes.length, isPattern));
    }),
  );
}
