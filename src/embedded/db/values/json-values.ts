/** JSON between text and values, in such a way that no integer is rounded and nothing turns into something else. */
import { skeinError } from '../../errors.ts';

/** TypeScript does not know these additions to JSON yet. */
interface JsonWithSource {
  rawJSON(text: string): unknown;
  parse(text: string, revive: (name: string, value: unknown, context: { source?: string }) => unknown): unknown;
}

const json = JSON as unknown as JsonWithSource;
/** Without this a text has no integer that a number would round, and is parsed several times as fast. */
const LONG_INTEGER = /(?<![.\d])\d{16}/;
const PLAIN_TAGS = new Set(['Object', 'Array', 'String', 'Number', 'Boolean'].map((name) => `[object ${name}]`));

/** Returns the value of a JSON text in a string or Buffer, and null for null. Throws SyntaxError. */
export function jsonValue(reply: unknown): unknown {
  const text = String(reply);
  if (!LONG_INTEGER.test(text)) return JSON.parse(text);
  return json.parse(text, (_, value, { source }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source!) ? BigInt(source!) : value,
  );
}

/** Returns a value as JSON. Throws SKEIN_INVALID_ARGUMENT if it has something that JSON cannot express. */
export function jsonText(value: unknown): string {
  return JSON.stringify(value, exactly) ?? refuse(typeof value);
}

function exactly(this: unknown, _: string, value: unknown): unknown {
  if (typeof value === 'bigint') return json.rawJSON(String(value));
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) refuse(String(value));
    // Written with all its digits, it would come back as a BigInt.
    return Math.abs(value) > Number.MAX_SAFE_INTEGER ? json.rawJSON(value.toExponential()) : value;
  }
  // An object is written without such a member, but an array would have null in its place.
  if (Array.isArray(this) && (value === undefined || typeof value === 'function')) refuse(typeof value);
  if (typeof value !== 'object' || value === null) return value;
  const tag = Object.prototype.toString.call(value);
  return PLAIN_TAGS.has(tag) ? value : refuse(tag);
}

function refuse(what: string): never {
  throw skeinError('SKEIN_INVALID_ARGUMENT', `JSON cannot express ${what}`);
}
