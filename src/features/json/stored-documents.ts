/**
 * The API through which other features read documents. The caller must hold the shard's latch, and the returned values
 * are valid only until the document changes.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../engine/api/budget.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { documentsOf, TYPE_JSON } from './store/documents.ts';
import { JsonValue } from './store/json-value.ts';

/** Returns true if the entry, which must not be 0, holds a JSON document. */
export function isDocument(ks: Keyspace, entry: Handle): boolean {
  return ks.typeOf(entry) === TYPE_JSON;
}

/**
 * Returns the root value of the document with this root block, and raises the budget's work limit in proportion to the
 * document's size. `keyHash` is the hash of the document's key.
 */
export function openRoot(ks: Keyspace, keyHash: number, root: Handle, budget: Budget): JsonValue {
  const docs = documentsOf(ks);
  budget.allowFor(keyHash, docs.documentBytes(root));
  return JsonValue.ofDocument(docs, root, budget);
}

/**
 * Returns the root value of the document in `entry`, for use with `allMatches`. A number can be read directly as
 * buf[start, end). Other values may span several chunks and must be read with `string`, `each` or `copy`, which charge
 * `budget`.
 */
export function openDocument(ks: Keyspace, entry: Handle, budget: Budget): JsonValue {
  return openRoot(ks, ks.hashOf(entry), ks.structure(entry), budget);
}
