/**
 * Key histories. The history of a key is a stream in the same slot, with one entry per change. The entry id is the time
 * of the change, and the fields describe the key before the change. The value at a given time is therefore in the first
 * entry after that time, or in the key itself if there is no such entry.
 *
 *   type      as returned by TYPE; `unknown` if the value was too large to keep
 *   value     a string, or the DUMP payload
 *   expires   as returned by PEXPIRETIME
 *
 * The stream is ordinary data: its records are part of the operation that changes the key.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { typeName } from '../../../storage/keyspace/data-type-table.ts';
import { MAX_KEY_BYTES, NO_EXPIRY, TYPE_STREAM, TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import { STREAM_EVENT } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { historyKey } from '../../../storage/keyspace/own-keys.ts';
import { EXACT_DIALECT } from '../../../storage/keyspace/rdb/dialects.ts';
import { RDB_VERSION } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { RdbValueWriter } from '../../../storage/keyspace/rdb/rdb-value-writer.ts';
import { SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import { RdbWriter } from '../../../storage/types/encodings/rdb-writer.ts';
import { StreamId } from '../../../storage/types/streams/stream-id.ts';
import { STREAM_LAST_ID, STREAM_MAX_DELETED_ID, TRIM } from '../../../storage/types/streams/stream-value.ts';
import type { Operation } from './operation.ts';
import type { RecordingOperation } from './records.ts';
import { recordDeletion } from './value-record.ts';

/** Size limits for values stored in a history, because each change copies the whole value under the latch. */
const MAX_BYTES = 1 << 20;
const MAX_ELEMENTS = 10_000;
const ELEMENTS_PER_STEP = 16;
const SLACK_BYTES = 512 * 1024;
const FIELDS = 3;
/**
 * Histories are restarted if the clock is set back by more than this. A smaller step only makes their timestamps
 * imprecise, as does a failover between servers with different clocks.
 */
export const MAX_HISTORY_BLUR_MS = 5000;

/** The state of a key before a change. `value` is a byte string (latin1). */
export interface OldValue {
  readonly type: string;
  readonly value: string;
  readonly expires: number;
}
export const NO_KEY: OldValue = { type: 'none', value: '', expires: -2 };
const NOT_KEPT: OldValue = { type: 'unknown', value: '', expires: NO_EXPIRY };

export interface HistoryEntry {
  readonly ks: Keyspace;
  readonly db: number;
  /** The key of the stream. */
  readonly name: Buffer;
  readonly keepMs: number;
  readonly old: OldValue;
}

/** The number of entries of a history, and the time of the last one that was added. */
export interface HistoryExtent {
  readonly length: number;
  readonly lastMs: number;
}

const id = new StreamId();
const otherId = new StreamId();
/**
 * Histories use their own RDB writers instead of those in rdb-payload.ts, because a key can expire during a command
 * that is still using a payload.
 */
const writers = new WeakMap<Keyspace, RdbValueWriter>();

/**
 * Captures the value of entry `h`, or returns NO_KEY if `h` is 0. Does not overwrite the keyspace's output fields
 * (`kBuf`, `vBuf` and so on).
 */
export function oldValueOf(ks: Keyspace, h: Handle): OldValue {
  if (h === 0) return NO_KEY;
  if (!writers.has(ks))
    writers.set(ks, new RdbValueWriter(new LiveView(ks.arena), new RdbWriter(), ks.compressor?.decoder));
  const writer = writers.get(ks)!;
  writer.entry(h);
  const bytes = writer.type === TYPE_STRING ? writer.stringBytes(0, MAX_BYTES) : payload(ks, writer);
  if (bytes === null || bytes.length > MAX_BYTES) return NOT_KEPT;
  return { type: typeName(writer.type), value: bytes.toString('latin1'), expires: writer.expiry };
}

