/** The cjson settings that scripts can change. */

const MAX_INT = 2 ** 31 - 1;

/** The settings of one cjson instance, initialized to the defaults. */
class SettingValues {
  /** True if an excessively sparse array is written as an object, instead of causing an error. */
  sparseAsObject = false;
  /** An array is excessively sparse if fewer than one in `sparseRatio` elements are present. 0 disables the check. */
  sparseRatio = 2;
  /** Arrays up to this length are never excessively sparse. */
  safeLength = 10;
  encodeDepth = 1000;
  decodeDepth = 1000;
  precision = 14;
  /**
   * Stored only so that scripts can read it back. In the original cjson it controls the reuse of the encoding buffer.
   */
  keepsBuffer = true;
  /** How Infinity and NaN are encoded: false raises an error, true writes them literally, and 'null' writes null. */
  encodeInvalid: false | true | 'null' = false;
  /** True if Infinity, NaN, hexadecimal numbers and leading zeros are accepted. */
  decodeInvalid = true;
  /** True if decoded arrays get a metatable with ARRAY_MARK, so that an empty one is encoded as an array again. */
  marksArrays = false;
}

/** The default settings as text. */
export const DEFAULT_SETTINGS = '{}';

/** Settings that can be loaded from, and saved to, a JSON text with the values that scripts have set. */
export class JsonSettings extends SettingValues {
  /** True if a script has called one of the functions that change the settings since `load`. */
  isChanged = false;
  private text = DEFAULT_SETTINGS;

  load(text: string): void {
    if (text === this.text && !this.isChanged) return;
    Object.assign(this, valuesOf(text), { text, isChanged: false });
  }

  /** Returns `text` with the values that have changed since `load`. Its other values may be those of a later script. */
  addChangesTo(text: string): string {
    if (!this.isChanged) return text;
    const loaded = Object.entries(valuesOf(this.text)) as [keyof SettingValues, unknown][];
    const changes = loaded.filter(([name, value]) => this[name] !== value).map(([name]) => [name, this[name]]);
    return JSON.stringify({ ...JSON.parse(text), ...Object.fromEntries(changes) });
  }
}

function valuesOf(text: string): SettingValues {
  return Object.assign(new SettingValues(), JSON.parse(text));
}

/** A table whose metatable has this field is always encoded as an array. */
export const ARRAY_MARK = '__is_cjson_array';

/** The C stack of Lua has this many slots; each nested table takes one or two. */
export const STACK_SLOTS = 8000;

/** Converts a positive integer to a C int as on x86-64, where an out-of-range value becomes -2^31. */
export function toInt(n: number): number {
  return n > MAX_INT ? -MAX_INT - 1 : n;
}
