/**
 * Reconstructs the FT.CREATE command of a Redis index from FT.INFO, because Redis does not store the command.
 * Unrecognized attributes are passed through as options of the same name. Skein's own parser therefore decides whether
 * an index can be migrated, and nothing that FT.INFO reports is silently dropped. All strings are byte strings.
 */
import { quoteWord } from '../../config/settings-words.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { IndexDefinition, lowerCase } from '../../features/search/definitions/schema.ts';
import { Synonyms } from '../../features/search/definitions/term-lists.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import { fieldsOf } from '../cli/command-syntax.ts';
import type { AskedServer, DescribedItems, Items } from './other-state.ts';

/** Maps FT.INFO names to FT.CREATE keywords, for the index options where the two differ. */
const INDEX_OPTIONS: Readonly<Record<string, string>> = {
  key_type: 'ON',
  default_language: 'LANGUAGE',
  default_score: 'SCORE',
};
const VECTOR_OPTIONS: Readonly<Record<string, string>> = { data_type: 'TYPE' };
/** Vector field options that take no value, and follow the counted attribute list in FT.CREATE. */
const VECTOR_FLAGS = ['INDEXMISSING'];
const HIDDEN_ALIASES =
  "any aliases, which the source cannot list (name them with --aliases, or pass --aliases '' if there are none)";

const textsOf = (reply: Reply | undefined): string[] => reply?.items.map(({ text }) => text) ?? [];

const counted = (words: readonly string[]): string[] => [String(words.length), ...words];

/** Builds the FT.CREATE arguments from a RESP2 reply to FT.INFO. The result is not validated. */
function creationOf(name: string, reply: Reply): string[] {
  const info = fieldsOf(reply);
  const words = ['FT.CREATE', name];
  for (const [option, value] of fieldsOf(info.get('index_definition'))) {
    if (option === 'prefixes') words.push('PREFIX', ...counted(textsOf(value)));
    else if (option !== 'indexes_all') words.push(INDEX_OPTIONS[option] ?? option.toUpperCase(), value.text);
    else if (value.text === 'true') words.push('INDEXALL', 'ENABLE');
  }
  words.push(...textsOf(info.get('index_options')));
  if (info.has('stopwords_list')) words.push('STOPWORDS', ...counted(textsOf(info.get('stopwords_list'))));
  return [...words, 'SCHEMA', ...(info.get('attributes')?.items ?? []).flatMap((field) => fieldWords(textsOf(field)))];
}

/**
 * Builds the SCHEMA arguments for one field. In FT.INFO, a field starts with the name-value pairs `identifier`,
 * `attribute` and `type`, followed by its options; flags have no value.
 */
function fieldWords([, path = '', , name = '', , type = '', ...rest]: string[]): string[] {
  const head = [path, 'AS', name, type];
  if (type === 'TAG' && rest[0] === 'SEPARATOR' && rest[1] === '') return [...head, ...rest.slice(2)];
  if (type !== 'VECTOR' || rest[0] !== 'algorithm') return [...head, ...rest];
  const attributes = rest.slice(2).filter((word) => !VECTOR_FLAGS.includes(word));
  const named = attributes.map((word, i) => (i % 2 === 0 ? (VECTOR_OPTIONS[word] ?? word.toUpperCase()) : word));
  return [...head, rest[1], ...counted(named), ...rest.filter((word) => VECTOR_FLAGS.includes(word))];
}

/** Builds the FT.SYNUPDATE commands from a RESP2 reply to FT.SYNDUMP. */
function synonymCommands(name: string, dump: Reply): (readonly string[])[] {
  const synonyms = new Synonyms();
  for (const [term, ids] of fieldsOf(dump)) for (const id of textsOf(ids)) synonyms.add(id, [lowerCase(term)]);
  return synonyms.recordsFor(name);
}

/** Returns why Skein cannot create the index, or null. */
function refusalOf(words: readonly string[], info: Reply): string | null {
  if (info.kind === 'error') return 'the source refuses FT.INFO';
  try {
    const { fields } = new IndexDefinition(words);
    // The parser reads an unknown field option as the start of another field, so detect that by comparing the field
    // counts.
    return fields.length === fieldsOf(info).get('attributes')?.items.length ? null : 'a field has unknown options';
  } catch (error) {
    if (error instanceof CommandError) return error.message.replace(/^ERR /, '');
    throw error;
  }
}

/** Implements StateKind.describe. The commands of each index have the same form as in FT._LIST WITHCODE. */
export async function describeIndexes(
  server: AskedServer,
  names: readonly string[],
  atTarget: Items['commands'],
  aliases: readonly string[] | null,
): Promise<DescribedItems> {
  const ask = (command: string, all: readonly string[]) => server.tryAll(all.map((name) => [command, name]));
  const infos = await ask('FT.INFO', names);
  const synonyms = await ask('FT.SYNDUMP', names);
  const lists = await ask('FT.ALIASLIST', names);
  // Also consider the aliases at the target: while it is a replica, it receives aliases that are added at the source.
  const replicated = [...atTarget.values()]
    .flat()
    .flatMap(([command, alias]) => (command === 'FT.ALIASADD' ? [alias] : []));
  const candidates = [...new Set([...(aliases ?? []), ...replicated, ...lists.flatMap(textsOf)])].sort();
  const owners = (await ask('FT.INFO', candidates)).map((info) => fieldsOf(info).get('index_name')?.text);
  const found = candidates.filter((alias, i) => owners[i] !== undefined && owners[i] !== alias);
  const unknown = (aliases ?? []).filter((alias) => !found.includes(alias));
  const problems = unknown.map((alias) => `alias ${quoteWord(alias)} (the source does not have it)`);
  if (aliases === null && lists.some(({ kind }) => kind === 'error')) problems.push(HIDDEN_ALIASES);
  const commands = new Map<string, (readonly string[])[]>();
  for (const [i, name] of names.entries()) {
    const words = creationOf(name, infos[i]);
    const refusal = refusalOf(words, infos[i]);
    const own = found.filter((alias) => owners[candidates.indexOf(alias)] === name);
    const additions = [...own.map((alias) => ['FT.ALIASADD', alias, name]), ...synonymCommands(name, synonyms[i])];
    if (refusal === null) commands.set(name, [words, ...additions]);
    else problems.push(`search index ${quoteWord(name)} (${refusal})`);
  }
  return { commands, problems };
}
