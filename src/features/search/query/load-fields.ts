/** Resolves and reads the fields that a query returns for each hit. All strings are latin1. */
import type { Path } from '../../json/path/path-syntax.ts';
import { type Field, type IndexDefinition, jsonPathOf } from '../definitions/schema.ts';
import type { KeyReader } from '../index/key-reader.ts';
import type { SearchCall } from '../search-call.ts';

/** The name of the pseudo field that contains a hit's key. */
export const KEY_FIELD = '__key';

export interface LoadedField {
  /** The name under which the hit returns the field. */
  readonly name: string;
  /** The hash field or JSONPath to read, or the name of a vector distance. */
  readonly source: string;
  /** The parsed path. Null in a hash index, and for a name that is neither a JSONPath nor a schema field. */
  readonly jsonPath: Path | null;
  /** The schema field, if the request named one. */
  readonly field?: Field;
}

/**
 * Resolves a field to load. `nameOrPath` is a schema field, any other hash field, or a JSONPath. Throws SearchError if
 * a path is invalid.
 */
export function fieldToLoad({ index, budget }: SearchCall, nameOrPath: string, name = nameOrPath): LoadedField {
  const field = index.field(nameOrPath);
  if (field !== undefined) return { name, source: field.path, jsonPath: field.jsonPath, field };
  const isPath = index.isJson && nameOrPath.startsWith('$');
  return { name, source: nameOrPath, jsonPath: isPath ? jsonPathOf(nameOrPath, budget) : null };
}

/**
 * Returns a field's value formatted for a reply, or null if it is missing. In a JSON index, a field without a path is
 * always missing.
 */
export function loadField(index: IndexDefinition, reader: KeyReader, { source, jsonPath }: LoadedField): string | null {
  return index.isJson && jsonPath === null ? null : reader.text(source, jsonPath);
}

/** Formats a number with `digits` significant digits, as Redis formats distances and sort keys. */
export function numberText(value: number, digits = 12): string {
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf';
  return String(Number(value.toPrecision(digits)));
}
