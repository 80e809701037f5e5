/** The values in the rows of an aggregation: how they are converted, compared and measured. */
import { generalDigits } from '../../../lua/runtime/number-digits.ts';
import { numberOf } from '../argument-cursor.ts';
import { SearchError } from '../search-error.ts';

/** A string is latin1, one character per byte. Null is the value of a group whose documents lack the property. */
export type Value = number | string | null | readonly Value[];

export interface Row {
  /**
   * The document's key or the group's identity. It breaks ties, so that the sort order does not depend on the sharding.
   */
  readonly id: string;
  readonly values: Map<string, Value>;
  /** True if a SortStage has kept only its sort keys. Such a row must not reach a reply. */
  isStripped?: boolean;
}

const DIGITS = 12;
/** The approximate heap overhead of a value or a Map entry, excluding string contents. */
export const ENTRY_BYTES = 64;

/** Works like `Array.isArray`, which does not narrow readonly arrays. */
export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

/** Formats a number as Redis does: an integer in full, any other number with 12 significant digits. */
export function numberText(n: number): string {
  if (Number.isNaN(n)) return 'nan';
  if (!Number.isFinite(n)) return n > 0 ? 'inf' : '-inf';
  if (Number.isInteger(n) && Math.abs(n) < 2 ** 63) return Number.isSafeInteger(n) ? String(n) : String(BigInt(n));
  return (n < 0 ? '-' : '') + generalDigits(Math.abs(n), DIGITS);
}

/** Returns a number unchanged, or parses a numeric string. Returns null for any other value. */
export function asNumber(value: Value): number | null {
  if (typeof value === 'number') return value;
  const n = typeof value === 'string' ? numberOf(value) : Number.NaN;
  return Number.isNaN(n) ? null : n;
}

/** Converts a value to a string. Throws SearchError for null and lists; `user` is the function name for that error. */
export function asText(value: Value, user: string): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number') return numberText(value);
  throw new SearchError(`Invalid type for ${user}: a string is needed`);
}

/** Returns false for 0, null, the empty text and the empty list. NaN and the text "0" are true. */
export function isTrue(value: Value): boolean {
  return typeof value === 'number' ? value !== 0 : value !== null && value.length > 0;
}

function rank(value: Value): number {
  if (typeof value === 'number') return Number.isNaN(value) ? 1 : 0;
  return typeof value === 'string' ? 2 : value === null ? -1 : 3;
}

/** A total order: null, numbers, NaN, strings by their bytes, lists by their first element. */
export function compareValues(a: Value, b: Value): number {
  const byRank = rank(a) - rank(b);
  if (byRank !== 0 || a === null || b === null) return byRank;
  if (isList(a) || isList(b)) return compareValues((a as Value[])[0] ?? null, (b as Value[])[0] ?? null);
  return a < b ? -1 : a > b ? 1 : 0;
}

/**
 * Encodes a value as a string for use as a map key. The encoding is injective, even when several encodings are
 * concatenated.
 */
export function identityOf(value: Value): string {
  if (typeof value === 'string') return `${value.length}:${value}`;
  if (value === null) return '_';
  return isList(value) ? `[${value.map(identityOf).join('')}]` : `#${value};`;
}

/** Caches the size of each list, because a list may be long and several pipeline stages measure it. */
const listBytes = new WeakMap<readonly Value[], number>();

/** Estimates the heap usage of a value in bytes. The result is also used as the work of reading the value. */
export function valueBytes(value: Value): number {
  if (!isList(value)) return ENTRY_BYTES + (typeof value === 'string' ? value.length : 0);
  let bytes = listBytes.get(value);
  if (bytes === undefined) {
    bytes = value.reduce((sum: number, element) => sum + valueBytes(element), ENTRY_BYTES);
    listBytes.set(value, bytes);
  }
  return bytes;
}

/** Estimates the heap bytes of a row, without the names of its properties. */
export function rowBytes({ id, values }: Row): number {
  let bytes = 4 * ENTRY_BYTES + id.length;
  for (const value of values.values()) bytes += valueBytes(value);
  return bytes;
}
