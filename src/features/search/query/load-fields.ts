/** Which fields a hit has, and how they are read. All texts are latin1. */
import type { Path } from '../../json/path/path-syntax.ts';
import { type Field, type IndexDefinition, jsonPathOf } from '../definitions/schema.ts';
import type { KeyReader } from '../index/key-reader.ts';
import type { SearchCall } from '../search-call.ts';

/** This field of a hit is its key. */
export const KEY_FIELD = '__key';

export interface LoadedField {
  /** Its name in the hit. */
  readonly name: string;
  /** The field of a hash, or the name of a distance. */
  readonly source: string;
  /** It is null for a hash, and for a name that stands for nothing in a document. */
  readonly jsonPath: Path | null;
  /** The field of the schema by whose name it was asked for, if any. */
  readonly field?: Field;
}

/**
 * `nameOrPath` is a field of the schema, another field of the hashes, or a JSON path. Throws SearchError if a path is
 * wrong.
 */
export function fieldToLoad({ index, budget }: SearchCall, nameOrPath: string, name = nameOrPath): LoadedField {
  const field = index.field(nameOrPath);
  if (field !== undefined) return { name, source: field.path, jsonPath: field.jsonPath, field };
  const isPath = index.isJson && nameOrPath.startsWith('$');
  return { name, source: nameOrPath, jsonPath: isPath ? jsonPathOf(nameOrPath, budget) : null };
}

/** Returns a field as a reply shows it, or null if it is missing. A JSON document has only fields with a path. */
export function loadField(index: IndexDefinition, reader: KeyReader, { source, jsonPath }: LoadedField): string | null {
  return index.isJson && jsonPath === null ? null : reader.text(source, jsonPath);
}

/** Formats a number with 12 digits, as Redis shows distances and sort keys. */
export function numberText(value: number, digits = 12): string {
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf';
  return String(Number(value.toPrecision(digits)));
}
