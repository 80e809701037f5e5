/** What scripts can set in cjson. */

const MAX_INT = 2 ** 31 - 1;

/** A new object has the defaults. */
export class JsonSettings {
  /** True if a script has called one of the functions that change the settings. */
  isChanged = false;
  /** True if an excessively sparse array is written as an object, instead of causing an error. */
  sparseAsObject = false;
  /** An array is excessively sparse if fewer than one in `sparseRatio` elements are there. With 0, none is. */
  sparseRatio = 2;
  /** Arrays up to this length are never excessively sparse. */
  safeLength = 10;
  encodeDepth = 1000;
  decodeDepth = 1000;
  precision = 14;
  /** This has no effect here. The original cjson reuses a buffer. */
  keepsBuffer = true;
  /** Says whether Infinity and NaN are refused (false), written as they are (true), or written as null. */
  encodeInvalid: false | true | 'null' = false;
  /** True if Infinity, NaN, hexadecimal numbers and leading zeros are accepted. */
  decodeInvalid = true;
  /** True if decoded arrays get a metatable with ARRAY_MARK, so that an empty one is encoded as an array again. */
  marksArrays = false;
}

/** A table whose metatable has this field is always encoded as an array. */
export const ARRAY_MARK = '__is_cjson_array';

/** The C stack of Lua has this many slots; each nested table takes one or two. */
export const STACK_SLOTS = 8000;

/** Converts a whole number to int, as C does on x86-64. */
export function toInt(n: number): number {
  return n > MAX_INT ? -MAX_INT - 1 : n;
}
