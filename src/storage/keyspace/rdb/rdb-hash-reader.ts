/**
 * Reads hashes of all RDB types into a shard: field by field, zipmap, ziplist, listpack, and those whose fields have
 * expiry times (unix ms):
 *
 *   Redis 7.4                 earliest (8 bytes) | count | per field: 0 or expiry time - earliest + 1 | field | value
 *     in a listpack           earliest | listpack of field, value, expiry time (0 = none)
 *   release candidates of it  count | per field: 0 or expiry time | field | value
 *     in a listpack           listpack of field, value, expiry time (0 = none)
 *   Valkey 9                  count | per field: field | value | expiry time (8 bytes, -1 = none)
 */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CompactList } from '../../types/encodings/compact-list.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { ZipWalk } from '../../types/encodings/ziplist.ts';
import { MAX_FIELD_BYTES } from '../../types/hashes/hash-fields.ts';
import type { Keyspace } from '../keyspace.ts';
import { readTemplateHash, TEMPLATE_FORMS } from './rdb-hash-templates.ts';
import { checkedListpack } from './rdb-listpack.ts';
import { NO_VALKEY_EXPIRY, RDB_TYPE } from './rdb-types.ts';

const NO_EXPIRY = 0;
/** Types that are written field by field, not as one string. */
const TABLES: ReadonlySet<number> = new Set([
  RDB_TYPE.hash,
  RDB_TYPE.hashWithExpiries,
  RDB_TYPE.hashWithPlainExpiries,
  RDB_TYPE.hashOfValkey,
]);

/**
 * Reads a hash into `ks.values.hashes`, where it becomes the open hash. With `keepsForm`, a hash that was serialized as
 * a table keeps the table encoding, however small it is. `reserve` reserves memory in the shard, or throws.
 */
export function readRdbHash(
  ks: Keyspace,
  rdbType: number,
  from: RdbReader,
  keepsForm: boolean,
  reserve: (bytes: number) => void,
): void {
  const { hashes } = ks.values;
  reserve(0);
  if (TABLES.has(rdbType)) {
    const earliest = rdbType === RDB_TYPE.hashWithExpiries ? from.millis() : 1;
    const count = from.length();
    hashes.create(keepsForm ? Number.POSITIVE_INFINITY : count, 0, 0, 0);
    fill(ks, () => readPairs(ks, from, count, rdbType, earliest, reserve));
    return;
  }
  if (TEMPLATE_FORMS.includes(rdbType)) {
    hashes.create(1, 0, 0, 0);
    return fill(ks, () =>
      readTemplateHash(rdbType, from, ({ sBuf, sStart, sEnd }, buf, start, end) =>
        add(ks, from, sBuf, sStart, sEnd, buf, start, end, reserve),
      ),
    );
  }
  if (rdbType === RDB_TYPE.hashListpackWithExpiries) from.millis();
  from.heldString();
  if (rdbType === RDB_TYPE.hashZipmap || rdbType === RDB_TYPE.hashZiplist) {
    const walk = new ZipWalk(from.sBuf, from.sStart, from.sEnd, rdbType === RDB_TYPE.hashZipmap);
    hashes.create(1, 0, 0, 0);
    return fill(ks, () => readZip(ks, from, walk, reserve));
  }
  const { sBuf, sStart, sEnd } = checkedListpack(from);
  reserve((sEnd - sStart) * 2);
  const source = hashes.list.createFrom(sBuf, sStart, sEnd);
  try {
    hashes.create(1, 0, sEnd - sStart, 0);
    fill(ks, () => readList(ks, from, source, rdbType !== RDB_TYPE.hashListpack, reserve));
  } finally {
    ks.arena.release(source);
  }
}

/**
 * Like readRdbHash, for RDB types that are written field by field. Yields after each field; other hashes may be opened
 * while it is suspended. Calls `onRootChanged` whenever the root or encoding may have changed, so that the caller can
 * free the hash if reading fails.
 */
export function* readHashFields(
  ks: Keyspace,
  rdbType: number,
  from: RdbReader,
  keepsForm: boolean,
  reserve: (bytes: number) => void,
  onRootChanged: () => void,
): Generator<void> {
  const { hashes } = ks.values;
  const earliest = rdbType === RDB_TYPE.hashWithExpiries ? from.millis() : 1;
  const count = from.length();
  if (count === 0) throw new EmptyValueError();
  reserve(0);
  hashes.create(keepsForm ? Number.POSITIVE_INFINITY : count, 0, 0, 0);
  for (let left = count; left > 0; left--) {
    try {
      readPairs(ks, from, 1, rdbType, earliest, reserve);
    } finally {
      onRootChanged();
    }
    const { root, encoding } = hashes;
    yield;
    hashes.open(root, encoding, 0);
  }
}

