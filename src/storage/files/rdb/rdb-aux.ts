/** Reads the aux fields at the beginning of an RDB file. */

import type { Files } from '../../../env/files.ts';
import { RDB_OPCODE } from '../../keyspace/rdb/rdb-types.ts';
import { DamagedRdbError } from '../../types/encodings/rdb-reader.ts';
import { RdbFileReader } from './rdb-file-reader.ts';

/** Returns the fields by name. Throws DamageError and system errors. */
export function readAuxFields(files: Files, path: string): Map<string, string> {
  const reader = new RdbFileReader(files, path);
  const fields = new Map<string, string>();
  try {
    while (reader.byte() === RDB_OPCODE.aux) fields.set(reader.stringText(), reader.stringText());
    return fields;
  } catch (error) {
    throw error instanceof DamagedRdbError ? reader.located(error) : error;
  } finally {
    reader.close();
  }
}
