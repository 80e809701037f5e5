/**
 * The commands that change and show spelling dictionaries and synonym groups. A change replaces the whole definition
 * under all latches, and every thread parses it again. That is why the lists are limited in size.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { ArgumentCursor, textsOf } from '../argument-cursor.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';
import { type Catalog, catalogOf } from './catalog.ts';
import {
  checkClient,
  checkClientOf,
  checkHeap,
  checkSize,
  definitionHandler,
  isLimited,
  UNKNOWN_INDEX,
} from './define-indexes.ts';
import { lowerCase } from './schema.ts';
import { dictionaryTerms, heapBytesOf, Synonyms, storedBytesOf, type TermRecord, termRecords } from './term-lists.ts';

const MAX_DICTIONARIES = 1000;
/** The limit for one dictionary, and for the synonyms of one index. */
const MAX_LIST_BYTES = 256 * 1024;
const TOO_LARGE = `ERR a dictionary or the synonyms of an index can have at most ${MAX_LIST_BYTES} bytes`;
/** A dictionary belongs to no keys, so it requires only access to database 0. */
const WITHOUT_KEYS = { index: { prefixes: [] } };

/** Throws SearchError if a client's command has too many terms. Call it before processing them. */
function checkCommand(ctx: CommandContext, name: string, terms: readonly string[]): void {
  if (!isLimited(ctx)) return;
  checkSize(ctx, name, []);
  if (storedBytesOf(terms) > MAX_LIST_BYTES) throw new SearchError(TOO_LARGE);
}

/** Throws SearchError if a client would make a list too large, or if the heap has no room for `heapBytes` more. */
function checkList(ctx: CommandContext, catalog: Catalog, records: readonly TermRecord[], heapBytes: number): void {
  if (!isLimited(ctx)) return;
  if (records.reduce((bytes, record) => bytes + storedBytesOf(record), 0) > MAX_LIST_BYTES)
    throw new SearchError(TOO_LARGE);
  checkHeap(ctx, catalog, heapBytes);
}

function termsOf(catalog: Catalog, name: string): string[] {
  return dictionaryTerms(catalog.dictionaries.get(name) ?? []);
}

/** Replies with the number of terms in the record, which contains only the terms that were added or deleted. */
function countTerms(reply: ReplyWriter, record: readonly string[] | null): void {
  reply.integer(record === null ? 0 : record.length - 2);
}

export const ftDictadd = definitionHandler(
  (ctx, catalog, [, name, ...given]) => {
    checkClient(ctx, WITHOUT_KEYS);
    checkCommand(ctx, name, given);
    const terms = new Set(termsOf(catalog, name));
    if (isLimited(ctx) && terms.size === 0 && catalog.dictionaries.size >= MAX_DICTIONARIES)
      throw new SearchError(`ERR there can be at most ${MAX_DICTIONARIES} dictionaries`);
    const added = given.filter((term) => term !== '' && !terms.has(term) && terms.add(term));
    if (added.length === 0) return null;
    const records = termRecords(['FT.DICTADD', name], terms);
    checkList(ctx, catalog, records, heapBytesOf([added]));
    catalog.putDictionary(name, records);
    return ['FT.DICTADD', name, ...added];
  },
  false,
  countTerms,
);

export const ftDictdel = definitionHandler(
  (ctx, catalog, [, name, ...given]) => {
    checkClient(ctx, WITHOUT_KEYS);
    const terms = new Set(termsOf(catalog, name));
    const deleted = given.filter((term) => terms.delete(term));
    if (deleted.length === 0) return null;
    catalog.putDictionary(name, termRecords(['FT.DICTADD', name], terms));
    return ['FT.DICTDEL', name, ...deleted];
  },
  true,
  countTerms,
);

/** Replies with the terms of a dictionary in byte order. */
export function ftDictdump(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkClient(ctx, WITHOUT_KEYS);
  const terms = termsOf(catalogOf(ctx.scripting!.store), textsOf(args, ctx.budget)[1]);
  reply.set(terms.length);
  for (const term of terms) reply.bulkText(term);
}

/** Adds terms to a group. Queries expand their words, so no document is indexed again and the option has no effect. */
export const ftSynupdate = definitionHandler((ctx, catalog, texts) => {
  const name = catalog.nameOf(texts[1]);
  if (name === undefined) throw new SearchError(UNKNOWN_INDEX);
  checkClientOf(ctx, catalog, name);
  const group = texts[2];
  const given = texts.slice(new ArgumentCursor(texts, 3).takes('SKIPINITIALSCAN') ? 4 : 3);
  checkCommand(ctx, group, given);
  const stored = catalog.stored(name)!;
  const synonyms = new Synonyms(stored.synonyms);
  const added = given.map(lowerCase).filter((term) => synonyms.groups.get(group)?.has(term) !== true);
  if (added.length === 0) return null;
  synonyms.add(group, added);
  const records = synonyms.recordsFor(name);
  checkList(ctx, catalog, records, 2 * (heapBytesOf(records) - heapBytesOf(stored.synonyms)));
  catalog.put(stored.words, stored.aliases, records);
  return ['FT.SYNUPDATE', name, group, 'SKIPINITIALSCAN', ...added];
});

/** Replies with each term that has synonyms, and the IDs of its groups. */
export function* ftSyndump({ index, reply, budget }: SearchCall): Steps {
  reply.map(index.synonyms.groupsOfTerm.size);
  for (const [term, ids] of index.synonyms.groupsOfTerm) {
    reply.bulkText(term);
    reply.bulkTexts(ids);
    if (budget.needsPause(storedBytesOf(ids) + term.length)) yield NO_LATCH;
  }
}
