/**
 * Converts decoded replies (reply-values.ts) into method results. Property names follow node-redis. Strings may be
 * Buffers even if `wantsBuffers` is false, because all replies of a transaction are decoded with the same string type.
 */
import { skeinError } from '../../errors.ts';
import { doubleOf, entriesOf } from '../reply-values.ts';
import { jsonValue } from './json-values.ts';

/** Converts a decoded reply into a method result. It may modify the reply, and reuse parts of it in the result. */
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

/**
 * Returns a Shape that converts an array into an object with the property names and shapes in `parts`. Properties for
 * missing elements are omitted.
 */
export function named(parts: Readonly<Record<string, Shape>>): Shape {
  const names = Object.keys(parts);
  const shapes = Object.values(parts);
  return (reply: never[], wantsBuffers) => {
    const result: Fields = {};
    for (let i = 0; i < reply.length; i++) result[names[i]] = shapes[i](reply[i], wantsBuffers);
    return result;
  };
}

/**
 * Returns the reply unchanged. Throws SKEIN_OUT_OF_RANGE if it is a BigInt, which a number cannot represent exactly.
 */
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
  const text = `The command was executed, but its result ${result} is not a safe integer. ${remedy}`;
  return Object.assign(skeinError('SKEIN_OUT_OF_RANGE', text), { result });
}

/** Returns the shape for an array in which names and values alternate. */
export function pairs(pairOf: (name: unknown, value: unknown) => unknown): (reply: unknown[]) => unknown[] {
  return (reply) => Array.from({ length: reply.length / 2 }, (_, i) => pairOf(reply[2 * i], reply[2 * i + 1]));
}

export const tuples = pairs((name, value) => [name, value]);
/** Converts an array of alternating names and values into an object. */
export const record = (reply: unknown[]): Fields => Object.fromEntries(tuples(reply) as [string, unknown][]);

export const scored = ([value, score]: unknown[]): unknown => ({ value, score });
export const scannedScores = pairs((value, score) => ({ value, score: doubleOf(String(score)) }));
export const coordinates = ([longitude, latitude]: unknown[]): unknown => ({ longitude, latitude });

/**
 * Converts one geo search result. The coordinates, hash and distance have distinct types, so they can be identified
 * without the command's options.
 */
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

/** Converts the reply of FT.SPELLCHECK into an array of `{ term, suggestions }`. */
export function corrections({ results }: { results: Fields }, wantsBuffers: boolean): unknown {
  return entriesOf(results, wantsBuffers).map(([term, maps]) => ({
    term,
    suggestions: (maps as Fields[])
      .flatMap((one) => entriesOf(one, wantsBuffers))
      .map(([suggestion, score]) => ({ suggestion, score })),
  }));
}

/** Converts the map reply of XREAD and XREADGROUP into an array of `{ name, messages }`. */
export function streams(reply: Fields, wantsBuffers: boolean): unknown {
  return entriesOf(reply, wantsBuffers).map(([name, entries]) => ({
    name,
    messages: streamEntries(entries as never, wantsBuffers),
  }));
}

/** Converts the stream entries in the reply of XINFO STREAM into objects. */
export function streamInfo(reply: Fields, wantsBuffers: boolean): unknown {
  for (const name of ['first-entry', 'last-entry'])
    if (reply[name]) reply[name] = streamEntry(reply[name] as never, wantsBuffers);
  if (reply['entries']) reply['entries'] = streamEntries(reply['entries'] as never, wantsBuffers);
  return reply;
}

/**
 * Returns a Shape for JSON commands that applies `shape` to each match of a JSONPath, or to the single value of a
 * legacy path.
 */
export function perMatch(shape: Shape): Shape {
  const all = each(shape);
  return (reply, wantsBuffers) => (Array.isArray(reply) ? all : shape)(reply, wantsBuffers);
}

/** Parses the JSON attributes of a vector set element. An empty string means no attributes, and becomes null. */
export const attributes = (reply: unknown): unknown => (String(reply) === '' ? null : jsonValue(reply));

/**
 * Converts the reply of VSIM or VLINKS into an array. The reply maps each element to its score, its attributes, or
 * both.
 */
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

/** Converts a sample of a time series, or a bucket with the results of one or more aggregators. */
export function sampleOrNull([timestamp, ...values]: unknown[]): unknown {
  if (timestamp === undefined) return null;
  return values.length === 1 ? { timestamp, value: values[0] } : { timestamp, value: values[0], values };
}

/** Returns a Shape that converts the map reply of TS.MGET or TS.MRANGE into an array. `shape` converts the samples. */
export function seriesList(name: string, shape: Shape): Shape {
  return (reply: Fields, wantsBuffers) =>
    (entriesOf(reply, wantsBuffers) as [unknown, Fields[]][]).map(([key, parts]) => ({
      key,
      labels: parts[0],
      [name]: shape(parts.at(-1) as never, wantsBuffers),
      ...(parts.length === 4 && { sources: parts[2].sources }),
    }));
}

/** The result of FT.SEARCH. */
export function hits({ total_results, results }: Rows): unknown {
  const documents = results.map(({ extra_attributes = {}, values: _, ...hit }) => ({
    ...hit,
    value: withDocument(extra_attributes),
  }));
  return { total: total_results, documents };
}

/**
 * If a search hit has a `$` field that contains JSON, parses it as the document and merges it into the fields. The
 * reply does not indicate whether the index is on hashes or on JSON.
 */
function withDocument(fields: Fields): Fields {
  if (!Object.hasOwn(fields, '$')) return fields;
  const { $: text, ...others } = fields;
  let document: unknown;
  try {
    document = jsonValue(text);
  } catch {
    // Not JSON, so `$` is an ordinary hash field.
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

/**
 * Converts the flat reply of FT.SUGGET into objects. Each suggestion may be followed by a score, which is recognized by
 * being a number, and by a payload.
 */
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
