/**
 * The commands that change definitions. They run under all latches and are recorded in all journals as one transaction;
 * a replay uses the records of shard 0 only. A replay may meet what it is about to create (DEBUG RELOAD), so it
 * replaces and never refuses.
 *
 * A record may have an option that Skein lacks. Its definition is kept all the same, and the queries of that index say
 * why they fail. So nothing is lost, and the keys go on arriving.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { CommandError } from '../../../engine/api/command-error.ts';
import { type DataHandler, replyingErrors } from '../../../engine/api/command-spec.ts';
import { resultOfSteps, type Steps } from '../../../engine/api/command-steps.ts';
import { ERR } from '../../../engine/api/errors.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { CURSOR_SHARD, freeEndedCursors } from '../aggregate/cursors.ts';
import { createEmpty, deleteDocuments, takeChangedKeys } from '../commands/index-changes.ts';
import { checkRights } from '../index-rights.ts';
import { checkAllShards } from '../search-call.ts';
import { SearchError } from '../search-error.ts';
import { textsOf, Words } from '../words.ts';
import { type Catalog, type CatalogEntry, catalogOf } from './catalog.ts';
import { ownWords } from './redis-records.ts';
import { IndexDefinition, usableDefinition } from './schema.ts';

/** Each thread keeps all definitions in its heap. */
const MAX_INDEXES = 1000;
const MAX_ALIASES = 64;
const MAX_NAME_BYTES = 1024;
const MAX_DEFINITION_BYTES = 128 * 1024;
const MAX_CATALOG_BYTES = 8 * 2 ** 20;
const NO_ROOM = 'OOM there is no room for the definition of the index';
const UNKNOWN_INDEX = 'Unknown index name';

/** Changes the catalog, and returns the record of that, or null if nothing has changed. */
type Change = (ctx: CommandContext, catalog: Catalog, texts: string[]) => readonly string[] | null;

/** A data set can bring an index into a cluster, so it must be possible to drop it there. */
function changing(change: Change, worksInCluster = false): DataHandler {
  return replyingErrors((ctx, args, reply) => {
    if (ctx.replaysRecords && ctx.held[0] !== 0) return reply.ok();
    if (!ctx.isRecord && !(worksInCluster && ctx.splitsBySlot)) checkAllShards(ctx);
    const catalog = catalogOf(ctx.scripting!.store);
    const texts = ownWords(ctx, catalog, textsOf(args, ctx.budget));
    const record = texts === null ? null : change(ctx, catalog, texts);
    if (record !== null) {
      const effect = ctx.effectInAll(0, record.length);
      for (const word of record) effect.argText(word);
      ctx.dirty++;
    }
    reply.ok();
  });
}

/** Records, and the server's own commands, need no rights. */
function checkClient(ctx: CommandContext, entry: { index: Pick<IndexDefinition, 'prefixes'> } | undefined): void {
  if (!ctx.isRecord && ctx.session !== null && entry !== undefined) checkRights(ctx.session, ctx.args, entry.index);
}

/** Works like `checkClient` for an index by its name. A definition that cannot be used may have any prefix. */
function checkClientOf(ctx: CommandContext, catalog: Catalog, name: string | undefined): void {
  if (name !== undefined) checkClient(ctx, catalog.entries.get(name) ?? { index: { prefixes: [''] } });
}

function existing(catalog: Catalog, name: string): CatalogEntry {
  const entry = catalog.find(name);
  if (entry === undefined) throw new SearchError(UNKNOWN_INDEX);
  return entry;
}

/** Checks the limits for a client's new name and words. */
function checkSize(ctx: CommandContext, name: string, words: readonly string[]): void {
  if (ctx.isRecord) return;
  if (name.length > MAX_NAME_BYTES) throw new SearchError(`ERR a name can have at most ${MAX_NAME_BYTES} bytes`);
  if (words.reduce((bytes, word) => bytes + word.length + 4, 0) > MAX_DEFINITION_BYTES)
    throw new SearchError(`ERR the definition of an index can have at most ${MAX_DEFINITION_BYTES} bytes`);
  if (ctx.scripting!.store.definitionBytes > MAX_CATALOG_BYTES) throw new SearchError(NO_ROOM);
}

/**
 * Checks that each thread can keep a client's new definitions. They add `bytes` to its heap, now and after each
 * restart.
 */
