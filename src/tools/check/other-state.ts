/**
 * The one list of what a server keeps beside its keys. `skein migrate`, `skein export` and `skein check --replay` go by
 * it: each item moves and is compared, or it is an obstacle. test/unit/tools/check/other-state.test.ts fails for a
 * command that may change state and has no place here.
 *
 * Settings and cached scripts are not listed: the former belong to one server, and clients send the latter again.
 * `skein migrate` has notes on both. All texts are byte strings.
 */
import { quoteWord } from '../../config/settings-words.ts';
import type { ScriptStore } from '../../engine/scripting/script-store.ts';
import type { UserLines } from '../../features/raft/core/raft-types.ts';
import { catalogOf } from '../../features/search/definitions/catalog.ts';
import { usableDefinition } from '../../features/search/definitions/schema.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import type { InfoFields } from '../tune/server-questions.ts';
import { describeIndexes } from './described-indexes.ts';

type Words = readonly string[];

/** What the list needs of a connection to a running server. */
export interface AskedServer {
  /** Returns null for an error reply. */
  tryAsk(...words: Words): Promise<Reply | null>;
  tryAll(commands: readonly Words[]): Promise<Reply[]>;
  info(section: string): Promise<InfoFields>;
  readonly isSkein: boolean;
}

/** What the files of a stopped server have beside the keys. */
export interface StoredState {
  readonly store: ScriptStore;
  /** Only the files of a Raft member have users. */
  readonly users: UserLines;
}

/** The items of one kind at a running server. */
export interface Items {
  /** The commands that create each item, by its name. Two items are equal if these are. */
  readonly commands: ReadonlyMap<string, readonly Words[]>;
  /** False if the server tells only the names. */
  readonly isExact: boolean;
  /** The items that it only keeps, and that no command creates. They are not among `commands`. */
  readonly problems?: readonly string[];
}

/** The items of another server, as far as Skein can create them. */
export interface DescribedItems {
  readonly commands: ReadonlyMap<string, readonly Words[]>;
  /** What is missing from `commands`, and why. */
  readonly problems: readonly string[];
}

export interface StateKind {
  /** Its word in --accept-missing. */
  readonly name: string;
  readonly title: readonly [one: string, several: string];
  /** The full names of the commands that change it. */
  readonly changedBy: readonly string[];
  /** Returns null if the server does not show its items. */
  read(server: AskedServer): Promise<Items | null>;
  /**
   * Makes the commands for Skein from what another server tells of the items whose `names` it has shown. `atTarget` is
   * what the Skein has so far. `aliases` are further names that the operator has given, or null.
   */
  describe?(
    server: AskedServer,
    names: readonly string[],
    atTarget: Items['commands'],
    aliases: readonly string[] | null,
  ): Promise<DescribedItems>;
  /**
   * Returns the command that deletes an item. A kind without it is no part of the data: it is compared, but never
   * copied or deleted.
   */
  readonly removal?: (name: string) => Words;
  /** Returns the names of the items in the files of a stopped server. */
  stored(state: StoredState): string[];
  /** True if Redis and Valkey load it from an RDB file. */
  readonly isExported: boolean;
  /** A sentence that tells the operator what to do about items that do not move. */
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
  advice: 'Allow FUNCTION at both servers.',
};

const INDEXES: StateKind = {
  name: 'indexes',
  title: ['search index', 'search indexes'],
  changedBy: ['ft.create', 'ft.alter', 'ft.dropindex', 'ft.aliasadd', 'ft.aliasupdate', 'ft.aliasdel'],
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
    'Indexes move only to a Skein that allows FT._LIST WITHCODE and has their options. Create the others, and their aliases, afterwards.',
};

/** Only some servers write these rules. */
const IMPLIED_RULES = ['sanitize-payload', 'alldbs', 'resetchannels'];

/**
 * Returns a user's rules in a form that all servers share. Only the order of the rules for commands has a meaning,
 * within each selector.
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
/** Every server begins with this user, so nothing is lost with it. */
const isOpenDefault = (name: string, rules: Words): boolean =>
  name === 'default' && rulesOf(rules).join('\n') === OPEN_RULES;

/**
 * Users are not copied, because that could lock the operator out of the target, and a restart there would bring back
 * its own.
 */
const USERS: StateKind = {
  name: 'users',
  title: ['user', 'users'],
  changedBy: ['acl|setuser', 'acl|deluser', 'acl|load'],
  async read(server) {
    const reply = await server.tryAsk('ACL', 'LIST');
    if (reply === null) return null;
    // The rules have hashes of passwords, and must not be shown.
    const users = textsOf(reply).flatMap((line): [string, Words[]][] => {
      const [, name, ...rules] = line.split(' ');
      return isOpenDefault(name, rules) ? [] : [[name, [['ACL', 'SETUSER', name, ...rulesOf(rules)]]]];
    });
    return { commands: new Map(users), isExact: true };
  },
  stored: ({ users }) => users.flatMap(([name, text]) => (isOpenDefault(name, text.split(' ')) ? [] : [name])),
  isExported: false,
  advice: 'Users are not moved. Give the new server the same passwords and rules yourself.',
};

export const OTHER_STATE: readonly StateKind[] = [FUNCTIONS, INDEXES, USERS];

/** Returns a text such as `2 search indexes`. */
export function countedItems({ title }: StateKind, count: number): string {
  return `${count.toLocaleString('en-US')} ${title[count === 1 ? 0 : 1]}`;
}
