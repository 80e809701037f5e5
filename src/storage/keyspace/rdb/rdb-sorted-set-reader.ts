/** Reads sorted sets of all RDB types. */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { parseFloatStrict } from '../../../resp/numbers.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { ZipWalk } from '../../types/encodings/ziplist.ts';
import { MAX_MEMBER_BYTES } from '../../types/sorted-sets/sorted-set-index.ts';
import { ADD_FLAG, ADD_RESULT } from '../../types/sorted-sets/sorted-set-value.ts';
import type { ValueSink } from '../data-type.ts';
import { countOf } from './rdb-list-set-reader.ts';
import { checkedListpack } from './rdb-listpack.ts';

/**
 * Reads a sorted set that is serialized member by member. Scores are binary doubles if `isBinary`, and decimal strings
 * otherwise.
 */
export function readSortedSet(sink: ValueSink, from: RdbReader, isBinary: boolean): void {
  const count = countOf(from);
  openSortedSet(sink, sink.keepsForm ? Number.POSITIVE_INFINITY : count);
  for (let i = 0; i < count; i++) {
    from.heldString();
    const { sBuf, sStart, sEnd } = from;
    addScored(sink, sBuf, sStart, sEnd, isBinary ? from.double() : from.doubleText());
  }
}

/** Reads members with binary scores, and yields after each. */
export function* readScoredMembers(sink: ValueSink, from: RdbReader): Generator<void> {
  const count = countOf(from);
  openSortedSet(sink, count);
  for (let i = 0; i < count; i++) {
    from.heldString();
    yield addScored(sink, from.sBuf, from.sStart, from.sEnd, from.double());
  }
}

function openSortedSet(sink: ValueSink, members: number): void {
  const sets = sink.ks.values.sortedSets;
  sink.reserve(0);
  sets.create(members, 0);
  sink.keep(sets);
}

function addScored(sink: ValueSink, buf: Buffer, start: number, end: number, score: number): void {
  if (end - start > MAX_MEMBER_BYTES) throw new DamagedRdbError('a member is too long');
  if (Number.isNaN(score)) throw new DamagedRdbError('a score is not a number');
  sink.reserve(end - start);
  const sets = sink.ks.values.sortedSets;
  const outcome = sets.add(sink.root, sink.encoding, buf, start, end, score, ADD_FLAG.onlyNew);
  sink.keep(sets);
  if (outcome !== ADD_RESULT.added) throw new DamagedRdbError('duplicate member');
}

/** Adds a member of a listpack or ziplist. */
function addListed(sink: ValueSink, member: Buffer, score: number): void {
  addScored(sink, member, 0, member.length, score);
  if (!Object.is(score, -0)) return;
  const sets = sink.ks.values.sortedSets;
  sets.keepMinusZero(member, 0, member.length);
  sink.keep({ root: sets.root, encoding: sink.encoding });
}

/** Reads a sorted set that is serialized as a listpack, the compact encoding of Redis 7. */
export function readSortedSetListpack(sink: ValueSink, from: RdbReader): void {
  from.heldString();
  const { sBuf, sStart, sEnd } = checkedListpack(from);
  sink.reserve(sEnd - sStart);
  const { list } = sink.ks.values.sortedSets.small;
  const source = list.createFrom(sBuf, sStart, sEnd);
  try {
    openSortedSet(sink, list.count(source) >> 1);
    let at = list.first(source);
    if (at === 0) throw new EmptyValueError();
    for (; at !== 0; at = list.next(source, at)) {
      const member = at;
      at = list.next(source, at);
      if (at === 0) throw new DamagedRdbError('a member without a score');
      list.read(source, at);
      const score = parseFloatStrict(list.vBuf, list.vStart, list.vEnd);
      list.read(source, member);
      const copy = copyOf(list.vBuf, list.vStart, list.vEnd);
      addListed(sink, copy, score);
    }
  } finally {
    sink.ks.arena.release(source);
  }
}

/** Reads a sorted set that is serialized as a ziplist, the compact encoding of Redis 6 and earlier. */
export function readSortedSetZiplist(sink: ValueSink, from: RdbReader): void {
  from.heldString();
  const walk = new ZipWalk(from.sBuf, from.sStart, from.sEnd, false);
  openSortedSet(sink, 1);
  let any = false;
  for (; walk.next(); any = true) {
    const member = copyOf(walk.vBuf, walk.vStart, walk.vEnd);
    if (!walk.next()) throw new DamagedRdbError('a member without a score');
    addListed(sink, member, parseFloatStrict(walk.vBuf, walk.vStart, walk.vEnd));
  }
  if (!any) throw new EmptyValueError();
}
