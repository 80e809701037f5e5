/**
 * Gives the records of the replication stream the form of its dialect (src/storage/keyspace/rdb/dialects.ts). A record
 * that the dialect lacks is replaced by what its servers understand of it, and by wrapped records with the rest
 * (wrapped-records.ts), which only Skein replicas run.
 */

import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { type Dialect, NEWER_RECORDS } from '../../../storage/keyspace/rdb/dialects.ts';
import { isLossyIn, payloadOf } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RDB_TYPE } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { StreamId } from '../../../storage/types/streams/stream-id.ts';
import type { StagedRecords } from './staged-records.ts';
import { WRAP_PREFIX } from './wrapped-records.ts';

/** The last staged record, and what is needed to replace it. */
interface Rewrite {
  readonly staged: StagedRecords;
  readonly db: number;
  /** It has the record's key, with the change. */
  readonly ks: Keyspace;
  readonly dialect: Dialect;
}

const NAMES = new Set([...NEWER_RECORDS, 'HSETEX', 'RESTORE']);
const PAYLOAD = 3;
const ENTRY_ID = 4;
const NO_BYTES = Buffer.alloc(0);

const reader = new RequestReader();
reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
const args = new Args();
const entryId = new StreamId();
const inner = new ReplyWriter(1024);

/** Has the records with this name wrapped in every dialect (CommandSpec.isWrapped). */
export function addWrappedRecord(name: string): void {
  NAMES.add(name.toUpperCase());
}

/** Returns true if records with this name can need another form. */
export function mayBeForeign(name: string): boolean {
  return NAMES.has(name);
}

/**
 * Returns true if argument `arg` of a record is a payload of RESTORE that Redis 7.0 can read. Such a record keeps its
 * form in every dialect.
 */
export function isStockPayload(name: string, arg: number, firstByte: number): boolean {
  return name === 'RESTORE' && arg === PAYLOAD && firstByte <= RDB_TYPE.streamListpacks2;
}

/** Gives the last staged record the form of the dialect. Its command has made the change in `ks`. */
export function putInDialect(staged: StagedRecords, ks: Keyspace, dialect: Dialect): void {
  const last = staged.count - 1;
  reader.read(staged.out.buf, staged.startOf(last), staged.out.pos, args);
  const name = args.text(0).toUpperCase();
  const db = staged.databaseOf(last);
  if (name === 'HSETEX') splitHsetex({ staged, db, ks, dialect });
  else if (name === 'RESTORE') splitRestore({ staged, db, ks, dialect });
  else if (!dialect.records.includes(name)) putWrapped(staged, db, staged.pop());
  else if (name === 'XIDMPRECORD') wrapIfEntryIsGone({ staged, db, ks, dialect });
  args.buf = NO_BYTES;
  args.shrink(0);
}

/** Removes the last record; `args` then points into the copy that it returns. */
function takeOut(staged: StagedRecords): Buffer {
  const frame = staged.pop();
  reader.read(frame, 0, frame.length, args);
  return frame;
}

function putArgument(out: ReplyWriter, arg: number): void {
  out.bulk(args.buf, args.starts[arg], args.ends[arg]);
}

function putWrapped(staged: StagedRecords, db: number, frame: Buffer): void {
  const wrapped = Buffer.concat([WRAP_PREFIX, frame]);
  const out = staged.start(db);
  out.array(2);
  out.bulkText('PING');
  out.bulk(wrapped, 0, wrapped.length);
  staged.wrapped++;
}

function findKey(ks: Keyspace, db: number): number {
  const { buf, starts, ends } = args;
  return ks.find(db, ks.hasher.hash(buf, starts[1], ends[1]), buf, starts[1], ends[1]);
}

/**
 * Splits HSETEX key [PXAT ms | KEEPTTL] FIELDS count field value … into HSET, which removes the expiry times of the
 * fields, and HPEXPIREAT, which sets them again. Redis 7.4 has no HSETEX, and this way the change feed shows the same
 * records in every dialect.
 */
function splitHsetex({ staged, db, ks, dialect }: Rewrite): void {
  takeOut(staged);
  let first = 2;
  while (!args.equalsIgnoreCase(first, 'fields')) first++;
  first += 2;
  const out = staged.start(db);
  out.array(2 + args.count - first);
  out.bulkText('HSET');
  putArgument(out, 1);
  for (let i = first; i < args.count; i++) putArgument(out, i);
  for (const [expiry, fields] of fieldsByExpiry(ks, db, first)) {
    inner.array(5 + fields.length);
    inner.bulkText('HPEXPIREAT');
    putArgument(inner, 1);
    inner.bulkNumber(expiry);
    inner.bulkText('FIELDS');
    inner.bulkNumber(fields.length);
    for (const field of fields) putArgument(inner, field);
    if (dialect.records.includes('HPEXPIREAT')) staged.start(db).raw(inner.buf, 0, inner.pos);
    else putWrapped(staged, db, inner.buf.subarray(0, inner.pos));
    inner.rewind(0);
  }
}

/** Returns the arguments of HSETEX that name fields with an expiry time, grouped by that time. */
function fieldsByExpiry(ks: Keyspace, db: number, first: number): Map<number, number[]> {
  const h = findKey(ks, db);
  const { hashes } = ks.values;
  hashes.open(ks.structure(h), ks.encodingOf(h), 0);
  const found = new Map<number, number[]>();
  for (let i = first; i < args.count; i += 2) {
    const expiry = hashes.expiryAt(hashes.locate(args.buf, args.starts[i], args.ends[i]));
    if (expiry < 0) continue;
    if (!found.has(expiry)) found.set(expiry, []);
    found.get(expiry)!.push(i);
  }
  return found;
}

/** Redis rejects XIDMPRECORD key producer id entry-id, also from its master, if the entry has been deleted. */
function wrapIfEntryIsGone({ staged, db, ks }: Rewrite): void {
  entryId.parse(args.buf, args.starts[ENTRY_ID], args.ends[ENTRY_ID], false);
  if (ks.values.streams.find(ks.structure(findKey(ks, db)), entryId)) return;
  putWrapped(staged, db, staged.pop());
  // Without an XADD before it, the record stands for a repetition. The replica has that id already, and loses nothing.
  if (staged.count === 1) staged.wrapped = 0;
}

/**
 * Gives RESTORE key ms payload REPLACE … a payload of the dialect. If that lacks data, the record as it was follows,
 * wrapped.
 */
function splitRestore({ staged, db, ks, dialect }: Rewrite): void {
  const rdbType = args.buf[args.starts[PAYLOAD]];
  if (isStockPayload('RESTORE', PAYLOAD, rdbType) || writesType(dialect, rdbType)) return;
  const frame = takeOut(staged);
  const h = findKey(ks, db);
  const payload = payloadOf(ks, h, false, dialect);
  const out = staged.start(db);
  out.array(args.count);
  for (let i = 0; i < args.count; i++) {
    if (i === PAYLOAD) out.bulk(payload.buf, 0, payload.pos);
    else putArgument(out, i);
  }
  if (isLossyIn(ks, h, dialect)) putWrapped(staged, db, frame);
}

function writesType({ timedHashType, streamType, richStreamType }: Dialect, rdbType: number): boolean {
  return rdbType === timedHashType || rdbType === streamType || rdbType === richStreamType;
}
