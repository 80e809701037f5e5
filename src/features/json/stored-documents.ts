/**
 * What other features need to read documents. The shard's latch must be held, and values are valid only until the
 * document changes.
 */

import type { Budget } from '../../engine/api/budget.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { documentsOf, TYPE_JSON } from './store/documents.ts';
import { JsonValue } from './store/json-value.ts';

/** Returns true if the entry, which must not be 0, holds a JSON document. */
export function isDocument(ks: Keyspace, entry: number): boolean {
  return ks.typeOf(entry) === TYPE_JSON;
}

/** Returns the document with this root block, and allows more work for its size. `keyHash` is the hash of its key. */
export function openRoot(ks: Keyspace, keyHash: number, root: number, budget: Budget): JsonValue {
  const docs = documentsOf(ks);
  budget.allowFor(keyHash, docs.documentBytes(root));
  return JsonValue.ofDocument(docs, root, budget);
}

/**
 * Returns the document of `entry`, for `allMatches`. A number is the text buf[start, end); other values may lie in
 * several pieces, so they are read with `string`, `each` or `copy`. All of these draw from `budget`.
 */
export function openDocument(ks: Keyspace, entry: number, budget: Budget): JsonValue {
  return openRoot(ks, ks.hashOf(entry), ks.structure(entry), budget);
}
