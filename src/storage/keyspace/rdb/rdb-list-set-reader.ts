/**
 * Reads lists and sets of all RDB types. The readers call `onRootChanged` after each change of the root or encoding, so
 * that the caller can free the value if reading fails.
 */

import { CompactWalk } from '../../types/encodings/compact-walk.ts';
import { isValidIntSet } from '../../types/encodings/int-set.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { ZipWalk } from '../../types/encodings/ziplist.ts';
import { LIST_ENCODING } from '../../types/lists/list-value.ts';
import { MAX_SET_MEMBER_BYTES, SET_ENCODING } from '../../types/sets/set-value.ts';
import type { Keyspace } from '../keyspace.ts';
import { checkedListpack } from './rdb-listpack.ts';
import { RDB_TYPE } from './rdb-types.ts';

const PLAIN_NODE = 1;
const PACKED_NODE = 2;

/** Reserves space in the shard, or throws. */
type Reserve = (bytes: number) => void;

/** Reads the number of elements of a collection. Throws EmptyValueError if it is 0. */
export function countOf(from: RdbReader): number {
  const count = from.length();
  if (count === 0) throw new EmptyValueError();
  return count;
}

/** Reads a list, and leaves its root and encoding in the registers of `lists`. */
export function readRdbList(
  ks: Keyspace,
  rdbType: number,
  from: RdbReader,
  reserve: Reserve,
  onRootChanged: () => void,
): void {
  const { lists } = ks.values;
  reserve(0);
  lists.open(lists.quick.create(), LIST_ENCODING.quick);
  onRootChanged();
  switch (rdbType) {
    case RDB_TYPE.list:
      for (let left = countOf(from); left > 0; left--) pushString(ks, from, reserve);
      break;
    case RDB_TYPE.listZiplist:
      pushZiplist(ks, from, reserve);
      break;
    case RDB_TYPE.listQuicklist:
      for (let left = countOf(from); left > 0; left--) pushZiplist(ks, from, reserve);
      break;
    case RDB_TYPE.listQuicklist2:
      for (let left = countOf(from); left > 0; left--) readNode(ks, from, reserve);
      break;
  }
  if (lists.length() === 0) throw new EmptyValueError();
  lists.settleLoaded();
}

/**
 * Like readRdbList, for RDB_TYPE.listQuicklist2. Yields after each node; other lists may be opened while it is
 * suspended.
 */
export function* readListNodes(
  ks: Keyspace,
  from: RdbReader,
  reserve: Reserve,
  onRootChanged: () => void,
): Generator<void> {
  const { lists } = ks.values;
  reserve(0);
  const root = lists.quick.create();
  lists.open(root, LIST_ENCODING.quick);
  onRootChanged();
  for (let left = countOf(from); left > 0; left--) {
    readNode(ks, from, reserve);
    yield;
    lists.open(root, LIST_ENCODING.quick);
  }
  if (lists.length() === 0) throw new EmptyValueError();
  reserve(0);
  lists.settleLoaded();
  onRootChanged();
}

function pushString(ks: Keyspace, from: RdbReader, reserve: Reserve): void {
  const { lists } = ks.values;
  from.string();
  reserve(from.sEnd - from.sStart);
  lists.push(false, from.sBuf, from.sStart, from.sEnd);
}

function pushZiplist(ks: Keyspace, from: RdbReader, reserve: Reserve): void {
  const { lists } = ks.values;
  from.heldString();
  reserve((from.sEnd - from.sStart) * 4);
  const walk = new ZipWalk(from.sBuf, from.sStart, from.sEnd, false);
  while (walk.next()) lists.push(false, walk.vBuf, walk.vStart, walk.vEnd);
}

function readNode(ks: Keyspace, from: RdbReader, reserve: Reserve): void {
  const { lists } = ks.values;
  const kind = from.length();
  if (kind === PLAIN_NODE) {
    pushString(ks, from, reserve);
    // Plain nodes are used only for long elements, so an empty one is corrupt.
    if (from.sStart === from.sEnd) throw new DamagedRdbError('empty list node');
    return;
  }
  if (kind !== PACKED_NODE) throw new DamagedRdbError(`unknown kind of list node: ${kind}`);
  from.string();
  const { sBuf, sStart, sEnd } = checkedListpack(from);
  reserve(sEnd - sStart);
  // Skip empty nodes, which old servers have written.
  if (!new CompactWalk().readFirst(sBuf, sStart)) return;
  lists.quick.appendNode(lists.root, sBuf, sStart, sEnd);
}