function checkHeap(ctx: CommandContext, catalog: Catalog, bytes: number): void {
  if (!ctx.isRecord && catalog.heapBytes + bytes > ctx.scripting!.store.maxDefinitionHeapBytes)
    throw new SearchError(NO_ROOM);
}

export const ftCreate = changing((ctx, catalog, [, ...rest]) => {
  if (ctx.db !== 0) throw new SearchError('Cannot create index on db != 0');
  const words = ['FT.CREATE', ...rest];
  checkSize(ctx, words[1], words);
  if (!ctx.isRecord && catalog.find(words[1]) !== undefined) throw new SearchError('Index already exists');
  const memory = ctx.spaces[CURSOR_SHARD].index;
  if (memory !== null) freeEndedCursors(memory, catalog);
  // The server's own commands restore a snapshot, which may have a definition that came as a record.
  if (ctx.isRecord || (ctx.session === null && usableDefinition(words) === null)) {
    catalog.put(words, []);
    return words;
  }
  if (catalog.entries.size >= MAX_INDEXES) throw new SearchError(`ERR there can be at most ${MAX_INDEXES} indexes`);
  const index = new IndexDefinition(words);
  checkClient(ctx, { index });
  checkHeap(ctx, catalog, index.heapBytes);
  const create = (): void => catalog.put(words, []);
  if (index.skipsAt.size > 0) {
    // The server's own commands restore a snapshot, and then no changed keys wait.
    if (ctx.session !== null) resultOfSteps(ctx, () => createSteps(ctx));
    createEmpty(ctx, words[1], create);
  } else create();
  return words;
});

/**
 * An index that skips the keys so far must not get those whose changes still wait. Most of them are read here, outside
 * of the last step.
 */
export function* createSteps(ctx: CommandContext): Steps<true> {
  yield* takeChangedKeys(ctx);
  return true;
}

/** Applies a record of FT.ALTER after which the index cannot be used, and returns it. Returns null for any other. */
function alterUnusable(catalog: Catalog, texts: readonly string[]): string[] | null {
  const name = catalog.nameOf(texts[1]);
  if (name === undefined) return null;
  const { words, aliases } = catalog.stored(name)!;
  const altered = [...words, ...texts.slice(4)];
  if (usableDefinition(altered) !== null) return null;
  catalog.put(altered, aliases);
  return ['FT.ALTER', name, ...texts.slice(2)];
}

export const ftAlter = changing((ctx, catalog, texts) => {
  const record = ctx.isRecord ? alterUnusable(catalog, texts) : null;
  if (record !== null) return record;
  const { index, aliases } = existing(catalog, texts[1]);
  checkClient(ctx, { index });
  const rest = new Words(texts, 2);
  if (rest.takes('SKIPINITIALSCAN')) throw new SearchError('ERR SKIPINITIALSCAN is not supported in FT.ALTER');
  if (!rest.takes('SCHEMA') || !rest.takes('ADD')) throw new SearchError('ALTER must be followed by SCHEMA ADD');
  const words = [...index.words, ...texts.slice(4)];
  checkSize(ctx, index.name, words);
  // The new words must be fields by themselves, and not further options of the last field.
  const added = new IndexDefinition(['FT.CREATE', '', 'SCHEMA', ...texts.slice(4)]).fields.length;
  const altered = new IndexDefinition(words);
  checkHeap(ctx, catalog, altered.heapBytes - index.heapBytes);
  if (altered.fields.length !== index.fields.length + added)
    throw new SearchError('ERR the name of a field cannot be that of an option');
  catalog.put(words, aliases);
  return ['FT.ALTER', index.name, ...texts.slice(2)];
});

function deletesDocuments(args: Args): boolean {
  return args.count === 3 && args.equalsIgnoreCase(2, 'dd');
}

/** Deletes the documents for DD. Returns the error, or null. */
export function* dropSteps(ctx: CommandContext, args: Args): Steps<string | null> {
  try {
    if (deletesDocuments(args)) yield* deleteDocuments(ctx, args);
    return null;
  } catch (error) {
    if (error instanceof CommandError) return error.message;
    throw error;
  }
}

