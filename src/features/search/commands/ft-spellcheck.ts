/**
 * FT.SPELLCHECK. A word of the query is misspelled if no document contains it. Its suggestions are the terms of the
 * index and of the included dictionaries within a Levenshtein distance, scored by the share of documents that contain
 * them.
 */
import { catalogOf } from '../definitions/catalog.ts';
import { lowerCase } from '../definitions/schema.ts';
import type { TermRecord } from '../definitions/term-lists.ts';
import { TEXT_SPACE } from '../index/contents.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { PART } from '../index/part-layout.ts';
import { Binder } from '../query/matchers.ts';
import { currentPartition, nextStep } from '../query/open-part.ts';
import { parseQuery } from '../query/parse-query.ts';
import { QueryOptions } from '../query/query-options.ts';
import type { Node, WordNode } from '../query/syntax.ts';
import { fuzzyPattern } from '../query/word-patterns.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';

const MAX_DISTANCE = 4;
/** The number is limited because each term of the index is compared with all of them in one step. */
const MAX_MISSPELLED = 128;
const TERMS_PER_STEP = 512;
const DOCUMENTS_PER_STEP = 4096;
const HEAP_BYTES_PER_TERM = 96;
/** The work of a comparison. It grows with the lengths of both words, but a longer word than `bytes` never fits. */
const WORK = { comparison: 16, bytes: 256 } as const;

interface Request {
  readonly options: QueryOptions;
  distance: number;
  readonly included: Set<readonly TermRecord[]>;
  readonly excluded: Set<readonly TermRecord[]>;
}

/** A misspelled word, with the number of documents that contain each suggestion. */
interface Misspelled {
  readonly word: WordNode;
  readonly fits: (term: string) => boolean;
  readonly suggestions: Map<string, number>;
}

/** Replies with the suggestions for each misspelled word. Throws SearchError for invalid arguments. */
export function* ftSpellcheck(call: SearchCall): Steps {
  const text = call.words.next('the query');
  const { options, distance, included, excluded } = parseRequest(call);
  const { timeoutMs } = options;
  const words = wordsOf(parseQuery(text, call.index, options).filter);
  const unknown = new Set(words.map((word) => word.text));
  const accept = (term: string): void => void unknown.delete(lowerCase(term));
  yield* call.timedSteps(timeoutMs, eachTerm(call, excluded, accept));
  for (let shard = 0; shard < call.ctx.shards; shard++) {
    const part = yield* currentPartition(call, shard);
    for (const word of unknown)
      if (part.tools.dictionary.find(part.get(PART.dictionary), TEXT_SPACE, word) !== 0) unknown.delete(word);
  }
  const misspelled = words
    .filter((word) => unknown.has(word.text))
    .map((word): Misspelled => ({ word, fits: fuzzyPattern(word.text, distance).fits, suggestions: new Map() }));
  if (misspelled.length > MAX_MISSPELLED)
    throw new SearchError(`ERR a query can have at most ${MAX_MISSPELLED} misspelled words`);
  const documents = unknown.size === 0 ? 0 : yield* suggestFromIndex(call, misspelled, timeoutMs);
  const offer = (term: string): void => suggest(call, misspelled, term, 0);
  yield* call.timedSteps(timeoutMs, eachTerm(call, included, offer));
  for (const { word, suggestions } of misspelled.filter(({ word }) => word.scope !== null))
    for (const [term, count] of suggestions)
      if (count > 0 && !(yield* isInFields(call, { ...word, text: term }, timeoutMs))) suggestions.delete(term);
  yield* writeReply(call, misspelled, documents);
}

/** Parses the options. As in Redis, stop words are checked too, and a dictionary that does not exist is empty. */
function parseRequest({ words, settings, ctx }: SearchCall): Request {
  const options = Object.assign(new QueryOptions(settings), { isVerbatim: true, keepsStopWords: true });
  const request: Request = { options, distance: 1, included: new Set(), excluded: new Set() };
  while (!words.isDone) {
    if (words.takes('DISTANCE')) {
      request.distance = words.integer('DISTANCE');
      if (request.distance < 1 || request.distance > MAX_DISTANCE)
        throw new SearchError(`bad distance given, distance must be a natural number between 1 to ${MAX_DISTANCE}`);
    } else if (words.takes('TERMS')) {
      const use = words.choice('TERMS', ['INCLUDE', 'EXCLUDE']) === 'INCLUDE' ? request.included : request.excluded;
      const records = catalogOf(ctx.scripting!.store).dictionaries.get(words.next('TERMS'));
      if (records !== undefined) use.add(records);
    } else if (!options.take(words)) throw words.unknown();
  }
  return request;
}

