/**
 * The commands that change index definitions. They run under all latches and are written to all journals as one
 * transaction; replay applies only the records of shard 0. During replay the object to create may already exist (DEBUG
 * RELOAD), so a record replaces it instead of failing.
 *
 * A record may contain an option that Skein does not support. Its definition is stored anyway, and queries on that
 * index fail with the reason. The definition is therefore not lost, and replication of the keys continues.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { CommandError } from '../../../engine/api/command-error.ts';
import { type DataHandler, replyingErrors } from '../../../engine/api/command-spec.ts';
import { type Prepared, resultOfSteps, type Steps } from '../../../engine/api/command-steps.ts';
import { ERR } from '../../../engine/api/errors.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { CURSOR_SHARD, freeEndedCursors } from '../aggregate/cursors.ts';
import { ArgumentCursor, textsOf } from '../argument-cursor.ts';
import { createEmpty, deleteDocuments, takeChangedKeys } from '../commands/index-changes.ts';
import { checkRights } from '../index-rights.ts';
import { checkAllShards } from '../search-call.ts';
import { SearchError } from '../search-error.ts';
import { CATALOG_FULL, type Catalog, type CatalogEntry, catalogOf } from './catalog.ts';
import { translateRedisRecord } from './redis-records.ts';
import { IndexDefinition, usableDefinition } from './schema.ts';

/** These limits exist because every thread keeps all definitions on its heap. */
const MAX_INDEXES = 1000;
const MAX_ALIASES = 64;
const MAX_NAME_BYTES = 1024;
const MAX_DEFINITION_BYTES = 128 * 1024;
const MAX_CATALOG_BYTES = 8 * 2 ** 20;
export const UNKNOWN_INDEX = 'Unknown index name';

/** Changes the catalog. Returns the command to journal, or null if nothing changed. */
type Change = (ctx: CommandContext, catalog: Catalog, texts: string[], prepared: Prepared) => readonly string[] | null;

/**
 * Wraps `change` in a command handler that journals its result in all shards. `worksInCluster` allows the command in
 * cluster mode: a loaded data set can contain an index, and it must be possible to drop it there. `answer` writes the
 * reply.
 */
export function definitionHandler(
  change: Change,
  worksInCluster = false,
  answer = (reply: ReplyWriter, _record: readonly string[] | null): void => reply.ok(),
): DataHandler {
  return replyingErrors((ctx, args, reply, prepared) => {
    if (ctx.origin.replaysRecords && ctx.commandShards.ids[0] !== 0) return reply.ok();
    if (!ctx.isRecord && !(worksInCluster && ctx.splitsBySlot)) checkAllShards(ctx);
    const catalog = catalogOf(ctx.scripting!.store);
    const texts = translateRedisRecord(ctx, catalog, textsOf(args, ctx.budget));
    const record = texts === null ? null : change(ctx, catalog, texts, prepared);
    if (record !== null) {
      const effect = ctx.effectInAll(0, record.length);
      for (const word of record) effect.argText(word);
      ctx.countChanges();
    }
    answer(reply, record);
  });
}

/** Returns false for a record, and for an internal command that restores a snapshot. Neither may be refused. */
export function isLimited(ctx: CommandContext): boolean {
  return !ctx.isRecord && ctx.session !== null;
}

/** Checks the client's ACL permissions for an index. Replayed records and internal commands are exempt. */
export function checkClient(
  ctx: CommandContext,
  entry: { index: Pick<IndexDefinition, 'prefixes'> } | undefined,
): void {
  if (!ctx.isRecord && ctx.session !== null && entry !== undefined) checkRights(ctx.session, ctx.args, entry.index);
}

/**
 * Like `checkClient`, for an index given by name. An unusable definition has unknown prefixes, so it requires access to
 * all keys.
 */
export function checkClientOf(ctx: CommandContext, catalog: Catalog, name: string | undefined): void {
  if (name !== undefined) checkClient(ctx, catalog.entries.get(name) ?? { index: { prefixes: [''] } });
}

function existing(catalog: Catalog, name: string): CatalogEntry {
  const entry = catalog.find(name);
  if (entry === undefined) throw new SearchError(UNKNOWN_INDEX);
  return entry;
}

/** Throws SearchError if a client's new name or definition exceeds the size limits, or if the catalog is full. */
export function checkSize(ctx: CommandContext, name: string, words: readonly string[]): void {
  if (!isLimited(ctx)) return;
  if (name.length > MAX_NAME_BYTES) throw new SearchError(`ERR a name can have at most ${MAX_NAME_BYTES} bytes`);
  if (words.reduce((bytes, word) => bytes + word.length + 4, 0) > MAX_DEFINITION_BYTES)
    throw new SearchError(`ERR the definition of an index can have at most ${MAX_DEFINITION_BYTES} bytes`);
  if (ctx.scripting!.store.definitionBytes > MAX_CATALOG_BYTES) throw new SearchError(CATALOG_FULL);
}

