/** What the methods of `server.db` take and return. `S` is the type of strings in results: string or Buffer. */

/**
 * A key, a value or another word of a command. Strings are stored as UTF-8, and numbers as their decimal text. An
 * integer beyond Number.MAX_SAFE_INTEGER must be a BigInt or a string.
 */
export type Value = string | number | bigint | Uint8Array;
export type Integer = number | bigint;
/** A floating-point number. Bounds of ranges can be texts such as `'(5'`. */
export type Double = number | string;
/** One value, or any number of them. */
export type List<T> = T | Iterable<T>;
/** An object whose properties are all of type `V`. Its type `D` may be an interface, which no Record accepts. */
export type Named<D, V> =
  | Readonly<Record<string, V>>
  | (D & object & { readonly [Name in keyof D]: V } & { [Symbol.iterator]?: never });

/** A reply as the server has sent it. An integer is a BigInt only if a number would be inexact. */
export type Reply<S = string> =
  | S
  | string
  | number
  | bigint
  | boolean
  | null
  | Reply<S>[]
  | { [name: string]: Reply<S> };

/** A document or a part of one. An integer is a BigInt only if a number would be inexact. */
export type JsonValue = string | number | bigint | boolean | null | JsonValue[] | { [name: string]: JsonValue };
/** What JSON.stringify takes, and BigInts. What it would turn into null or `{}`, such as NaN or a Map, is refused. */
export type JsonInput = string | number | bigint | boolean | null | object;

/** A path that selects any number of values. The result is an array of all matches. */
export type JsonPath = '$' | `$.${string}` | `$[${string}`;
/** A path in the legacy syntax. The result is the first match. */
export type LegacyJsonPath = `.${string}`;

/** A member of a sorted set, or an element of a vector set with its similarity. */
export interface Scored<S = string> {
  value: S;
  score: number;
}

export interface HashEntry<S = string> {
  field: S;
  value: S;
}

export interface Coordinates {
  longitude: number;
  latitude: number;
}

/** A member that a search of places has found, with the details that its options ask for. */
export interface Place<S = string> {
  member: S;
  distance?: number;
  hash?: number;
  coordinates?: Coordinates;
}

/** If fields have the same name, `message` has the last. */
export interface StreamEntry<S = string> {
  id: S;
  message: Record<string, S>;
}

/** An entry that a consumer has read. The counts come with the option `claim`. */
export interface GroupEntry<S = string> {
  id: S;
  /** It is null if the entry is still pending, but has been deleted. */
  message: Record<string, S> | null;
  millisElapsedFromDelivery?: number;
  deliveriesCounter?: number | bigint;
}

export interface PendingEntry<S = string> {
  id: S;
  consumer: S;
  millisecondsSinceLastDelivery: number;
  /** XNACK FATAL sets it to the greatest integer of 64 bits. */
  deliveriesCounter: number | bigint;
}

export interface PendingSummary<S = string> {
  pending: number;
  firstId: S | null;
  lastId: S | null;
  consumers: { name: S; deliveriesCounter: number }[] | null;
}

/** The fields of a hash, or the members of a JSON document, with the distances that the query has named. */
export type SearchFields<S = string> = Record<string, S | JsonValue>;

export interface SearchResult<S = string, T = SearchFields<S>> {
  /** The number of all hits, also of those beyond `limit`. */
  total: number;
  documents: { id: S; value: T; score?: number; sortkey?: S | null }[];
}

export interface AggregateResult<S = string> {
  total: number;
  results: Record<string, Reply<S>>[];
}
