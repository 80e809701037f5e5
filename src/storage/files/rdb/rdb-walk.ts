/** Reads the structure of an RDB file. Subclasses handle the entries. */

import { isKnownRdbType } from '../../keyspace/data-type-table.ts';
import { DEFINITION_AUX } from '../../keyspace/definitions.ts';
import { MAX_KEY_BYTES, NO_EXPIRY } from '../../keyspace/entry.ts';
import { ACTIVE_TIMES_AUX } from '../../keyspace/rdb/active-times.ts';
import { isForeignRdbType, skipForeignValue, skipModuleParts } from '../../keyspace/rdb/rdb-foreign-values.ts';
import { readHashTemplate } from '../../keyspace/rdb/rdb-hash-templates.ts';
import { readRdbLibrary } from '../../keyspace/rdb/rdb-library.ts';
import { FIRST_OPCODE, RDB_OPCODE, RDB_TYPE, rdbTypeOf } from '../../keyspace/rdb/rdb-types.ts';
import {
  ADVICE_FOR_MODULES,
  moduleName,
  throwUnknownOpcode,
  throwUnknownRdbType,
  UnknownRdbError,
} from '../../keyspace/rdb/rdb-unknown.ts';
import type { RdbInput } from './rdb-input.ts';

const ADVICE_FOR_LONG_KEYS = `Keys have at most ${MAX_KEY_BYTES} bytes. Rename the key on the server that wrote the file.`;
const ADVICE_FOR_MOVES = 'Save again on the server that wrote the file, after the slots have been moved.';

/** A key that was skipped because Skein does not support its type. */
export interface SkippedKey {
  db: number;
  /** The first MAX_SKIPPED_KEY_BYTES bytes of the key, as a latin1 string. */
  key: string;
  type: string;
}

export const MAX_SKIPPED_KEY_BYTES = 1024;

/**
 * Parses the opcodes of an RDB file. Call `next` until it returns true. For each key it calls `entry`, which must
 * consume the value.
 */
export abstract class RdbWalk {
  /**
   * If set, it is called for each key of a type that Skein does not support, and the key is skipped. Otherwise such a
   * key throws.
   */
  skipKey: ((skipped: SkippedKey) => void) | null = null;
  /** The number of function libraries read so far. */
  libraries = 0;
  /** The database selected in the replication stream at the snapshot point (aux field `repl-stream-db`). */
  streamDb = 0;
  /** The modules whose auxiliary data was skipped. */
  readonly modules = new Set<string>();
  protected readonly reader: RdbInput;
  protected db = 0;
  /** The expiry time of the next entry, in unix ms. */
  protected expiry = NO_EXPIRY;
  /** The LRU idle time and the LFU frequency of the next entry, each -1 if the file does not specify it. */
  protected idleSeconds = -1;
  protected frequency = -1;
  private readonly databases: number;

  /** `databases` is the number of databases of this server. */
  constructor(reader: RdbInput, databases: number) {
    this.reader = reader;
    this.databases = databases;
  }

  /** Reads the value of an entry. Its key is the reader's last string. */
  protected abstract entry(rdbType: number): void;

  /** Called when entries of another database follow. */
  protected selected(): void {}

  /** Called with the key count that the file announces for the current database. The count may be wrong. */
  protected expect(_keys: number): void {}

  /** Called with the source of a function library or a feature definition, as a latin1 string. */
  protected library(_code: string): void {}

  /** Called with the active times of the stream in the last entry (active-times.ts). */
  protected activeTimes(_field: Buffer): void {}

  private aux(): void {
    const { reader } = this;
    reader.string();
    const name = reader.sBuf.toString('latin1', reader.sStart, reader.sEnd);
    reader.string();
    if (name === DEFINITION_AUX) this.library(reader.sBuf.toString('latin1', reader.sStart, reader.sEnd));
    if (name === ACTIVE_TIMES_AUX) this.activeTimes(reader.sBuf.subarray(reader.sStart, reader.sEnd));
    if (name === 'repl-stream-db')
      this.streamDb = Math.max(Number(reader.sBuf.toString('latin1', reader.sStart, reader.sEnd)) | 0, 0);
  }

