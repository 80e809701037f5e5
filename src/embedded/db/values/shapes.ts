/**
 * Turns replies (reply-values.ts) into the results of methods. The names are those of node-redis. Strings may be
 * Buffers, also where `wantsBuffers` is false: a transaction has one kind of strings for all its replies.
 */
import { skeinError } from '../../errors.ts';
import { doubleOf, entriesOf } from '../reply-values.ts';
import { jsonValue } from './json-values.ts';

/** It may use parts of the reply for the result, and change them. */
export type Shape = (reply: never, wantsBuffers: boolean) => unknown;
type Fields = Record<string, unknown>;

/** Leaves the reply as it is, with its BigInts. */
export const unchanged = (reply: unknown): unknown => reply;
export const orNull =
  (shape: Shape): Shape =>
  (reply, wantsBuffers) =>
    reply === null ? null : shape(reply, wantsBuffers);
export const each =
  (shape: Shape): Shape =>
  (reply: never[], wantsBuffers) =>
    reply.map((one) => shape(one, wantsBuffers));

/** Returns the shape that gives the elements of an array these names. Missing elements are left out. */
export function named(parts: Readonly<Record<string, Shape>>): Shape {
  const names = Object.keys(parts);
  const shapes = Object.values(parts);
  return (reply: never[], wantsBuffers) => {
    const result: Fields = {};
    for (let i = 0; i < reply.length; i++) result[names[i]] = shapes[i](reply[i], wantsBuffers);
    return result;
  };
}

/** Leaves the reply as it is. Throws SKEIN_OUT_OF_RANGE if it is an integer that a number would round. */
export function exact(reply: unknown): unknown {
  if (typeof reply === 'bigint') throw tooLarge(reply);
  return reply;
}

/** Works like `exact` for an array of numbers. */
export function allExact(reply: unknown[]): unknown {
  if (reply.some((one) => typeof one === 'bigint')) throw tooLarge(reply);
  return reply;
}

function tooLarge(result: unknown): Error {
  const remedy = 'Pass the increment as a BigInt, or use call()';
  const text = `The command has run, but a number cannot hold its result ${result}. ${remedy}`;
  return Object.assign(skeinError('SKEIN_OUT_OF_RANGE', text), { result });
}

/** Returns the shape for an array in which names and values alternate. */
export function pairs(pairOf: (name: unknown, value: unknown) => unknown): (reply: unknown[]) => unknown[] {
  return (reply) => Array.from({ length: reply.length / 2 }, (_, i) => pairOf(reply[2 * i], reply[2 * i + 1]));
}

export const tuples = pairs((name, value) => [name, value]);
/** Makes an object of an array in which names and values alternate. */
export const record = (reply: unknown[]): Fields => Object.fromEntries(tuples(reply) as [string, unknown][]);

export const scored = ([value, score]: unknown[]): unknown => ({ value, score });
export const scannedScores = pairs((value, score) => ({ value, score: doubleOf(String(score)) }));
export const coordinates = ([longitude, latitude]: unknown[]): unknown => ({ longitude, latitude });

/** Each detail of a place has a type of its own, so the options need not be known. */
export function place([member, ...details]: unknown[]): unknown {
  const result: Fields = { member };
  for (const detail of details) {
    if (Array.isArray(detail)) result['coordinates'] = coordinates(detail);
    else if (typeof detail === 'number') result['hash'] = detail;
    else result['distance'] = Number(String(detail));
  }
  return result;
}

const streamEntry = named({
  id: unchanged,
  message: orNull(record),
  millisElapsedFromDelivery: unchanged,
  deliveriesCounter: unchanged,
});
export const streamEntries = each(streamEntry);

/** Makes an array of the reply of XREAD and XREADGROUP, which is a map. */
export function streams(reply: Fields, wantsBuffers: boolean): unknown {
  return entriesOf(reply, wantsBuffers).map(([name, entries]) => ({
    name,
    messages: streamEntries(entries as never, wantsBuffers),
  }));
}

/** Makes objects of the entries in the reply of XINFO STREAM. */
export function streamInfo(reply: Fields, wantsBuffers: boolean): unknown {
  for (const name of ['first-entry', 'last-entry'])
    if (reply[name]) reply[name] = streamEntry(reply[name] as never, wantsBuffers);
  if (reply['entries']) reply['entries'] = streamEntries(reply['entries'] as never, wantsBuffers);
  return reply;
}

/** Returns the shape for the JSON commands that give an array for a path with `$`, and one value for a legacy path. */
export function perMatch(shape: Shape): Shape {
  const all = each(shape);
  return (reply, wantsBuffers) => (Array.isArray(reply) ? all : shape)(reply, wantsBuffers);
}

/** An element of a vector set may have an empty text as its attributes. */
export const attributes = (reply: unknown): unknown => (String(reply) === '' ? null : jsonValue(reply));

/** Makes an array of the reply of VSIM or VLINKS, which is a map to scores, to attributes, or to both. */
export function similar(reply: Fields, wantsBuffers: boolean): unknown {
  return entriesOf(reply, wantsBuffers).map(([value, details]) => {
    if (typeof details === 'number') return { value, score: details };
    if (Array.isArray(details)) return { value, score: details[0], attributes: attributes(details[1]) };
    return { value, attributes: attributes(details) };
  });
}

interface Rows {
  total_results: number;
  results: { extra_attributes?: Fields; values: [] }[];
}

/** The result of FT.SEARCH. */
export function hits({ total_results, results }: Rows): unknown {
  const documents = results.map(({ extra_attributes = {}, values: _, ...hit }) => ({
    ...hit,
    value: withDocument(extra_attributes),
  }));
  return { total: total_results, documents };
}

/** A hit has its JSON document as the field `$`. The reply does not say whether the index is one of hashes. */
function withDocument(fields: Fields): Fields {
  if (!Object.hasOwn(fields, '$')) return fields;
  const { $: text, ...others } = fields;
  let document: unknown;
  try {
    document = jsonValue(text);
  } catch {
    // So it is a field of a hash.
    return fields;
  }
  const isObject = typeof document === 'object' && document !== null && !Array.isArray(document);
  return isObject ? { ...others, ...(document as Fields) } : { ...others, $: document };
}

/** The result of FT.AGGREGATE. */
export function rows({ total_results, results }: Rows): object {
  return { total: total_results, results: results.map((row) => row.extra_attributes) };
}

export const rowsWithCursor = ([page, cursor]: [Rows, number]): unknown => ({ ...rows(page), cursor });

/** The result of FT.HYBRID. */
export function mergedRows(reply: { total_results: number; results: Fields[] }): unknown {
  return { total: reply.total_results, results: reply.results };
}

/** Makes objects of the reply of FT.SUGGET, in which a score, which is a number, may follow each text. */
export function suggestions(withPayloads: boolean): Shape {
  return (reply: unknown[]) => {
    const names = [
      'suggestion',
      ...(typeof reply[1] === 'number' ? ['score'] : []),
      ...(withPayloads ? ['payload'] : []),
    ];
    const one = (at: number): Fields => Object.fromEntries(names.map((name, i) => [name, reply[at + i]]));
    return Array.from({ length: reply.length / names.length }, (_, i) => one(i * names.length));
  };
}
