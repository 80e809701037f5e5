/**
 * The layout of a partition's state block (index-part.ts). PART lists the indexes of its 32-bit words, and PART_F64
 * those of its doubles.
 */
import type { HandleField } from '../../../../native-free-shm/memory/handle.ts';
import { MAX_RULES } from '../../../storage/keyspace/key-accounts.ts';

export const PART = {
  next: 0 as HandleField,
  /** The hash table from key name to document block. */
  keys: 2 as HandleField,
  /**
   * The document table, with two words per doc id: the document's block or 0, and for a free id the next free id plus
   * 1.
   */
  slots: 3 as HandleField,
  /** The exclusive upper bound of all doc ids. */
  end: 4,
  /** The head of the free list of doc ids: the first free id plus 1, or 0 if there is none. */
  firstFree: 5,
  documents: 6,
  dictionary: 7 as HandleField,
  expiries: 8 as HandleField,
  /** The keyspace scan cursor of the initial build. */
  cursor: 9,
  state: 10,
  /**
   * A counter that is incremented whenever a document changes or terms are freed. Queries use it to invalidate their
   * matchers.
   */
  changes: 11,
  /** The doc id plus 1 of the key that most recently failed to index, or 0. */
  lastFailed: 12,
  fieldCount: 13,
  /** `draft` is the block of the open draft (draft.ts) or 0, and `drafts` counts the drafts opened so far. */
  draft: 22 as HandleField,
  drafts: 23,
  /**
   * The start of two words per field: the root of its numeric tree, and the root of its vector rows. Each is 0 until
   * first needed.
   */
  fields: 26 + 2 * MAX_RULES,
} as const;
/**
 * The indexes of the block's doubles. `serial` is unique among all partitions that the shard has had. `ruleBytes`
 * starts an array with the bytes charged to each memory rule.
 */
export const PART_F64 = { id: 7, totalLength: 8, lastUseMs: 9, postings: 10, serial: 12, ruleBytes: 13 } as const;
export const PART_STATE = { building: 0, ready: 1, incomplete: 2 } as const;
