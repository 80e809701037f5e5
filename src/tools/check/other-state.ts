/**
 * The single list of the state that a server stores besides its keys. `skein migrate`, `skein export` and `skein check
 * --replay` all use this list: each item is either copied and compared, or reported as an obstacle.
 * test/unit/tools/check/other-state.test.ts fails if a command that may change state is not accounted for here.
 *
 * Settings and cached scripts are not listed: settings are specific to one server, and clients reload scripts. `skein
 * migrate` prints notes about both. All strings are byte strings.
 */
import { quoteWord } from '../../config/settings-words.ts';
import type { ScriptStore } from '../../engine/scripting/script-store.ts';
import type { UserLines } from '../../features/raft/core/raft-types.ts';
import { catalogOf } from '../../features/search/definitions/catalog.ts';
import { usableDefinition } from '../../features/search/definitions/schema.ts';
import { dictionaryTerms } from '../../features/search/definitions/term-lists.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import type { InfoFields } from '../tune/server-questions.ts';
import { describeIndexes } from './described-indexes.ts';

type Words = readonly string[];

/** The subset of a server connection that a StateKind needs. */
export interface AskedServer {
  /** Returns null for an error reply. */
  tryAsk(...words: Words): Promise<Reply | null>;
  tryAll(commands: readonly Words[]): Promise<Reply[]>;
  info(section: string): Promise<InfoFields>;
  readonly isSkein: boolean;
}

/** The state besides the keys that was loaded from the files of a stopped server. */
export interface StoredState {
  readonly store: ScriptStore;
  /** Only the files of a Raft member have users. */
  readonly users: UserLines;
}

/** The items of one kind at a running server. */
export interface Items {
  /** The commands that create each item, keyed by the item's name. Two items are equal if their commands are equal. */
  readonly commands: ReadonlyMap<string, readonly Words[]>;
  /** False if the server reports only the names of the items, not their definitions. */
  readonly isExact: boolean;
  /** Describes the items that the server stores but that no command can recreate. They are not in `commands`. */
  readonly problems?: readonly string[];
}

/** The items of a Redis or Valkey server, to the extent that Skein can recreate them. */
export interface DescribedItems {
  readonly commands: ReadonlyMap<string, readonly Words[]>;
  /** What is missing from `commands`, and why. */
  readonly problems: readonly string[];
}

export interface StateKind {
  /** The name of this kind in --accept-missing. */
  readonly name: string;
  readonly title: readonly [one: string, several: string];
  /** The full names of the commands that modify items of this kind. */
  readonly changedBy: readonly string[];
  /** Reads the items from a running server. Returns null if the server does not allow listing them. */
  read(server: AskedServer): Promise<Items | null>;
  /**
   * Reconstructs Skein commands for the items `names` from the descriptions that a Redis or Valkey server gives of
   * them. `atTarget` contains the items that the Skein target has so far. `aliases` are additional names specified by
   * the operator, or null.
   */
  describe?(
    server: AskedServer,
    names: readonly string[],
    atTarget: Items['commands'],
    aliases: readonly string[] | null,
  ): Promise<DescribedItems>;
  /**
   * Returns the command that deletes an item. If this is absent, the kind is not considered data: its items are
   * compared, but never copied or deleted.
   */
  readonly removal?: (name: string, commands: readonly Words[]) => Words;
  /** Returns the names of the items in the files of a stopped server. */
  stored(state: StoredState): string[];
  /** True if Redis and Valkey load this kind from an RDB file. */
  readonly isExported: boolean;
  /** A sentence that tells the operator what to do about items that cannot be migrated. */
  readonly advice: string;
}

const textsOf = ({ items }: Reply): string[] => items.map(({ text }) => text);
const isUnknown = ({ kind, text }: Reply): boolean => kind === 'error' && text.includes('unknown command');
const NONE: Items = { commands: new Map(), isExact: true };

const FUNCTIONS: StateKind = {
  name: 'functions',
  title: ['function library', 'function libraries'],
  changedBy: ['function|load', 'function|delete', 'function|flush', 'function|restore'],
  async read(server) {
    const count = (await server.info('memory')).get('number_of_libraries');
    if (count === '0') return NONE;
    const [reply] = await server.tryAll([['FUNCTION', 'LIST', 'WITHCODE']]);
    if (reply.kind === 'error') return count === undefined && isUnknown(reply) ? { ...NONE, isExact: false } : null;
    const libraries = reply.items.map(textsOf).map((fields): [string, Words[]] => {
      const field = (name: string): string => fields[fields.findIndex((text, i) => i % 2 === 0 && text === name) + 1];
      return [field('library_name'), [['FUNCTION', 'LOAD', field('library_code')]]];
    });
    return { commands: new Map(libraries), isExact: true };
  },
  removal: (name) => ['FUNCTION', 'DELETE', name],
  stored({ store }) {
    store.sync();
    return [...store.libraries.keys()];
  },
  isExported: true,
  advice: 'Allow the FUNCTION command on both servers.',
};

