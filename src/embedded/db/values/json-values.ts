/** Parses and serializes JSON without rounding large integers or silently converting unsupported values. */
import { skeinError } from '../../errors.ts';

/** The JSON source text access API, which TypeScript's library types do not declare yet. */
interface JsonWithSource {
  rawJSON(text: string): unknown;
  parse(text: string, revive: (name: string, value: unknown, context: { source?: string }) => unknown): unknown;
}

const json = JSON as unknown as JsonWithSource;
/**
 * Matches a run of 16 digits. JSON without a match contains no unsafe integer, and can be parsed several times faster
 * without a reviver.
 */
const LONG_INTEGER = /(?<![.\d])\d{16}/;
const PLAIN_TAGS = new Set(['Object', 'Array', 'String', 'Number', 'Boolean'].map((name) => `[object ${name}]`));

/**
 * Parses JSON from a string or Buffer, returning unsafe integers as BigInts. Returns null for a null reply. Throws
 * SyntaxError for invalid JSON.
 */
export function jsonValue(reply: unknown): unknown {
  const text = String(reply);
  if (!LONG_INTEGER.test(text)) return JSON.parse(text);
  return json.parse(text, (_, value, { source }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source!) ? BigInt(source!) : value,
  );
}

/** Serializes a value as JSON. Throws SKEIN_INVALID_ARGUMENT if it contains anything that JSON cannot represent. */
export function jsonText(value: unknown): string {
  return JSON.stringify(value, exactly) ?? refuse(typeof value);
}

function exactly(this: unknown, _: string, value: unknown): unknown {
  if (typeof value === 'bigint') return json.rawJSON(String(value));
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) refuse(String(value));
    // Write a large number in exponential notation. In plain digits it would be read back as a BigInt.
    return Math.abs(value) > Number.MAX_SAFE_INTEGER ? json.rawJSON(value.toExponential()) : value;
  }
  // JSON.stringify omits undefined and functions in objects, but would turn them into null in arrays, so reject them
  // there.
  if (Array.isArray(this) && (value === undefined || typeof value === 'function')) refuse(typeof value);
  if (typeof value !== 'object' || value === null) return value;
  const tag = Object.prototype.toString.call(value);
  return PLAIN_TAGS.has(tag) ? value : refuse(tag);
}

function refuse(what: string): never {
  throw skeinError('SKEIN_INVALID_ARGUMENT', `JSON cannot represent ${what}`);
}