export const ftDropindex = changing((ctx, catalog, texts) => {
  // Some versions of redis-py send an empty argument in place of DD.
  const hasOption = texts.length > 3 || (texts[2] ?? '') !== '';
  if (hasOption && !deletesDocuments(ctx.args)) throw new Words(texts, texts.length - 1).unknown();
  const name = catalog.nameOf(texts[1]);
  if (name === undefined && ctx.replaysRecords) return null;
  if (name === undefined) throw new SearchError(UNKNOWN_INDEX);
  checkClientOf(ctx, catalog, name);
  // The deletions have records of their own.
  const error = ctx.isRecord ? null : resultOfSteps(ctx, () => dropSteps(ctx, ctx.args));
  if (error !== null) {
    // In a batch, some keys may be deleted. Their records stand for the command.
    ctx.hasExplicitEffects = true;
    throw new SearchError(error);
  }
  catalog.remove(name);
  return ['FT.DROPINDEX', name];
}, true);

function removeAlias(catalog: Catalog, alias: string): boolean {
  const owner = catalog.ownerOf(alias);
  if (owner === undefined) return false;
  const { words, aliases } = catalog.stored(owner)!;
  catalog.put(
    words,
    aliases.filter((one) => one !== alias),
  );
  return true;
}

function setAlias(ctx: CommandContext, catalog: Catalog, [, alias, name]: string[]): string[] {
  const entry = catalog.stored(name);
  // The index was in a snapshot of Redis. The alias must not stay with the one that it has left.
  if (entry === undefined && ctx.redisVersion > 0 && removeAlias(catalog, alias)) return ['FT.ALIASDEL', alias];
  if (entry === undefined) throw new SearchError(`${UNKNOWN_INDEX} (or name is an alias itself)`);
  for (const one of [name, catalog.ownerOf(alias)]) checkClientOf(ctx, catalog, one);
  checkSize(ctx, alias, []);
  const others = entry.aliases.filter((one) => one !== alias);
  if (!ctx.isRecord && catalog.stored(alias) !== undefined)
    throw new SearchError('Alias conflicts with an existing index name');
  if (!ctx.isRecord && others.length >= MAX_ALIASES)
    throw new SearchError(`ERR an index can have at most ${MAX_ALIASES} aliases`);
  removeAlias(catalog, alias);
  catalog.put(entry.words, [...others, alias]);
  return ['FT.ALIASUPDATE', alias, name];
}

export const ftAliasupdate = changing(setAlias);

export const ftAliasadd = changing((ctx, catalog, texts) => {
  if (!ctx.replaysRecords && catalog.ownerOf(texts[1]) !== undefined) throw new SearchError('Alias already exists');
  return setAlias(ctx, catalog, texts);
});

export const ftAliasdel = changing((ctx, catalog, [, alias]) => {
  checkClientOf(ctx, catalog, catalog.ownerOf(alias));
  if (!removeAlias(catalog, alias) && !ctx.replaysRecords) throw new SearchError('Alias does not exist');
  return ['FT.ALIASDEL', alias];
});

export function ftList(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  // The names need no right to a key, but that to their database.
  checkClient(ctx, { index: { prefixes: [] } });
  const catalog = catalogOf(ctx.scripting!.store);
  const names = [...catalog.entries.keys(), ...catalog.errors.keys()].sort();
  if (args.count > 1) return listWithCode(ctx, catalog, names, reply);
  reply.set(names.length);
  for (const name of names) reply.bulkText(name);
}

/** Replies with the commands that create each index and its aliases. Equal indexes get equal commands. */
function listWithCode(ctx: CommandContext, catalog: Catalog, names: readonly string[], reply: ReplyWriter): void {
  if (ctx.args.count > 2 || !ctx.args.equalsIgnoreCase(1, 'withcode')) throw new SearchError(ERR.SYNTAX);
  for (const name of names) checkClientOf(ctx, catalog, name);
  reply.array(names.length);
  for (const name of names) {
    const { words, aliases } = catalog.stored(name)!;
    reply.array(1 + aliases.length);
    // A copy that skipped its keys would lack the documents that this index has got since.
    reply.bulkTexts(words.filter((_, at) => !catalog.entries.get(name)?.index.skipsAt.has(at)));
    for (const alias of aliases.toSorted()) reply.bulkTexts(['FT.ALIASADD', alias, name]);
  }
}
