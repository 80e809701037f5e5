/** What scripts can set in cjson. */

const MAX_INT = 2 ** 31 - 1;

export class JsonSettings {
  /** A script has called one of the functions that change them. */
  isChanged = false;
  /** Write an excessively sparse array as an object, instead of an error. */
  sparseAsObject = false;
  /** An array is excessively sparse if fewer than one in `sparseRatio` elements are there. 0: none is. */
  sparseRatio = 2;
  /** Arrays up to this length are never excessively sparse. */
  safeLength = 10;
  encodeDepth = 1000;
  decodeDepth = 1000;
  precision = 14;
  /** Without effect here: the original reuses a buffer. */
  keepsBuffer = true;
  /** Infinity and NaN: refuse them, write them as they are, or as null. */
  encodeInvalid: false | true | 'null' = false;
  /** Read Infinity, NaN, hexadecimal numbers and leading zeros. */
  decodeInvalid = true;
}

/** The C stack of Lua has this many slots; each nested table takes one or two. */
export const STACK_SLOTS = 8000;

/** C's conversion of a whole number to int on x86-64. */
export function toInt(n: number): number {
  return n > MAX_INT ? -MAX_INT - 1 : n;
}