function payload(ks: Keyspace, writer: RdbValueWriter): Buffer | null {
  if (ks.values.kind(writer.type).count(writer.word as Handle, writer.encoding) > MAX_ELEMENTS) return null;
  const { out } = writer;
  out.clear();
  out.packs = false;
  writer.dialect = EXACT_DIALECT;
  writer.writeType();
  try {
    writer.begin();
    while (writer.step(ELEMENTS_PER_STEP)) if (out.pos > MAX_BYTES) return null;
    out.sealPayload(0, RDB_VERSION);
  } catch (error) {
    // A step copies whole elements of any length. A buffer is refused only far above MAX_BYTES, where no value is kept.
    if (isAllocationFailure(error)) return null;
    throw error;
  }
  return out.pos <= MAX_BYTES ? out.buf.subarray(0, out.pos) : null;
}

/** Returns the fields of the entry, or null if the shard or the journal has no space for them. */
function fieldsOf(ctx: RecordingOperation, { ks, name }: HistoryEntry, root: Handle, old: OldValue): Args | null {
  const fields = Args.of('type', old.type, 'value', old.value, 'expires', String(old.expires));
  const bytes = ks.values.streams.growthBytes(root, FIELDS, fields.buf.length) + 2 * name.length + SLACK_BYTES;
  return ks.reserve(bytes) && ctx.records.hasCapacity(ks.shard, bytes, true) ? fields : null;
}

/**
 * Appends an entry to a key's history and trims entries older than the retention time. The stream is set to expire
 * together with its last entry. Returns false if the entry cannot be stored.
 */
export function addToHistory(ctx: RecordingOperation, entry: HistoryEntry): boolean {
  const { ks, db, name, keepMs } = entry;
  const { streams } = ks.values;
  const hash = ks.hasher.hash(name, 0, name.length);
  let h = ks.find(db, hash, name, 0, name.length);
  // `valueInHistory` never trusts such a history.
  if (name.length > MAX_KEY_BYTES || (h !== 0 && ks.typeOf(h) !== TYPE_STREAM)) return true;
  if (h !== 0 && isOutdated(ctx, ks, h)) {
    removeHistory(ctx, entry, h);
    h = 0;
  }
  let root = h === 0 ? 0 : ks.structure(h);
  const fields = fieldsOf(ctx, entry, root, entry.old) ?? fieldsOf(ctx, entry, root, NOT_KEPT);
  if (fields === null || !chooseId(ks, root, ctx.nowMs)) return false;
  ks.accounts.charge(db, name, 0, name.length);
  root ||= streams.create();
  streams.add(root, id, fields, 0, FIELDS, fields.buf.length);
  otherId.setMs(Math.max(ctx.nowMs - keepMs, 0));
  streams.trim(root, TRIM.minId, 0, otherId, false, 0);
  const expiry = ctx.nowMs + keepMs;
  if (h === 0) h = ks.createStructure(db, hash, name, 0, name.length, TYPE_STREAM, root, 0, expiry, 0);
  else h = ks.setExpiry(db, h, expiry);
  record(ctx, entry, h, fields);
  ctx.signalKeyEvent(ks, db, name, 0, name.length, STREAM_EVENT.xadd);
  return true;
}

/**
 * Returns true if the history in entry `h` is from before the shard's clock was set back, and its last timestamp is
 * still in the future.
 */
function isOutdated(ctx: Operation, ks: Keyspace, h: Handle): boolean {
  const f64 = ctx.headerTimes[ks.shard];
  if (f64[SHARD_F64.setBackToMs] === 0) return false;
  ks.values.streams.loadId(ks.structure(h), STREAM_LAST_ID, otherId);
  id.setMs(f64[SHARD_F64.newestMs] + MAX_HISTORY_BLUR_MS);
  return otherId.compare(id) > 0;
}

function removeHistory(ctx: RecordingOperation, { ks, db, name }: HistoryEntry, h: Handle): void {
  recordDeletion(ctx.recordOnEntry(ks, db, h, 2), name, 0, name.length);
  ks.remove(db, h);
}