/**
 * Throws SearchError if a client's `bytes` more would exceed the heap limit for definitions, which every thread keeps
 * parsed, also after each restart.
 */
export function checkHeap(ctx: CommandContext, catalog: Catalog, bytes: number): void {
  if (isLimited(ctx) && catalog.heapBytes + bytes > ctx.scripting!.store.maxDefinitionHeapBytes)
    throw new SearchError(CATALOG_FULL);
}

export const ftCreate = definitionHandler((ctx, catalog, [, ...rest], prepared) => {
  if (ctx.db !== 0) throw new SearchError('Cannot create index on db != 0');
  const given = ['FT.CREATE', ...rest];
  checkSize(ctx, given[1], given);
  // Neither the catalog nor the record gets the option, because Redis and earlier versions do not know it.
  const mayBeConditional = isLimited(ctx) && given.some((word) => word.toUpperCase() === 'IFNOTEXISTS');
  const conditionsAt = mayBeConditional ? new IndexDefinition(given).conditionsAt : new Set<number>();
  const words = given.filter((_, at) => !conditionsAt.has(at));
  const found = ctx.isRecord ? undefined : catalog.find(words[1]);
  if (found !== undefined) {
    if (conditionsAt.size === 0) throw new SearchError('Index already exists');
    checkClient(ctx, found);
    return null;
  }
  const memory = ctx.spaces[CURSOR_SHARD].index;
  if (memory !== null) freeEndedCursors(memory, catalog);
  // Store the definition without validation for a replayed record, and for an unusable definition that an internal
  // command restores from a snapshot (it originally arrived as a record).
  if (ctx.isRecord || (ctx.session === null && usableDefinition(words) === null)) {
    catalog.put(words, [], []);
    return words;
  }
  if (catalog.entries.size >= MAX_INDEXES) throw new SearchError(`ERR there can be at most ${MAX_INDEXES} indexes`);
  const index = new IndexDefinition(words);
  checkClient(ctx, { index });
  checkHeap(ctx, catalog, index.heapBytes);
  const create = (): void => catalog.put(words, [], []);
  if (index.skipsAt.size > 0) {
    // An internal command (no session) is restoring a snapshot, so there are no queued keys to drain.
    if (ctx.session !== null) resultOfSteps(ctx, prepared, () => createSteps(ctx));
    createEmpty(ctx, words[1], create);
  } else create();
  return words;
});

/**
 * Drains the queues of changed keys before FT.CREATE runs, because a SKIPINITIALSCAN index must not pick up keys
 * written before its creation. Doing this in steps leaves little for the final step, which holds all latches.
 */
export function* createSteps(ctx: CommandContext): Steps<true> {
  yield* takeChangedKeys(ctx);
  return true;
}

/**
 * Applies an FT.ALTER record that results in an unusable definition, and returns the command to journal. Returns null,
 * changing nothing, if the result is usable or the index does not exist.
 */
function alterUnusable(catalog: Catalog, texts: readonly string[]): string[] | null {
  const name = catalog.nameOf(texts[1]);
  if (name === undefined) return null;
  const { words, aliases } = catalog.stored(name)!;
  const altered = [...words, ...texts.slice(4)];
  if (usableDefinition(altered) !== null) return null;
  catalog.put(altered, aliases);
  return ['FT.ALTER', name, ...texts.slice(2)];
}

export const ftAlter = definitionHandler((ctx, catalog, texts) => {
  const record = ctx.isRecord ? alterUnusable(catalog, texts) : null;
  if (record !== null) return record;
  const { index, aliases } = existing(catalog, texts[1]);
  checkClient(ctx, { index });
  const rest = new ArgumentCursor(texts, 2);
  if (rest.takes('SKIPINITIALSCAN')) throw new SearchError('ERR SKIPINITIALSCAN is not supported in FT.ALTER');
  if (!rest.takes('SCHEMA') || !rest.takes('ADD')) throw new SearchError('ALTER must be followed by SCHEMA ADD');
  const words = [...index.words, ...texts.slice(4)];
  checkSize(ctx, index.name, words);
  // Parse the new arguments on their own to verify that they define new fields, rather than extending the options of
  // the last existing field.
  const added = new IndexDefinition(['FT.CREATE', '', 'SCHEMA', ...texts.slice(4)]).fields.length;
  const altered = new IndexDefinition(words, catalog.stored(index.name)!.synonyms);
  checkHeap(ctx, catalog, altered.heapBytes - index.heapBytes);
  if (altered.fields.length !== index.fields.length + added)
    throw new SearchError('ERR a new field cannot have the same name as a field option');
  catalog.put(words, aliases);
  return ['FT.ALTER', index.name, ...texts.slice(2)];
});

