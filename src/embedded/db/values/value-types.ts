/**
 * The argument and result types of the `server.db` methods. `S` is the type of strings in results: string or Buffer.
 */

/**
 * A key, a value or any other command argument. Strings are stored as UTF-8, and numbers in decimal notation. An
 * integer beyond Number.MAX_SAFE_INTEGER must be passed as a BigInt or a string.
 */
export type Value = string | number | bigint | Uint8Array;
/** An integer argument. Use a BigInt beyond Number.MAX_SAFE_INTEGER. */
export type Integer = number | bigint;
/** A floating-point argument. A range bound can also be a string, such as `'(5'` (exclusive) or `'-inf'`. */
export type Double = number | string;
/** A single value, or an iterable of values such as an array or a Set. */
export type List<T> = T | Iterable<T>;
/** An object whose properties are all of type `V`. Unlike a plain Record, it also accepts an interface type `D`. */
export type Named<D, V> =
  Readonly<Record<string, V>> | (D & object & { readonly [Name in keyof D]: V } & { [Symbol.iterator]?: never });

/**
 * A decoded RESP3 reply: maps become objects, and arrays and sets become arrays. An integer is a BigInt only if it is
 * not a safe integer.
 */
export type Reply<S = string> =
  S | string | number | bigint | boolean | null | Reply<S>[] | { [name: string]: Reply<S> };

/** A parsed JSON document or a part of one. An integer is a BigInt only if it is not a safe integer. */
export type JsonValue = string | number | bigint | boolean | null | JsonValue[] | { [name: string]: JsonValue };
/**
 * A value to store as JSON: anything that JSON.stringify accepts, and BigInts. Values that JSON.stringify would turn
 * into null or `{}`, such as NaN or a Map, throw `SKEIN_INVALID_ARGUMENT`.
 */
export type JsonInput = string | number | bigint | boolean | null | object;

/**
 * A JSONPath, such as `'$.items[*].price'`. It can match any number of values, so the result is an array of matches.
 */
export type JsonPath = '$' | `$.${string}` | `$[${string}`;
/** A path in the legacy RedisJSON syntax, such as `'.name'`. The result is the first match. */
export type LegacyJsonPath = `.${string}`;

/** A sorted set member with its score, or a vector set element with its similarity score. */
export interface Scored<S = string> {
  value: S;
  score: number;
}

/** A field of a hash with its value. */
export interface HashEntry<S = string> {
  field: S;
  value: S;
}

/** A geographic position, in degrees. */
export interface Coordinates {
  longitude: number;
  latitude: number;
}

/** A member found by a geo search, with the details requested by the search's options. */
export interface Place<S = string> {
  member: S;
  /** With `withdist`: the distance from the center, in the unit of the search. */
  distance?: number;
  /** With `withhash`: the 52-bit geohash. */
  hash?: number;
  /** With `withcoord`: the member's position. */
  coordinates?: Coordinates;
}

/** A stream entry: its ID and its fields. If a field name occurs more than once, `message` contains the last value. */
export interface StreamEntry<S = string> {
  id: S;
  message: Record<string, S>;
}

/** A stream entry read by a consumer group with `xreadgroup`. */
export interface GroupEntry<S = string> {
  id: S;
  /** The entry's fields, or null if the entry was deleted while it was still pending. */
  message: Record<string, S> | null;
  /** With the `claim` option: the milliseconds since the entry was last delivered. */
  millisElapsedFromDelivery?: number;
  /** With the `claim` option: the entry's delivery count. */
  deliveriesCounter?: number | bigint;
}

/** A stream entry that was delivered to a consumer but not yet acknowledged, as listed by `xpending`. */
export interface PendingEntry<S = string> {
  id: S;
  consumer: S;
  millisecondsSinceLastDelivery: number;
  /**
   * How often the entry was delivered. XNACK FATAL sets it to the maximum 64-bit integer, which is returned as a
   * BigInt.
   */
  deliveriesCounter: number | bigint;
}

/** The summary form of `xpending`: the number of pending entries in a consumer group, and their ID range. */
export interface PendingSummary<S = string> {
  pending: number;
  firstId: S | null;
  lastId: S | null;
  /**
   * The consumers with pending entries, or null if there are none. As in node-redis, `deliveriesCounter` is the
   * consumer's number of pending entries.
   */
  consumers: { name: S; deliveriesCounter: number }[] | null;
}

/**
 * The attributes of a vector field of `ftCreate`. Those from `m` on apply to HNSW.
 *
 * @example
 * db.ftCreate('pages', [['embedding', 'VECTOR', { dim: 384, metric: 'COSINE' }]]);
 */
export interface VectorField {
  /** The number of components. */
  dim: number;
  metric: 'COSINE' | 'IP' | 'L2';
  /** @default 'HNSW' */
  algorithm?: 'FLAT' | 'HNSW';
  /** @default 'FLOAT32' */
  type?: 'FLOAT32' | 'FLOAT64' | 'FLOAT16' | 'BFLOAT16' | 'INT8' | 'UINT8';
  m?: number;
  efConstruction?: number;
  efRuntime?: number;
  epsilon?: number;
}

/**
 * The fields of a search hit: the fields of a hash or the properties of a JSON document, plus any vector distances that
 * the query names.
 */
export type SearchFields<S = string> = Record<string, S | JsonValue>;

/** The result of `ftSearch`. `T` is the type of the documents. */
export interface SearchResult<S = string, T = SearchFields<S>> {
  /** The total number of matches, including those beyond `limit`. */
  total: number;
  /** The returned page of matches. `id` is the document's key. `score` and `sortkey` are present only if requested. */
  documents: { id: S; value: T; score?: number; sortkey?: S | null }[];
}

/** The result of `ftAggregate`, `ftCursorRead` and `ftHybrid`: the total reported by the server, and the rows. */
export interface AggregateResult<S = string> {
  total: number;
  results: Record<string, Reply<S>>[];
}
