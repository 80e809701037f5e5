/**
 * Spelling dictionaries and synonym groups. Both are stored as the records that create them, with the terms in byte
 * order, so that equal lists have equal records on every node.
 */

/** A command that creates a list or a part of it. The strings are latin1. */
export type TermRecord = readonly string[];

/** A longer list is split into several records, each within the size limits of a search command. */
const MAX_RECORD_BYTES = 2 ** 20;
const STORED_BYTES_PER_TERM = 8;
/** The estimated heap usage of a term besides its text, in a record and in the tables of Synonyms. */
const HEAP_BYTES_PER_TERM = 128;

/** Returns the records for a list: `head` followed by the terms. An empty list has no record. */
export function termRecords(head: readonly string[], terms: Iterable<string>): TermRecord[] {
  const records: string[][] = [];
  let bytes = MAX_RECORD_BYTES;
  for (const term of [...terms].sort()) {
    bytes += STORED_BYTES_PER_TERM + term.length;
    if (bytes > MAX_RECORD_BYTES) {
      records.push([...head]);
      bytes = STORED_BYTES_PER_TERM + term.length;
    }
    records.at(-1)!.push(term);
  }
  return records;
}

/** Returns the size of the words, as the limits of a list count it. */
export function storedBytesOf(words: readonly string[]): number {
  return words.reduce((bytes, word) => bytes + STORED_BYTES_PER_TERM + word.length, 0);
}

/** Estimates the heap usage of the records in one thread, without the bytes of their texts. */
export function heapBytesOf(records: readonly TermRecord[]): number {
  return records.reduce((bytes, record) => bytes + record.length * HEAP_BYTES_PER_TERM, 0);
}

/** Returns the terms of a dictionary, given its FT.DICTADD records. */
export function dictionaryTerms(records: readonly TermRecord[]): string[] {
  return records.flatMap((record) => record.slice(2));
}

/** The synonym groups of an index. A term can belong to several groups. */
export class Synonyms {
  /** The terms of each group, by group ID. */
  readonly groups = new Map<string, Set<string>>();
  /** The IDs of the groups of each term. */
  readonly groupsOfTerm = new Map<string, string[]>();

  /** Each record is `FT.SYNUPDATE index group SKIPINITIALSCAN term…`. */
  constructor(records: readonly TermRecord[] = []) {
    for (const record of records) this.add(record[2], record.slice(4));
  }

  /** Adds lower-case terms to a group. */
  add(id: string, terms: readonly string[]): void {
    for (const term of terms) {
      const group = this.groups.get(id) ?? this.groups.set(id, new Set()).get(id)!;
      if (group.has(term)) continue;
      group.add(term);
      (this.groupsOfTerm.get(term) ?? this.groupsOfTerm.set(term, []).get(term)!).push(id);
    }
  }

  /** Returns the records that create these groups. Their option keeps a first term from being read as one. */
  recordsFor(index: string): TermRecord[] {
    const ids = [...this.groups.keys()].sort();
    return ids.flatMap((id) => termRecords(['FT.SYNUPDATE', index, id, 'SKIPINITIALSCAN'], this.groups.get(id)!));
  }
}
