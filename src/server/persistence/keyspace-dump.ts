/** Writes the keys of a shard as journal records. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { RecordWriter } from '../../engine/api/records/record-writer.ts';
import { recordDeletion, recordValue } from '../../engine/api/records/value-record.ts';
import type { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import type { BaseWriter } from '../../storage/files/journal-file.ts';
import { definitionOf } from '../../storage/keyspace/definitions.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';

/** The destination of the records: a base file, or an open journal. */
export interface RecordSink extends Pick<BaseWriter, 'journal' | 'next'> {
  /** Makes room for a record of about this length. Throws if there is no memory for it. */
  reserve?(bytes: number): void;
}

/**
 * Writes each key as the records that recreate it, except keys whose durability rule is `none`. The
 * caller must hold the shard's latch. Throws on a disk error.
 */
export function dumpKeyspace(ks: Keyspace, writer: RecordSink, rules: DurabilityRules): void {
  for (let db = 0; db < ks.databases; db++)
    ks.forEach(db, (h) => {
      ks.key(h);
      if (!rules.isNone(db, ks.kBuf, ks.kStart, ks.kEnd)) dumpEntry(ks, db, h, writer);
    });
}

/**
 * Writes function libraries and feature definitions (latin1 strings) as records. `writer` must belong to shard 0,
 * because replay reads them only from that shard.
 */
export function dumpLibraries(codes: readonly string[], writer: RecordSink): void {
  for (const code of codes) {
    for (const words of definitionOf(code)?.records ?? [['FUNCTION', 'LOAD', 'REPLACE', code]]) {
      writer.journal.command(0, words.length);
      for (const word of words) writer.journal.argText(word);
      writer.next();
    }
  }
}

/** Writes a DEL for the key of entry `h`. */
export function dumpDeletion(ks: Keyspace, db: number, h: Handle, writer: RecordSink): void {
  writer.journal.command(db, 2);
  ks.key(h);
  recordDeletion(writer.journal, ks.kBuf, ks.kStart, ks.kEnd);
  writer.next();
}

/** Writes the records that recreate entry `h`. Throws if there is no memory for them. */
export function dumpEntry(ks: Keyspace, db: number, h: Handle, writer: RecordSink): void {
  const { journal } = writer;
  let records = 0;
  const start = (argc: number, valueBytes = 0): RecordWriter => {
    // End each part of a large value, so that the journal's memory need not hold the whole value.
    if (records++ > 0) writer.next();
    ks.key(h);
    writer.reserve?.(ks.kEnd - ks.kStart + valueBytes);
    journal.command(db, argc);
    return journal;
  };
  recordValue(start, ks, h, true);
  writer.next();
}
