/** The block with the state of a part (index-part.ts): the indexes of its words, and of its doubles. */
import { MAX_RULES } from '../../../storage/keyspace/key-accounts.ts';

export const PART = {
  next: 0,
  /** A number that no other part of the shard has had. */
  serial: 1,
  /** The hash table of the documents, by key. */
  keys: 2,
  /** Two words for each number: the block of its document or 0, and for an unused number the next one plus 1. */
  slots: 3,
  /** All numbers are below this one. */
  end: 4,
  /** The first unused number plus 1, or 0. */
  firstFree: 5,
  documents: 6,
  dictionary: 7,
  expiries: 8,
  /** The cursor of the scan that builds the part. */
  cursor: 9,
  state: 10,
  /** It changes with each change of a document, and when terms are freed. */
  changes: 11,
  /** The number of the key that was last found unfit, plus 1. */
  lastFailed: 12,
  fieldCount: 13,
  /** The block of its draft (draft.ts) or 0, and the number of drafts so far. */
  draft: 22,
  drafts: 23,
  /**
   * Two words for each field: the root of its tree of numbers, and that of its rows of vectors. Each is 0 until it is
   * needed.
   */
  fields: 24 + 2 * MAX_RULES,
} as const;
/** From `ruleBytes` on it has the bytes that it has charged to each memory rule. */
export const PART_F64 = { id: 7, totalLength: 8, lastUseMs: 9, postings: 10, ruleBytes: 12 } as const;
export const PART_STATE = { building: 0, ready: 1, incomplete: 2 } as const;
