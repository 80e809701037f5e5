/** Reads an RDB file entry by entry and reports its contents, for `skein check`. */

import type { Files } from '../../../env/files.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { NO_EXPIRY } from '../../keyspace/entry.ts';
import type { RdbReader } from '../../types/encodings/rdb-reader.ts';
import { DamagedRdbError } from '../../types/encodings/rdb-reader.ts';
import { RdbFileReader } from './rdb-file-reader.ts';
import { RdbWalk } from './rdb-walk.ts';

export interface RdbSurveyed {
  version: number;
  keys: number;
  expiries: number;
  /** The number of keys that have expired at `nowMs`. */
  expired: number;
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
 * errors. `progress` gets the number of bytes read.
 */
export function* surveyRdb(
  files: Files,
  path: string,
  validator: ValueValidator,
  { nowMs = 0, progress = (_bytes: number): void => {} } = {},
): Generator<void, RdbSurveyed, void> {
  const reader = new RdbFileReader(files, path);
  try {
    const survey = new Survey(reader, validator, nowMs);
    for (let entries = 1; !survey.next(); entries++) {
      if (entries % THRESHOLDS.surveyedEntriesPerStep !== 0) continue;
      progress(reader.offset);
      yield;
    }
    const { keys, expiries, expired, libraries } = survey;
    const { version, offset } = reader;
    const met = survey.databasesSeen;
    const databasesNeeded = Math.max(0, ...met) + 1;
    return { version, keys, expiries, expired, libraries, databases: met.size, databasesNeeded, endOffset: offset };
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
  expired = 0;
  readonly databasesSeen = new Set<number>();
  private readonly validator: ValueValidator;
  private readonly nowMs: number;

  constructor(reader: RdbFileReader, validator: ValueValidator, nowMs: number) {
    super(reader, Number.POSITIVE_INFINITY);
    this.validator = validator;
    this.nowMs = nowMs;
  }

  protected override entry(rdbType: number): void {
    this.validator(rdbType, this.reader);
    this.keys++;
    if (this.expiry !== NO_EXPIRY) this.expiries++;
    if (this.expiry !== NO_EXPIRY && this.expiry <= this.nowMs) this.expired++;
    this.databasesSeen.add(this.db);
  }
}