const INDEXES: StateKind = {
  name: 'indexes',
  title: ['search index', 'search indexes'],
  changedBy: ['ft.create', 'ft.alter', 'ft.dropindex', 'ft.aliasadd', 'ft.aliasupdate', 'ft.aliasdel', 'ft.synupdate'],
  async read(server) {
    const exact = server.isSkein ? await server.tryAsk('FT._LIST', 'WITHCODE') : null;
    if (exact !== null) {
      const all = exact.items.map(({ items }) => items.map(textsOf));
      const { usable = [], kept = [] } = Object.groupBy(all, ([words]) =>
        usableDefinition(words) ? 'usable' : 'kept',
      );
      return {
        commands: new Map(usable.map((commands) => [commands[0][1], commands])),
        isExact: true,
        problems: kept.map(([words]) => `search index ${quoteWord(words[1])} (it has an option that Skein lacks)`),
      };
    }
    const [reply] = await server.tryAll([['FT._LIST']]);
    const count = (await server.info('search')).get('search_number_of_indexes');
    const isHidden = count === undefined ? reply.kind === 'error' && !isUnknown(reply) : +count > reply.items.length;
    return isHidden ? null : { commands: new Map(textsOf(reply).map((name) => [name, []])), isExact: false };
  },
  describe: describeIndexes,
  removal: (name) => ['FT.DROPINDEX', name],
  stored({ store }) {
    const { entries, errors } = catalogOf(store);
    return [...entries.keys(), ...errors.keys()];
  },
  isExported: false,
  advice:
    'Indexes can be migrated only to a Skein server that allows FT._LIST WITHCODE and supports their options. Recreate other indexes and their aliases manually afterwards.',
};

/** Redis cannot list its dictionaries, so only those of a Skein server are known. */
const DICTIONARIES: StateKind = {
  name: 'dictionaries',
  title: ['spelling dictionary', 'spelling dictionaries'],
  changedBy: ['ft.dictadd', 'ft.dictdel'],
  async read(server) {
    const count = (await server.info('search')).get('search_number_of_dictionaries');
    if (count === undefined || count === '0') return { ...NONE, isExact: count === '0' };
    const all = (await server.tryAsk('FT._LIST', 'DICTIONARIES'))?.items.map(({ items }) => items.map(textsOf));
    if (all === undefined) return null;
    return { commands: new Map(all.map((commands) => [commands[0][1], commands])), isExact: true };
  },
  removal: (name, commands) => ['FT.DICTDEL', name, ...dictionaryTerms(commands)],
  stored: ({ store }) => [...catalogOf(store).dictionaries.keys()],
  isExported: false,
  advice: 'Dictionaries can be migrated only to a Skein server. Copy them with FT.DICTDUMP and FT.DICTADD.',
};

/** Rules that only some servers include in ACL LIST. They are ignored in comparisons. */
const IMPLIED_RULES = ['sanitize-payload', 'alldbs', 'resetchannels'];

/**
 * Normalizes a user's ACL rules for comparison between servers, as one string per selector. Within a selector, only the
 * order of command rules is significant, so the other rules are sorted.
 */
function rulesOf(words: Words): string[] {
  const selectors: string[][] = [[]];
  for (const word of words) {
    if (word.startsWith('(')) selectors.push([]);
    selectors.at(-1)!.push(selectors.length === 1 ? word : word.replace(/^\(|\)$/g, ''));
  }
  return selectors.map((all) => {
    const rules = all.filter((rule) => !IMPLIED_RULES.includes(rule));
    const isForCommands = (rule: string): boolean => /^[+-]/.test(rule);
    return [...rules.filter((rule) => !isForCommands(rule)).sort(), ...rules.filter(isForCommands)].join(' ');
  });
}

const OPEN_RULES = rulesOf(['on', 'nopass', '~*', '&*', '+@all']).join('\n');
/** Returns true for the unmodified default user. Every server starts with that user, so it need not be migrated. */
const isOpenDefault = (name: string, rules: Words): boolean =>
  name === 'default' && rulesOf(rules).join('\n') === OPEN_RULES;

/**
 * Users are compared but not copied: copying could lock the operator out of the target, and a restart of the target
 * would restore its own users.
 */
const USERS: StateKind = {
  name: 'users',
  title: ['user', 'users'],
  changedBy: ['acl|setuser', 'acl|deluser', 'acl|load'],
  async read(server) {
    const reply = await server.tryAsk('ACL', 'LIST');
    if (reply === null) return null;
    // The rules contain password hashes, and must never be printed.
    const users = textsOf(reply).flatMap((line): [string, Words[]][] => {
      const [, name, ...rules] = line.split(' ');
      return isOpenDefault(name, rules) ? [] : [[name, [['ACL', 'SETUSER', name, ...rulesOf(rules)]]]];
    });
    return { commands: new Map(users), isExact: true };
  },
  stored: ({ users }) => users.flatMap(([name, text]) => (isOpenDefault(name, text.split(' ')) ? [] : [name])),
  isExported: false,
  advice: 'Users are not migrated. Create them on the new server with the same passwords and ACL rules.',
};

export const OTHER_STATE: readonly StateKind[] = [FUNCTIONS, INDEXES, DICTIONARIES, USERS];

/** Returns a text such as `2 search indexes`. */
export function countedItems({ title }: StateKind, count: number): string {
  return `${count.toLocaleString('en-US')} ${title[count === 1 ? 0 : 1]}`;
}