/** Fills the open hash; frees it if that fails. */
function fill(ks: Keyspace, read: () => void): void {
  const { hashes } = ks.values;
  try {
    read();
    if (hashes.allFields() === 0) throw new EmptyValueError();
  } catch (error) {
    while (hashes.releaseStep(hashes.root, hashes.encoding, 1024));
    throw error;
  }
}

/**
 * Reads `count` field-value pairs into the open hash. Expiry times are stored relative to `earliest`: 1 means
 * `earliest`, and 0 means no expiry. Valkey's type stores absolute times instead.
 */
export function readPairs(
  ks: Keyspace,
  from: RdbReader,
  count: number,
  rdbType: number,
  earliest: number,
  reserve: (bytes: number) => void,
): void {
  const isOfValkey = rdbType === RDB_TYPE.hashOfValkey;
  const hasSpans = !isOfValkey && rdbType !== RDB_TYPE.hash;
  for (let i = 0; i < count; i++) {
    const span = hasSpans ? from.length() : 0;
    from.heldString();
    const { sBuf, sStart, sEnd } = from;
    from.string();
    const isNew = add(ks, from, sBuf, sStart, sEnd, from.sBuf, from.sStart, from.sEnd, reserve);
    const expiry = isOfValkey ? Math.min(from.millis(), Number.MAX_SAFE_INTEGER) : earliest + span - 1;
    if (isNew && (isOfValkey ? expiry !== NO_VALKEY_EXPIRY : span > 0)) addExpiry(ks, sBuf, sStart, sEnd, expiry);
  }
}

function readZip(ks: Keyspace, from: RdbReader, walk: ZipWalk, reserve: (bytes: number) => void): void {
  while (walk.next()) {
    const field = copyOf(walk.vBuf, walk.vStart, walk.vEnd);
    if (!walk.next()) throw new DamagedRdbError('a field without a value');
    const value = copyOf(walk.vBuf, walk.vStart, walk.vEnd);
    add(ks, from, field, 0, field.length, value, 0, value.length, reserve);
  }
}

function readList(
  ks: Keyspace,
  from: RdbReader,
  source: Handle,
  isTimed: boolean,
  reserve: (bytes: number) => void,
): void {
  const { list } = ks.values.hashes;
  for (let at = list.first(source); at !== 0; at = list.next(source, at)) {
    const field = elementOf(list, source, at);
    at = list.next(source, at);
    if (at === 0) throw new DamagedRdbError('a field without a value');
    const value = elementOf(list, source, at);
    const isNew = add(ks, from, field, 0, field.length, value, 0, value.length, reserve);
    if (!isTimed) continue;
    at = list.next(source, at);
    if (at === 0) throw new DamagedRdbError('a field without an expiry time');
    list.read(source, at);
    if (!list.isInteger) throw new DamagedRdbError('an expiry time is not an integer');
    if (isNew && list.value !== NO_EXPIRY) addExpiry(ks, field, 0, field.length, list.value);
  }
}

/**
 * Returns a copy of the element, because the buffer with the decimal form of an integer is reused after a few reads.
 */
function elementOf(list: CompactList, source: Handle, at: number): Buffer {
  list.read(source, at);
  return copyOf(list.vBuf, list.vStart, list.vEnd);
}

/** Adds a field to the open hash. Returns false if it has dropped a repeated field. */
function add(
  ks: Keyspace,
  from: RdbReader,
  fBuf: Buffer,
  fStart: number,
  fEnd: number,
  vBuf: Buffer,
  vStart: number,
  vEnd: number,
  reserve: (bytes: number) => void,
): boolean {
  const { hashes } = ks.values;
  const bytes = fEnd - fStart + vEnd - vStart;
  if (fEnd - fStart > MAX_FIELD_BYTES) throw new DamagedRdbError('a field is too long');
  reserve(hashes.growthBytes(1, bytes));
  const isNew = hashes.set(fBuf, fStart, fEnd, vBuf, vStart, vEnd, 0, false, false);
  if (!isNew && !from.allowsRepeatedFields) throw new DamagedRdbError('duplicate field');
  return isNew;
}

function addExpiry(ks: Keyspace, fBuf: Buffer, fStart: number, fEnd: number, expiry: number): void {
  const { hashes } = ks.values;
  if (!(expiry > 0) || !Number.isSafeInteger(expiry)) throw new DamagedRdbError('invalid expiry time');
  hashes.makeTimed();
  hashes.setExpiry(hashes.locate(fBuf, fStart, fEnd), expiry);
}
