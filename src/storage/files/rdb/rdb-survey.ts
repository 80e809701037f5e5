/** Reads an RDB file entry by entry and reports its contents, for `skein check`. */

import type { Files } from '../../../env/files.ts';
import { NO_EXPIRY } from '../../keyspace/entry.ts';
import type { RdbReader } from '../../types/encodings/rdb-reader.ts';
import { DamagedRdbError } from '../../types/encodings/rdb-reader.ts';
import { RdbFileReader } from './rdb-file-reader.ts';
import { RdbWalk } from './rdb-walk.ts';

const ENTRIES_PER_STEP = 64;

export interface RdbSurveyed {
  version: number;
  keys: number;
  expiries: number;
  libraries: number;
  /**
   * The number of databases that contain keys, and the minimum value of the `databases` setting that the file needs.
   */
  databases: number;
  databasesNeeded: number;
  /** The size of the RDB data. Records of an append-only file may follow. */
  endOffset: number;
}

/** Reads a value of this RDB type. Throws DamagedRdbError if it cannot be loaded. */
export type ValueValidator = (rdbType: number, from: RdbReader) => void;

/**
 * Surveys the file in steps. Throws DamageError with the offset of the first entry that cannot be read, and system
 * errors.
 */
export function* surveyRdb(files: Files, path: string, validator: ValueValidator): Generator<void, RdbSurveyed, void> {
  const reader = new RdbFileReader(files, path);
  try {
    const survey = new Survey(reader, validator);
    for (let entries = 1; !survey.next(); entries++) if (entries % ENTRIES_PER_STEP === 0) yield;
    const { keys, expiries, libraries } = survey;
    const { version, offset } = reader;
    const met = survey.databasesSeen;
    const databasesNeeded = Math.max(0, ...met) + 1;
    return { version, keys, expiries, libraries, databases: met.size, databasesNeeded, endOffset: offset };
  } catch (error) {
    if (error instanceof DamagedRdbError) throw reader.located(error);
    throw error;
  } finally {
    reader.close();
  }
}

class Survey extends RdbWalk {
  keys = 0;
  expiries = 0;
  readonly databasesSeen = new Set<number>();
  private readonly validator: ValueValidator;

  constructor(reader: RdbFileReader, validator: ValueValidator) {
    super(reader, Number.POSITIVE_INFINITY);
    this.validator = validator;
  }

  protected override entry(rdbType: number): void {
    this.validator(rdbType, this.reader);
    this.keys++;
    if (this.expiry !== NO_EXPIRY) this.expiries++;
    this.databasesSeen.add(this.db);
  }
}
