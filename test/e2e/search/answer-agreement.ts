/** Reads the Redis Stack replies that the valkey-search project recorded, and compares Skein's replies with them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { outsideData } from '../../support/outside-data.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';

export const ANSWERS = outsideData('search-answers');

export interface Answer {
  readonly command: string[];
  /** Undefined if Redis replied with an error. */
  readonly reply?: Reply[];
}

export interface DataSet {
  readonly name: string;
  readonly setup: string[][];
  readonly answers: Answer[];
}

export function readDataSets(file: string): DataSet[] {
  const sets: DataSet[] = [];
  const lines = String(gunzipSync(readFileSync(join(ANSWERS.directory, `${file}.jsonl.gz`))))
    .trimEnd()
    .split('\n');
  for (const line of lines.map((text) => JSON.parse(text))) {
    if (line.setup !== undefined) sets.push({ name: line.set, setup: line.setup, answers: [] });
    else sets.at(-1)!.answers.push(line);
  }
  return sets;
}

type Row = Map<string, Reply>;

/**
 * Matches the names of distance fields. Redis computes distances as 32-bit floats, so they are compared with a
 * tolerance. All other values must match exactly.
 */
const DISTANCE = /^(__\w+_score|VECTORDISTANCE)$/;
const TOLERANCE = 1e-5;

function inGroups(items: Reply[], size: number): Reply[][] {
  return Array.from({ length: items.length / size }, (_, i) => items.slice(i * size, (i + 1) * size));
}

const rowOf = (fields: Reply): Row => new Map(inGroups(fields as Reply[], 2) as [string, Reply][]);

/** Splits a reply into rows. `words` contains the command's arguments in upper case. */
function rowsOf(words: string[], [, ...items]: Reply[]): Row[] {
  if (words[0] !== 'FT.SEARCH') return items.map(rowOf);
  return inGroups(items, words.includes('WITHSORTKEYS') ? 3 : 2).map((hit) =>
    rowOf(hit.pop()!).set('the key', hit.join(' ')),
  );
}

/** Serializes a value for comparison. Arrays are sorted, because the elements of TOLIST have no defined order. */
const textOf = (value: Reply | undefined): string => JSON.stringify(Array.isArray(value) ? value.toSorted() : value);

function valuesAgree(name: string, ours: Reply | undefined, theirs: Reply | undefined): boolean {
  if (textOf(ours) === textOf(theirs)) return true;
  return (
    DISTANCE.test(name) && Math.abs(Number(ours) - Number(theirs)) <= TOLERANCE * Math.max(1, Math.abs(Number(theirs)))
  );
}

function rowsAgree(ours: Row, theirs: Row): boolean {
  return ours.size === theirs.size && [...theirs].every(([name, value]) => valuesAgree(name, ours.get(name), value));
}

const sortKeysOf = (reply: Reply[]): Reply[] => reply.filter((_, i) => i % 3 === 2);

/** Returns null if the reply agrees with the answer, or else the kind of the difference. */
export function differenceOf(answer: Answer, reply: Reply): string | null {
  const kind = firstDifference(answer, reply);
  const quotientAt = answer.command.findIndex((word) => /^\S+\/\S+$/.test(word));
  if (kind !== 'other rows' || quotientAt < 0) return kind;
  // The arguments after the expression are AS and the name of the result.
  const name = answer.command[quotientAt + 2];
  const withoutInfinity = (rows: Reply[]): Reply[] =>
    rows.map((row) =>
      Array.isArray(row)
        ? row.map((item, i) => (row[i - 1] === name && /^-?inf$/.test(`${item}`) ? 'nan' : item))
        : row,
    );
  const recorded = { ...answer, reply: withoutInfinity(answer.reply!) };
  return firstDifference(recorded, withoutInfinity(reply as Reply[])) ?? 'a division by zero gives inf in place of nan';
}

function firstDifference({ command, reply: recorded }: Answer, reply: Reply): string | null {
  if (recorded === undefined) return reply instanceof ReplyError ? null : 'only Redis gives an error';
  if (reply instanceof ReplyError) return 'only Skein gives an error';
  const words = command.map((word) => word.toUpperCase());
  const isSearch = words[0] === 'FT.SEARCH';
  if (words.includes('WITHSORTKEYS') && !isDeepStrictEqual(sortKeysOf(reply as Reply[]), sortKeysOf(recorded))) {
    const marked = recorded.map((item, i) => (i % 3 === 2 ? String(item).replace(/^\$/, '#') : item));
    if (!isDeepStrictEqual(sortKeysOf(reply as Reply[]), sortKeysOf(marked))) return 'other sort keys';
    return differenceOf({ command, reply: marked }, reply) ?? 'a numeric sort key begins with # in place of $';
  }
  if (isSearch && (reply as Reply[])[0] !== recorded[0]) return 'another number of matches';
  const [ours, theirs] = [rowsOf(words, reply as Reply[]), rowsOf(words, recorded)];
  if (ours.length !== theirs.length) return 'another number of rows';
  const sortAt = words.indexOf('SORTBY');
  const sortedBy = sortAt < 0 ? '' : command[sortAt + (isSearch ? 1 : 2)].replace('@', '');
  if (ours.some((row, i) => !valuesAgree(sortedBy, row.get(sortedBy), theirs[i].get(sortedBy)))) return 'another order';
  // Also compare the keys: if a search sorts by a field that it does not return, only the keys reveal the order.
  if (isSearch && sortAt >= 0 && ours.some((row, i) => !valuesAgree('', row.get('the key'), theirs[i].get('the key'))))
    return 'another order';
  for (const row of ours) {
    const at = theirs.findIndex((other) => rowsAgree(row, other));
    if (at < 0)
      return isSearch && (recorded[0] as number) > ours.length ? 'other matches on the first page' : 'other rows';
    theirs.splice(at, 1);
  }
  return null;
}
