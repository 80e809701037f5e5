/**
 * A definition is a feature's data that is not stored under a key, such as the schema of a search index. It consists of
 * a name and the records that create it, and belongs to database 0. Snapshots, loads and swaps carry it as one string
 * in the list of function libraries; an RDB file stores it as an aux field.
 */

/** The name of the aux field. Other servers ignore it. */
export const DEFINITION_AUX = 'skein-definition';
/**
 * The prefix of a serialized definition. The code of a function library begins with `#!` and an engine name, and no
 * engine is called `definition`.
 */
const MARK = '#!definition ';

/** The name and the arguments of the records are latin1 strings. */
export interface Definition {
  readonly name: string;
  readonly records: readonly (readonly string[])[];
}

/** Serializes a definition: the prefix MARK, followed by a JSON array of the name and the records. */
export function definitionText({ name, records }: Definition): string {
  return MARK + JSON.stringify([name, ...records]);
}

/**
 * Returns true if the string is a serialized definition rather than the code of a function library. Checks only the
 * prefix.
 */
export function isDefinitionText(text: string): boolean {
  return text.startsWith(MARK);
}

/** Parses the output of `definitionText`. Returns null if the string is not a valid serialized definition. */
export function definitionOf(text: string): Definition | null {
  if (!isDefinitionText(text)) return null;
  let parts: unknown;
  try {
    parts = JSON.parse(text.slice(MARK.length));
  } catch {
    return null;
  }
  if (!Array.isArray(parts)) return null;
  const [name, ...records] = parts;
  const isRecord = (words: unknown): boolean => Array.isArray(words) && words.every((word) => typeof word === 'string');
  return typeof name === 'string' && records.length > 0 && records.every(isRecord) ? { name, records } : null;
}
