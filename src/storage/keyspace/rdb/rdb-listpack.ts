/** Validates the listpacks in RDB data. */
import { isValidCompactList, withMinimalBackLengths } from '../../types/encodings/compact-element.ts';
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';

/** The bytes sBuf[sStart, sEnd). */
export type RdbString = Pick<RdbReader, 'sBuf' | 'sStart' | 'sEnd'>;

/** Returns the reader's last string as a valid compact list, which may be a copy. Throws DamagedRdbError. */
export function checkedListpack(from: RdbString): RdbString {
  if (isValidCompactList(from.sBuf, from.sStart, from.sEnd)) return from;
  const copy = withMinimalBackLengths(from.sBuf, from.sStart, from.sEnd);
  if (copy === null) throw new DamagedRdbError('damaged listpack');
  return { sBuf: copy, sStart: 0, sEnd: copy.length };
}
