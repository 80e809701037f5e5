/** What other features need to read documents. The shard's latch must be held, and values are valid only until the document changes. */
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { Path } from './path/path-syntax.ts';
import { allMatches } from './path/select-values.ts';
import { documentsOf, TYPE_JSON } from './store/documents.ts';
import { JsonValue, Work } from './store/json-value.ts';

/** Every command may do this much work, and more for each byte of its documents and arguments. */
export const FREE_WORK = 2 ** 25;
const WORK_PER_BYTE = 32;
/** The first bytes allow more, so that a filter with a few conditions can visit a million values of one digit. */
const FIRST_BYTES = 2 ** 21;
const WORK_PER_FIRST_BYTE = 160;

/** Returns the work that a document or an argument of this length allows. */
export function workFor(bytes: number): number {
  return bytes * WORK_PER_BYTE + Math.min(bytes, FIRST_BYTES) * WORK_PER_FIRST_BYTE;
}

export function isDocument(ks: Keyspace, entry: number): boolean {
  return ks.typeOf(entry) === TYPE_JSON;
}

/** Returns the length of the compact text of the document in `entry`. It takes constant time. */
export function documentBytes(ks: Keyspace, entry: number): number {
  return documentsOf(ks).documentBytes(ks.structure(entry));
}

/** Returns the document with this root block, and allows more work for its size. */
export function openRoot(ks: Keyspace, root: number, work: Work): JsonValue {
  const docs = documentsOf(ks);
  work.left += workFor(docs.documentBytes(root));
  return JsonValue.ofDocument(docs, root, work);
}

/**
 * Returns the matches of a path (`parsePath`) in the document of `entry`. A number is the text buf[start, end); other values may lie in several
 * pieces, so they are read with `string`, `each` or `copy`. This function and those methods throw JsonError if the path needs too much work.
 */
export function selectValues(ks: Keyspace, entry: number, { segments }: Path): JsonValue[] {
  return allMatches(openRoot(ks, ks.structure(entry), new Work(FREE_WORK)), segments);
}
