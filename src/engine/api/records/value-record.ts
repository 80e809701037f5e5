/**
 * Records the current value of a key, or that it does not exist. It is used when the command itself cannot be a record,
 * because it reads keys of other shards (rule "closed records") or keys that are not journalled.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { payloadUpTo } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { partsOfKey } from '../../../storage/keyspace/rdb/value-parts.ts';
import type { RdbWriter } from '../../../storage/types/encodings/rdb-writer.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { SEQUENCE, type StartRecord, writeEnd, writePart } from './part-records.ts';
import type { RecordWriter } from './record-writer.ts';

/**
 * Writes `SET` or `RESTORE … REPLACE` for entry `h`. With `allowsParts`, a large structure is written in parts instead
 * (part-records.ts), because no record can be longer than 2 GiB.
 */
export function recordValue(start: StartRecord, ks: Keyspace, h: Handle, allowsParts: boolean): void {
  const expiry = ks.expiryOf(h);
  if (ks.typeOf(h) === TYPE_STRING) {
    const record = start(expiry === NO_EXPIRY ? 3 : 5, ks.valueBytes(h));
    return recordString(withKey(record, 'SET', ks, h), ks, h, expiry);
  }
  const payload = payloadUpTo(allowsParts ? THRESHOLDS.recordPayloadBytes : Number.POSITIVE_INFINITY, ks, h, false);
  if (payload !== null)
    return recordPayload(withKey(start(expiry === NO_EXPIRY ? 5 : 6, payload.pos), 'RESTORE', ks, h), payload, expiry);
  let count = 0;
  for (const part of partsOfKey(ks, h)) writePart(start, SEQUENCE.contiguous, count++, part);
  writeEnd(start, SEQUENCE.contiguous, count, ks, h);
}

/** Writes `DEL` for the key buf[start, end) to a record that was started with two arguments. */
export function recordDeletion(record: RecordWriter, buf: Buffer, start: number, end: number): void {
  record.argText('DEL');
  record.arg(buf, start, end);
}

function withKey(record: RecordWriter, name: string, ks: Keyspace, h: Handle): RecordWriter {
  record.argText(name);
  ks.key(h);
  record.arg(ks.kBuf, ks.kStart, ks.kEnd);
  return record;
}

function recordString(record: RecordWriter, ks: Keyspace, h: Handle, expiry: number): void {
  ks.value(h);
  record.arg(ks.vBuf, ks.vStart, ks.vEnd);
  if (expiry === NO_EXPIRY) return;
  record.argText('PXAT');
  record.argNumber(expiry);
}

function recordPayload(record: RecordWriter, payload: RdbWriter, expiry: number): void {
  record.argNumber(Math.max(expiry, 0));
  record.arg(payload.buf, 0, payload.pos);
  record.argText('REPLACE');
  if (expiry !== NO_EXPIRY) record.argText('ABSTTL');
}
