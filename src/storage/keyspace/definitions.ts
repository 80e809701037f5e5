/**
 * A definition is data of a feature that is no key, such as the schema of a search index: a name, and the records that
 * create it. It belongs to database 0. Snapshots, loads and swaps carry it as one text in the list of the function
 * libraries; an RDB file has it as an aux field.
 */

/** The name of the aux field. Other servers ignore it. */
export const DEFINITION_AUX = 'skein-definition';
/** The code of a library begins with the name of an engine, and no engine has this one. */
const MARK = '#!definition ';

/** All texts are latin1. */
export interface Definition {
  readonly name: string;
  readonly records: readonly (readonly string[])[];
}

/** Returns the text that carries a definition: a mark, and then its name and records as a JSON array. */
export function definitionText({ name, records }: Definition): string {
  return MARK + JSON.stringify([name, ...records]);
}

/** Tells a definition from the code of a library, by the mark alone. */
export function isDefinitionText(text: string): boolean {
  return text.startsWith(MARK);
}

/** Reverses `definitionText`. Returns null if the text is not that of a definition. */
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
