/**
 * Records the current value of a key, or that it does not exist. It is used when the command itself cannot be a record,
 * because it reads keys of other shards (rule "closed records") or keys that are not journalled.
 */
import { NO_EXPIRY, TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { payloadOf } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import type { Operation } from './operation.ts';
import type { RecordWriter } from './record-sink.ts';
import { NO_WRITER } from './record-sink.ts';

/** A destination for records: Records, or a journal. */
export interface RecordStart {
  start(ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter;
}

/** Writes `SET`, `RESTORE … REPLACE` or `DEL` for the key buf[start, end), whose hash is `hash`. */
export function recordValue(
  to: RecordStart,
  ctx: Operation,
  ks: Keyspace,
  db: number,
  hash: number,
  buf: Buffer,
  start: number,
  end: number,
): void {
  const h = ks.find(db, hash, buf, start, end);
  if (h === 0) {
    const record = to.start(ctx, ks, db, 2);
    record.argText('DEL');
    record.arg(buf, start, end);
    return;
  }
  const expiry = ks.expiryOf(h);
  const isString = ks.typeOf(h) === TYPE_STRING;
  const record = to.start(ctx, ks, db, isString ? (expiry === NO_EXPIRY ? 3 : 5) : expiry === NO_EXPIRY ? 5 : 6);
  if (record === NO_WRITER) return;
  record.argText(isString ? 'SET' : 'RESTORE');
  record.arg(buf, start, end);
  if (isString) recordString(record, ks, h, expiry);
  else recordStructure(record, ks, h, expiry);
}

function recordString(record: RecordWriter, ks: Keyspace, h: number, expiry: number): void {
  ks.value(h);
  record.arg(ks.vBuf, ks.vStart, ks.vEnd);
  if (expiry === NO_EXPIRY) return;
  record.argText('PXAT');
  record.argNumber(expiry);
}

function recordStructure(record: RecordWriter, ks: Keyspace, h: number, expiry: number): void {
  record.argNumber(Math.max(expiry, 0));
  const payload = payloadOf(ks, h, false);
  record.arg(payload.buf, 0, payload.pos);
  record.argText('REPLACE');
  if (expiry !== NO_EXPIRY) record.argText('ABSTTL');
}