/** Returns the plain words of a query in order, including negated ones. Patterns and tags are not checked. */
function wordsOf(node: Node): WordNode[] {
  if (node.kind === 'word') return [node];
  if (node.kind === 'phrase') return [...node.words];
  return 'children' in node ? node.children.flatMap(wordsOf) : 'child' in node ? wordsOf(node.child) : [];
}

/** Visits the terms of the dictionaries. Needs no latch, because a changed dictionary gets new records. */
function* eachTerm({ budget }: SearchCall, dictionaries: Request['included'], visit: (term: string) => void): Steps {
  for (const record of [...dictionaries].flat()) {
    for (let at = 2; at < record.length; at++) {
      visit(record[at]);
      if (budget.needsPause(WORK.comparison + record[at].length)) yield NO_LATCH;
    }
  }
}

/** Adds a term that `documents` more documents contain to the suggestions of each word that it resembles. */
function suggest({ budget }: SearchCall, misspelled: Misspelled[], term: string, documents: number): void {
  // Only the terms of a dictionary keep their case.
  const compared = documents === 0 ? lowerCase(term) : term;
  for (const { word, fits, suggestions } of misspelled) {
    budget.spend(WORK.comparison + Math.min(word.text.length, WORK.bytes) * Math.min(term.length, WORK.bytes));
    if (!fits(compared)) continue;
    if (!suggestions.has(term)) budget.hold(HEAP_BYTES_PER_TERM + term.length);
    suggestions.set(term, (suggestions.get(term) ?? 0) + documents);
  }
}

/** Compares all words of the index with the misspelled words. Returns the number of documents. */
function* suggestFromIndex(call: SearchCall, misspelled: Misspelled[], timeoutMs: number): Steps<number> {
  /** Compares some terms from `first` on. Returns the start of the next step, or null at the end. */
  const step = (part: IndexPartition, first: string): string | null => {
    const { dictionary } = part.tools;
    const terms = dictionary.withPrefix(part.get(PART.dictionary), TEXT_SPACE, '', TERMS_PER_STEP, first);
    for (const [i, term] of terms.entries()) {
      const text = dictionary.textOf(term);
      suggest(call, misspelled, text, dictionary.documentsOf(term));
      if (call.budget.needsPause(text.length) || i === TERMS_PER_STEP - 1) return `${text}\0`;
    }
    return null;
  };
  let documents = 0;
  for (let shard = 0; shard < call.ctx.shards; shard++) {
    let part = yield* nextStep(call, shard);
    documents += part.get(PART.documents);
    for (let first: string | null = ''; ; part = yield* nextStep(call, shard)) {
      first = call.timed(timeoutMs, () => step(part, first!));
      if (first === null) break;
    }
  }
  return documents;
}

/** Returns true if a document contains the word in one of the fields of its scope. */
function* isInFields(call: SearchCall, word: WordNode, timeoutMs: number): Steps<boolean> {
  /** Tests the documents from the id `from` on. Returns the start of the next step, or true if one matches. */
  const step = (part: IndexPartition, from: number): number | true => {
    const matcher = new Binder(part, 0, call.budget).word(word);
    const to = matcher.size > DOCUMENTS_PER_STEP ? from + DOCUMENTS_PER_STEP : part.get(PART.end);
    const numbers: number[] = [];
    matcher.collect(from, to, numbers);
    return numbers.map((number) => part.documentAt(number)).some((doc) => doc !== 0 && matcher.test(doc)) || to;
  };
  for (let shard = 0; shard < call.ctx.shards; shard++) {
    let part = yield* nextStep(call, shard);
    for (let from = 0; from < part.get(PART.end); part = yield* nextStep(call, shard)) {
      const next = call.timed(timeoutMs, () => step(part, from));
      if (next === true) return true;
      from = next;
    }
  }
  return false;
}

/** Writes each word's suggestions by descending score, and those with equal scores in byte order. */
function* writeReply({ reply, budget }: SearchCall, misspelled: Misspelled[], documents: number): Steps {
  if (reply.resp === 3) {
    reply.map(1);
    reply.simple('results');
    reply.map(misspelled.length);
  } else reply.array(misspelled.length);
  for (const one of misspelled) {
    yield NO_LATCH;
    if (reply.resp === 2) {
      reply.array(3);
      reply.simple('TERM');
    }
    reply.bulkText(one.word.text);
    const suggestions = [...one.suggestions].sort(([a, x], [b, y]) => y - x || (a < b ? -1 : 1));
    reply.array(suggestions.length);
    for (const [term, count] of suggestions) {
      // Clamp the score, because documents can be added between the steps.
      const score = Math.min(count / (documents || 1), 1);
      if (reply.resp === 3) reply.map(1);
      else reply.array(2);
      if (reply.resp === 2) reply.double(score);
      reply.bulkText(term);
      if (reply.resp === 3) reply.double(score);
      if (budget.needsPause(HEAP_BYTES_PER_TERM)) yield NO_LATCH;
    }
  }
}