  private moduleAux(): void {
    const { reader } = this;
    const name = moduleName(reader.bigLength());
    // Skips the two fields (`when_opcode` and `when`) that say whether the module wrote this data before or after the
    // keys.
    reader.length();
    reader.length();
    // A module that has nothing to save may still write a count of 0, whereas an index or a dictionary has a name.
    if (skipModuleParts(reader)) this.modules.add(name);
  }

  /** Reads an entry, starting at its key. Throws if its type is not supported or its key is too long. */
  private readEntry(rdbType: number): void {
    const { reader, db } = this;
    // The key must be held, because peeking at the module id may refill the buffer and overwrite it.
    if (rdbType === RDB_TYPE.moduleValue) reader.heldString();
    else reader.string();
    const bytes = reader.sEnd - reader.sStart;
    if (!isKnownRdbType(rdbType, reader)) {
      const key = reader.sBuf.toString('latin1', reader.sStart, reader.sStart + Math.min(bytes, MAX_SKIPPED_KEY_BYTES));
      if (this.skipKey === null || !isForeignRdbType(rdbType, reader)) throwUnknownRdbType(rdbType, reader, key);
      this.skipKey({ db, key, type: skipForeignValue(reader) });
      return;
    }
    if (bytes > MAX_KEY_BYTES) throw new UnknownRdbError(`a key of ${bytes} bytes is too long`, ADVICE_FOR_LONG_KEYS);
    this.entry(rdbType);
  }

  /** Reads an entry or opcode. Returns true at the end. Throws DamagedRdbError and DamageError. */
  next(): boolean {
    const { reader } = this;
    const code = reader.byte();
    switch (code) {
      case RDB_OPCODE.eof:
        reader.checkSum();
        return true;
      case RDB_OPCODE.selectDb:
        this.db = reader.length();
        if (this.db >= this.databases) throw tooFewDatabases(this.db, this.databases);
        this.selected();
        return false;
      case RDB_OPCODE.resizeDb:
        this.expect(reader.length());
        reader.length();
        return false;
      case RDB_OPCODE.aux:
        this.aux();
        return false;
      case RDB_OPCODE.expireTimeMs:
        this.expiry = reader.millis();
        return false;
      case RDB_OPCODE.expireTime:
        this.expiry = reader.seconds() * 1000;
        return false;
      case RDB_OPCODE.freq:
        this.frequency = reader.byte();
        return false;
      case RDB_OPCODE.idle:
        this.idleSeconds = reader.length();
        return false;
      case RDB_OPCODE.function2:
      case RDB_OPCODE.functionPreGa:
        this.library(readRdbLibrary(code, reader)!);
        this.libraries++;
        return false;
      case RDB_OPCODE.slotInfo:
        // Skips the slot number, its key count and its count of keys with an expiry time. Like resizeDb, these are only
        // sizing hints.
        for (let i = 0; i < 3; i++) reader.length();
        return false;
      case RDB_OPCODE.moduleAux:
        this.moduleAux();
        return false;
      case RDB_OPCODE.hashTemplate:
        if (reader.isValkey) throwUnknownOpcode(code);
        readHashTemplate(reader);
        return false;
      case RDB_OPCODE.keyMetaOrSlotImport:
        if (reader.isValkey) throw new UnknownRdbError('slots were being moved to the server', ADVICE_FOR_MOVES);
        throw new UnknownRdbError('a module has attached data to a key', ADVICE_FOR_MODULES);
    }
    // An unknown opcode is not followed by a key, so trying to read one would make an intact file look corrupt.
    if (code >= FIRST_OPCODE && !isKnownRdbType(code, reader)) throwUnknownOpcode(code);
    this.readEntry(rdbTypeOf(code, reader.isValkey));
    this.expiry = NO_EXPIRY;
    this.idleSeconds = this.frequency = -1;
    return false;
  }
}

/** Returns the error for data that uses database `db`, while this server has only `databases`. */
export function tooFewDatabases(db: number, databases: number): UnknownRdbError {
  const advice = `The setting databases must be at least ${db + 1}.`;
  return new UnknownRdbError(`it uses database ${db}, but this server has only ${databases}`, advice);
}