/**
 * Reads a set, and leaves its root and encoding in the registers of `sets`. With `keepsForm`, a set that was
 * serialized as a hash table (RDB_TYPE.set) and has more members than set-max-listpack-entries keeps the table
 * encoding, even if it would fit an intset.
 */
export function readRdbSet(
  ks: Keyspace,
  rdbType: number,
  from: RdbReader,
  keepsForm: boolean,
  reserve: Reserve,
  onRootChanged: () => void,
): void {
  const { sets } = ks.values;
  reserve(0);
  if (rdbType === RDB_TYPE.set) {
    const count = countOf(from);
    for (let i = 0; i < count; i++) {
      from.string();
      const { sBuf, sStart, sEnd } = from;
      reserve((sEnd - sStart) * 2);
      if (i === 0 && keepsForm && count > ks.values.limits.setMaxListpackEntries) sets.createIn(SET_ENCODING.table);
      else if (i === 0) sets.create(sBuf, sStart, sEnd, count);
      if (i === 0) onRootChanged();
      addMember(ks, sBuf, sStart, sEnd, onRootChanged);
    }
    return;
  }
  from.heldString();
  const { sBuf, sStart, sEnd } = from;
  reserve((sEnd - sStart) * 4);
  if (rdbType === RDB_TYPE.setIntset) readIntSet(ks, sBuf, sStart, sEnd, onRootChanged);
  else readListpack(ks, from, onRootChanged);
}

/** Like readRdbSet, for RDB_TYPE.set. Yields after each member; other sets may be used while it is suspended. */
export function* readSetMembers(
  ks: Keyspace,
  from: RdbReader,
  reserve: Reserve,
  onRootChanged: () => void,
): Generator<void> {
  const { sets } = ks.values;
  const count = countOf(from);
  for (let i = 0; i < count; i++) {
    from.string();
    reserve((from.sEnd - from.sStart) * 2);
    if (i === 0) sets.create(from.sBuf, from.sStart, from.sEnd, count);
    onRootChanged();
    addMember(ks, from.sBuf, from.sStart, from.sEnd, onRootChanged);
    const { root, encoding } = sets;
    yield;
    sets.root = root;
    sets.encoding = encoding;
  }
}

function addMember(ks: Keyspace, buf: Buffer, start: number, end: number, onRootChanged: () => void): void {
  const { sets } = ks.values;
  if (end - start > MAX_SET_MEMBER_BYTES) throw new DamagedRdbError('a member is too long');
  const isNew = sets.add(sets.root, sets.encoding, buf, start, end);
  onRootChanged();
  if (!isNew) throw new DamagedRdbError('duplicate member');
}

function readIntSet(ks: Keyspace, buf: Buffer, start: number, end: number, onRootChanged: () => void): void {
  const { sets } = ks.values;
  if (!isValidIntSet(buf, start, end)) throw new DamagedRdbError('damaged intset');
  sets.root = sets.integers.createFrom(buf, start, end);
  sets.encoding = SET_ENCODING.integers;
  onRootChanged();
  sets.expectIntegers();
  onRootChanged();
}

function readListpack(ks: Keyspace, from: RdbReader, onRootChanged: () => void): void {
  const { sets } = ks.values;
  const { sBuf, sStart } = checkedListpack(from);
  const walk = new CompactWalk();
  const count = walk.begin(sBuf, sStart);
  let any = false;
  while (walk.next()) {
    if (!any) {
      sets.create(walk.vBuf, walk.vStart, walk.vEnd, count);
      onRootChanged();
    }
    any = true;
    addMember(ks, walk.vBuf, walk.vStart, walk.vEnd, onRootChanged);
  }
  if (!any) throw new EmptyValueError();
}