function deletesDocuments(args: Args): boolean {
  return args.count === 3 && args.equalsIgnoreCase(2, 'dd');
}

/** The steps of FT.DROPINDEX: deletes the documents if DD is given. Returns an error message, or null on success. */
export function* dropSteps(ctx: CommandContext, args: Args): Steps<string | null> {
  try {
    if (deletesDocuments(args)) yield* deleteDocuments(ctx, args);
    return null;
  } catch (error) {
    if (error instanceof CommandError) return error.message;
    throw error;
  }
}

export const ftDropindex = definitionHandler((ctx, catalog, texts, prepared) => {
  // Some versions of redis-py send an empty argument in place of DD.
  const hasOption = texts.length > 3 || (texts[2] ?? '') !== '';
  if (hasOption && !deletesDocuments(ctx.args)) throw new ArgumentCursor(texts, texts.length - 1).unknown();
  const name = catalog.nameOf(texts[1]);
  if (name === undefined && ctx.origin.replaysRecords) return null;
  if (name === undefined) throw new SearchError(UNKNOWN_INDEX);
  checkClientOf(ctx, catalog, name);
  // A replayed record skips DD, because each deletion was journaled as a separate DEL.
  const error = ctx.isRecord ? null : resultOfSteps(ctx, prepared, () => dropSteps(ctx, ctx.args));
  if (error !== null) {
    // Inside EXEC or a script, some keys may already be deleted. Journal their DEL records instead of this command.
    ctx.replaceRecord();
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
  // The target index is missing because it was skipped in a Redis snapshot. Remove the alias, so that it does not keep
  // pointing at its previous index.
  if (entry === undefined && ctx.origin.redisVersion > 0 && removeAlias(catalog, alias)) return ['FT.ALIASDEL', alias];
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

export const ftAliasupdate = definitionHandler(setAlias);

export const ftAliasadd = definitionHandler((ctx, catalog, texts) => {
  if (!ctx.origin.replaysRecords && catalog.ownerOf(texts[1]) !== undefined)
    throw new SearchError('Alias already exists');
  return setAlias(ctx, catalog, texts);
});

export const ftAliasdel = definitionHandler((ctx, catalog, [, alias]) => {
  checkClientOf(ctx, catalog, catalog.ownerOf(alias));
  if (!removeAlias(catalog, alias) && !ctx.origin.replaysRecords) throw new SearchError('Alias does not exist');
  return ['FT.ALIASDEL', alias];
});

export function ftList(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  // Listing names requires access to database 0, but no key permissions.
  checkClient(ctx, { index: { prefixes: [] } });
  const catalog = catalogOf(ctx.scripting!.store);
  const names = [...catalog.entries.keys(), ...catalog.errors.keys()].sort();
  if (args.count === 2 && args.equalsIgnoreCase(1, 'dictionaries')) return listDictionaries(catalog, reply);
  if (args.count > 1) return listWithCode(ctx, catalog, names, reply);
  reply.set(names.length);
  for (const name of names) reply.bulkText(name);
}

/** Replies with the commands that recreate each spelling dictionary. */
function listDictionaries({ dictionaries }: Catalog, reply: ReplyWriter): void {
  reply.array(dictionaries.size);
  for (const name of [...dictionaries.keys()].sort()) {
    reply.array(dictionaries.get(name)!.length);
    for (const record of dictionaries.get(name)!) reply.bulkTexts(record);
  }
}

/** Replies with the commands that recreate each index, its aliases and its synonyms, always in the same order. */
function listWithCode(ctx: CommandContext, catalog: Catalog, names: readonly string[], reply: ReplyWriter): void {
  if (ctx.args.count > 2 || !ctx.args.equalsIgnoreCase(1, 'withcode')) throw new SearchError(ERR.SYNTAX);
  for (const name of names) checkClientOf(ctx, catalog, name);
  reply.array(names.length);
  for (const name of names) {
    const { words, aliases, synonyms } = catalog.stored(name)!;
    reply.array(1 + aliases.length + synonyms.length);
    // Omit SKIPINITIALSCAN: a copy created with it would lack the documents that this index has gained since its
    // creation.
    reply.bulkTexts(words.filter((_, at) => !catalog.entries.get(name)?.index.skipsAt.has(at)));
    for (const alias of aliases.toSorted()) reply.bulkTexts(['FT.ALIASADD', alias, name]);
    for (const record of synonyms) reply.bulkTexts(record);
  }
}