/**
 * Sets the module variable `id` to the id of the next entry. Returns false if no greater id exists, because a client
 * has added the maximum id.
 */
function chooseId(ks: Keyspace, root: Handle, nowMs: number): boolean {
  id.setMs(nowMs);
  if (root === 0) return true;
  ks.values.streams.loadId(root, STREAM_LAST_ID, otherId);
  if (id.compare(otherId) > 0) return true;
  id.copy(otherId);
  return id.increment();
}

function record(ctx: RecordingOperation, { ks, db, name }: HistoryEntry, h: Handle, fields: Args): void {
  const add = ctx.recordOnEntry(ks, db, h, 5 + fields.count);
  add.argText('XADD');
  add.arg(name, 0, name.length);
  for (const word of ['MINID', otherId.toString(), id.toString()]) add.argText(word);
  for (let i = 0; i < fields.count; i++) add.arg(fields.buf, fields.starts[i], fields.ends[i]);
  const expire = ctx.recordOnEntry(ks, db, h, 3);
  expire.argText('PEXPIREAT');
  expire.arg(name, 0, name.length);
  expire.argNumber(ks.expiryOf(h));
}

/** Returns the extent of the history in entry `h`, which may be 0 or have another type. */
export function extentOf(ks: Keyspace, h: Handle): HistoryExtent {
  if (h === 0 || ks.typeOf(h) !== TYPE_STREAM) return { length: 0, lastMs: 0 };
  const { streams } = ks.values;
  streams.loadId(ks.structure(h), STREAM_LAST_ID, id);
  return { length: streams.length(ks.structure(h)), lastMs: id.msHigh * 2 ** 32 + id.msLow };
}

/** Returns true if the history with this name and hash has an entry from `atMs` or earlier. */
export function hasEntryBy(ks: Keyspace, db: number, hash: number, name: Buffer, atMs: number): boolean {
  const h = name.length > MAX_KEY_BYTES ? 0 : ks.find(db, hash, name, 0, name.length);
  if (h === 0 || ks.typeOf(h) !== TYPE_STREAM) return false;
  const { streams } = ks.values;
  id.setMs(0);
  otherId.setMax();
  streams.cursor.begin(streams.nodesOf(ks.structure(h)), id, otherId, false);
  if (!streams.cursor.next()) return false;
  id.setMs(atMs + 1);
  return streams.cursor.id.compare(id) < 0;
}

/** Returns the state of a key at the end of millisecond `atMs`, or null if the key has not changed since then. */
export function valueInHistory(ctx: Operation, ks: Keyspace, db: number, key: Buffer, atMs: number): OldValue | null {
  const name = historyKey(key, 0, key.length);
  if (name.length > MAX_KEY_BYTES) return NOT_KEPT;
  const h = ks.find(db, ks.hasher.hash(name, 0, name.length), name, 0, name.length);
  if (h === 0) return null;
  if (ks.typeOf(h) !== TYPE_STREAM) return NOT_KEPT;
  if (isOutdated(ctx, ks, h)) return null;
  const { streams } = ks.values;
  const { cursor } = streams;
  id.setMs(atMs + 1);
  // XDEL may have removed the first entry after `atMs`.
  streams.loadId(ks.structure(h), STREAM_MAX_DELETED_ID, otherId);
  if (otherId.compare(id) >= 0) return NOT_KEPT;
  otherId.setMax();
  cursor.begin(streams.nodesOf(ks.structure(h)), id, otherId, false);
  if (!cursor.next()) return null;
  if (cursor.fields !== FIELDS) return NOT_KEPT;
  const [type, value, expires] = Array.from({ length: FIELDS }, () => {
    cursor.readName();
    const element = cursor.readValue();
    return element.isInteger ? element.integerText() : element.buf.toString('latin1', element.vStart, element.vEnd);
  });
  return /^(-[12]|\d{1,19})$/.test(expires) ? { type, value, expires: Number(expires) } : NOT_KEPT;
}
