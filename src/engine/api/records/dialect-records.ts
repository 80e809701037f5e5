/**
 * Converts records to the dialect of the replication stream (src/storage/keyspace/rdb/dialects.ts). A record that the
 * dialect does not support is replaced by records that the dialect's servers understand, plus wrapped records
 * (wrapped-records.ts) for the remainder, which only Skein replicas execute.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { reused } from '../../../env/module-state.ts';
import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { type Dialect, NEWER_RECORDS } from '../../../storage/keyspace/rdb/dialects.ts';
import { isLossyIn, payloadOf, rdbTypeIn } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RDB_TYPE } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { StreamId } from '../../../storage/types/streams/stream-id.ts';
import type { StagedRecords } from './staged-records.ts';
import { WRAP_PREFIX } from './wrapped-records.ts';

/** The state needed to rewrite the last staged record. */
interface Rewrite {
  readonly staged: StagedRecords;
  readonly db: number;
  /** The keyspace that contains the record's key, with the change already applied. */
  readonly ks: Keyspace;
  readonly dialect: Dialect;
}

const NAMES = new Set([...NEWER_RECORDS, 'HSETEX', 'RESTORE']);
const PAYLOAD = 3;
const ENTRY_ID = 4;
const NO_BYTES = Buffer.alloc(0);

const reader = reused(new RequestReader());
reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
const args = reused(new Args());
const entryId = new StreamId();
const inner = reused(new ReplyWriter(1024));

/** Registers a record name that must be wrapped in every dialect that lacks it (CommandSpec.isWrapped). */
export function addWrappedRecord(name: string): void {
  NAMES.add(name.toUpperCase());
}

/** Returns true if a record with this upper-case name may need conversion to the dialect. */
export function mayBeForeign(name: string): boolean {
  return NAMES.has(name);
}

/**
 * Returns true if argument `arg` of a record is a RESTORE payload that Redis 7.0 can read. Such a record needs no
 * conversion in any dialect.
 */
export function isStockPayload(name: string, arg: number, firstByte: number): boolean {
  return name === 'RESTORE' && arg === PAYLOAD && firstByte <= RDB_TYPE.streamListpacks2;
}

/** Returns true for the name of a module's command, such as TS.ADD. A server without the module cannot execute it. */
export function isModuleRecord(name: string): boolean {
  return name.includes('.');
}

/** Returns true if argument `arg` of a record is a RESTORE payload that only a module can read. */
export function isModulePayload(name: string, arg: number, firstByte: number): boolean {
  return arg === PAYLOAD && name === 'RESTORE' && firstByte === RDB_TYPE.moduleValue;
}

/** Converts the last staged record to the dialect. The record's change must already have been applied in `ks`. */
export function convertToDialect(staged: StagedRecords, ks: Keyspace, dialect: Dialect): void {
  const last = staged.count - 1;
  reader.read(staged.out.buf, staged.startOf(last), staged.out.pos, args);
  const name = args.text(0).toUpperCase();
  const db = staged.databaseOf(last);
  if (name === 'HSETEX') splitHsetex({ staged, db, ks, dialect });
  else if (name === 'RESTORE') splitRestore({ staged, db, ks, dialect });
  else if (!dialect.records.includes(name))
    putWrapped(staged, db, staged.pop(), NEWER_RECORDS.includes(name) ? 'newer' : 'own');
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

/** `omits` says what other servers miss: data that a `newer` dialect has, data that only Skein can read, or nothing. */
function putWrapped(staged: StagedRecords, db: number, frame: Buffer, omits: 'newer' | 'own' | null = 'newer'): void {
  const wrapped = Buffer.concat([WRAP_PREFIX, frame]);
  const out = staged.start(db);
  out.array(2);
  out.bulkText('PING');
  out.bulk(wrapped, 0, wrapped.length);
  staged.wrapped++;
  staged.omitsWrites ||= omits !== null;
  staged.omitsNewerData ||= omits === 'newer';
}

/**
 * Marks a replica's stream as its master did for this unwrapped record, because other servers may follow the replica,
 * now or after its promotion. RESTORE is wrapped only for newer data.
 */
export function markRelayedRecord(log: StreamLog, record: Args): void {
  const name = record.text(0);
  log.markWrapped(1, !log.dialect.records.includes(name));
  if (name === 'RESTORE' || NEWER_RECORDS.includes(name)) log.markNewerData();
}

function findKey(ks: Keyspace, db: number): Handle {
  const { buf, starts, ends } = args;
  return ks.find(db, ks.hasher.hash(buf, starts[1], ends[1]), buf, starts[1], ends[1]);
}

/**
 * Splits HSETEX key [PXAT ms | KEEPTTL] FIELDS count field value … into HSET, which removes the expiry times of the
 * fields, and HPEXPIREAT, which sets them again. Redis 7.4 does not support HSETEX, and splitting it unconditionally
 * gives the change feed the same records in every dialect.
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

/**
 * Groups the HSETEX fields that have an expiry time by that time. Returns a map from expiry time to argument indexes.
 */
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

/**
 * Wraps the record XIDMPRECORD key producer id entry-id if the stream entry has been deleted, because Redis rejects the
 * command in that case, even from its master.
 */
function wrapIfEntryIsGone({ staged, db, ks }: Rewrite): void {
  entryId.parse(args.buf, args.starts[ENTRY_ID], args.ends[ENTRY_ID], false);
  if (ks.values.streams.find(ks.structure(findKey(ks, db)), entryId)) return;
  putWrapped(staged, db, staged.pop(), null);
  // Without a preceding XADD, the record comes from a duplicate request. The replica already has that id and loses
  // nothing by ignoring the record, so do not count it as wrapped.
  if (staged.count === staged.first + 1) staged.wrapped--;
}

/**
 * Re-encodes the payload of RESTORE key ms payload REPLACE … in the dialect. If that encoding loses data, the original
 * record is appended in wrapped form (see `replacesPrevious`). If the dialect has no encoding for the type, its servers
 * only delete the key.
 */
function splitRestore({ staged, db, ks, dialect }: Rewrite): void {
  const rdbType = args.buf[args.starts[PAYLOAD]];
  if (isStockPayload('RESTORE', PAYLOAD, rdbType) || writesType(dialect, rdbType)) return;
  const frame = takeOut(staged);
  const h = findKey(ks, db);
  const isLossy = isLossyIn(ks, h, dialect);
  if (isLossy && rdbTypeIn(ks, h, dialect) === rdbType) {
    const out = staged.start(db);
    out.array(2);
    out.bulkText('DEL');
    putArgument(out, 1);
  } else putRestore(staged, db, payloadOf(ks, h, false, dialect));
  if (isLossy) putWrapped(staged, db, frame);
}

/** Stages the RESTORE in `args` with another payload. */
function putRestore(staged: StagedRecords, db: number, payload: { buf: Buffer; pos: number }): void {
  const out = staged.start(db);
  out.array(args.count);
  for (let i = 0; i < args.count; i++) {
    if (i === PAYLOAD) out.bulk(payload.buf, 0, payload.pos);
    else putArgument(out, i);
  }
}

function writesType({ timedHashType, streamType, richStreamType }: Dialect, rdbType: number): boolean {
  return rdbType === timedHashType || rdbType === streamType || rdbType === richStreamType;
}
