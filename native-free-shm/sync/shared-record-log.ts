/**
 * A table that is shared by all threads, implemented as a log of named records in shared memory. Each thread replays
 * the log into its own maps.
 *
 *   words   | lock | generation | end of the log |
 *   log     records:  | kind | bytes of name | bytes of body | name | body | padding to 4 |
 *
 * Invariant 1: bytes before the end offset are immutable within a generation. The end offset is stored after the bytes
 *              are written.
 * Invariant 2: a full log is compacted by rewriting it from the start as the next generation. A thread that sees a new
 *              generation replays the log from the start.
 * Invariant 3: after `change` returns, every thread that calls `sync` sees the change.
 */

import { GrowingMemory } from '../growing-memory.ts';
import { underWordLock } from './word-lock.ts';

/** The number of Int32 words that the log uses. */
export const RECORD_LOG_WORDS = 3;
const LOCK = 0;
const GENERATION = 1;
const END = 2;
const HEAD_BYTES = 12;

/** A record of the log. Its name is latin1, and a null `body` is empty. */
export interface LogRecord {
  readonly kind: number;
  readonly name: string;
  readonly body: Buffer | null;
}

function recordBytes({ name, body }: LogRecord): number {
  return (HEAD_BYTES + name.length + (body?.length ?? 0) + 3) & ~3;
}

function bytesOfAll(records: readonly LogRecord[]): number {
  return records.reduce((sum, one) => sum + recordBytes(one), 0);
}

/** Builds one thread's state from the records of the log. */
export interface RecordReader {
  /**
   * Applies a record. `body` is a view of the log at byte offset `at`, which compaction may overwrite. Copy any bytes
   * that must be kept, or access them only within `whileUnchanged`.
   */
  apply(kind: number, name: string, body: Buffer, at: number): void;
  /** Discards the state built from all records, because a new generation is about to be replayed. */
  clear(): void;
  /**
   * Returns the records that represent the current state, with which a new generation starts. Their bodies must not be
   * views of the log.
   */
  lasting(): Iterable<LogRecord>;
}

/**
 * One thread's access to the log. `change` appends records, and `sync` passes those of other threads to this thread's
 * reader.
 */
export class SharedRecordLog {
  private readonly words: Int32Array;
  /** The bytes of the records, for a reader that has kept offsets. */
  readonly memory: GrowingMemory;
  private readonly reader: RecordReader;
  private generation = 0;
  private at = 0;

  /** `log` comes from createGrowingMemory. */
  constructor(words: Int32Array, log: SharedArrayBuffer, reader: RecordReader) {
    this.words = words;
    this.memory = new GrowingMemory(log);
    this.reader = reader;
  }

  /** The size of the log in bytes, as far as this thread has read it. */
  get bytes(): number {
    return this.at;
  }

  /** Applies the records that were appended since this thread last read the log. */
  sync(): void {
    const { words } = this;
    if (Atomics.load(words, END) === this.at && words[GENERATION] === this.generation) return;
    underWordLock(words, LOCK, () => this.readNewRecords());
  }

  /**
   * Applies new records, then runs `section` under the log's lock. `section` may therefore read record bodies at the
   * offsets that were passed to `apply`.
   */
  whileUnchanged<T>(section: () => T): T {
    return underWordLock(this.words, LOCK, () => {
      this.readNewRecords();
      return section();
    });
  }

  /**
   * Atomically appends the records that `decide` returns, and applies them on this thread. `decide` runs under the
   * lock, after all earlier records have been applied. Returns false, and changes nothing, if the records do not fit
   * even after compaction.
   */
  change(decide: () => readonly LogRecord[]): boolean {
    return underWordLock(this.words, LOCK, () => {
      this.readNewRecords();
      const records = decide();
      const bytes = bytesOfAll(records);
      if (!this.memory.reach(this.at + bytes)) this.startGeneration();
      if (!this.memory.reach(this.at + bytes)) return false;
      for (const record of records) this.write(record);
      this.readNewRecords();
      return true;
    });
  }

  /**
   * Rewrites the log as a new generation with only the reader's `lasting` records, so that the space of obsolete
   * records is reused.
   */
  compact(): void {
    underWordLock(this.words, LOCK, () => {
      this.readNewRecords();
      this.startGeneration();
    });
  }

  private readNewRecords(): void {
    const { words } = this;
    if (words[GENERATION] !== this.generation) {
      this.generation = words[GENERATION];
      this.at = 0;
      this.reader.clear();
    }
    const end = words[END];
    while (this.at < end) this.readRecord();
  }

  private readRecord(): void {
    const { at } = this;
    const log = this.memory.bytes;
    const nameEnd = at + HEAD_BYTES + log.readInt32LE(at + 4);
    const bodyEnd = nameEnd + log.readInt32LE(at + 8);
    this.at = (bodyEnd + 3) & ~3;
    this.reader.apply(
      log.readInt32LE(at),
      log.toString('latin1', at + HEAD_BYTES, nameEnd),
      log.subarray(nameEnd, bodyEnd),
      nameEnd,
    );
  }

  private write(record: LogRecord): void {
    const { words } = this;
    const log = this.memory.bytes;
    const { kind, name, body } = record;
    const at = words[END];
    const length = body === null ? 0 : body.length;
    log.writeInt32LE(kind, at);
    log.writeInt32LE(name.length, at + 4);
    log.writeInt32LE(length, at + 8);
    log.write(name, at + HEAD_BYTES, 'latin1');
    body?.copy(log, at + HEAD_BYTES + name.length);
    Atomics.store(words, END, at + recordBytes(record));
  }

  private startGeneration(): void {
    const { words } = this;
    const lasting = [...this.reader.lasting()];
    if (!this.memory.reach(bytesOfAll(lasting))) return;
    words[GENERATION] = (words[GENERATION] + 1) | 0;
    words[END] = 0;
    for (const record of lasting) this.write(record);
    this.readNewRecords();
  }
}
