/**
 * Reads values of all RDB types: those of Redis 2.6 to 7.2, hashes with field deadlines of Redis 7.4 and Valkey 9, and streams of Redis 8. The
 * result is a structure of the shard that has no key yet; after an error everything is freed.
 */

import { parseFloatStrict } from '../../resp/numbers.ts';
import { isSoundCompactList } from '../types/compact-element.ts';
import { DamagedRdbError, EmptyValueError, type RdbReader } from '../types/rdb-reader.ts';
import { MAX_MEMBER_BYTES } from '../types/sorted-set-index.ts';
import { ADD_FLAG, ADD_RESULT } from '../types/sorted-set-value.ts';
import { ZipWalk } from '../types/ziplist.ts';
import { TYPE_HASH, TYPE_LIST, TYPE_SET, TYPE_SORTED_SET, TYPE_STREAM, TYPE_STRING } from './entry.ts';
import type { Keyspace } from './keyspace.ts';
import { readHashFields, readRdbHash } from './rdb-hash-reader.ts';
import { countOf, readListNodes, readRdbList, readRdbSet, readSetMembers } from './rdb-list-set-reader.ts';
import { readRdbStream } from './rdb-stream-reader.ts';
import { RDB_TYPE } from './rdb-types.ts';
import { refuseRdbType } from './rdb-unknown.ts';

/** Room that an element may need besides its bytes: headers, index, growth of tables. */
const ELEMENT_SLACK_BYTES = 512 * 1024;

/** Outcomes of `read`. */
export const READ = { ok: 0, damaged: 1, noRoom: 2, empty: 3 } as const;

class NoRoomError extends Error {}

export class RdbValueReader {
  /** Registers of `read`: the type; root and encoding of a structure. A string is sBuf[sStart, sEnd) of the RdbReader. */
  type = TYPE_STRING;
  root = 0;
  encoding = 0;
  /** Register of `readInSteps`: the private block that has a long string (Arena.allocatePrivate), or 0. */
  block = 0;
  /** Why the value could not be read. */
  damage: DamagedRdbError | null = null;
  /** Keep large encodings even if the value is small: for exact copies of Skein's own values. */
  keepsForm = false;
  private readonly ks: Keyspace;

  constructor(ks: Keyspace) {
    this.ks = ks;
  }

  /** Reads a value; returns one of READ. The caller owns the structure. */
  read(rdbType: number, from: RdbReader): number {
    this.root = 0;
    try {
      this.readValue(rdbType, from);
      return READ.ok;
    } catch (error) {
      return this.failure(error);
    }
  }

  /** As `read`, but yields after about `stepBytes` bytes. Other commands may run then, and the caller may drop what the registers name. */
  *readInSteps(rdbType: number, from: RdbReader, stepBytes: number): Generator<void, number> {
    this.root = 0;
    try {
      let stepStart = from.pos;
      for (const _ of this.readParts(rdbType, from)) {
        if (from.pos - stepStart < stepBytes) continue;
        stepStart = from.pos;
        yield;
      }
      return READ.ok;
    } catch (error) {
      return this.failure(error);
    }
  }

  /** Yields between the parts of the types that large values have. `read` does without generators: they would slow down loading. */
  private readParts(rdbType: number, from: RdbReader): Iterable<void> {
    switch (rdbType) {
      case RDB_TYPE.string:
        this.type = TYPE_STRING;
        return from.stringInParts((bytes) => this.openBlock(bytes));
      case RDB_TYPE.listQuicklist2:
        this.type = TYPE_LIST;
        return readListNodes(this.ks, from, this.roomFor, this.tookList);
      case RDB_TYPE.set:
        this.type = TYPE_SET;
        return readSetMembers(this.ks, from, this.roomFor, this.tookSet);
      case RDB_TYPE.sortedSet2:
        return this.scoredMembers(from);
      case RDB_TYPE.hash:
      case RDB_TYPE.hashWithDeadlines:
      case RDB_TYPE.hashOfValkey:
        this.type = TYPE_HASH;
        return readHashFields(this.ks, rdbType, from, this.roomFor, this.tookHash);
      case RDB_TYPE.streamListpacks:
      case RDB_TYPE.streamListpacks2:
      case RDB_TYPE.streamListpacks3:
      case RDB_TYPE.streamListpacks4:
      case RDB_TYPE.streamListpacks5:
        this.type = TYPE_STREAM;
        this.encoding = 0;
        return readRdbStream(this.ks, rdbType, from, this.roomFor, this.tookStream);
    }
    this.readValue(rdbType, from);
    return [];
  }

  private openBlock(bytes: number): Buffer {
    const { arena } = this.ks;
    this.block = arena.allocatePrivate(bytes);
    if (this.block === 0) throw new NoRoomError();
    return arena.bytesOf(this.block, bytes);
  }

  /** Frees the value that was read. */
  drop(): void {
    if (this.root !== 0) this.ks.values.drop(this.type, this.root, this.encoding);
    if (this.block !== 0) this.ks.arena.unpin(this.block);
    this.root = this.block = 0;
  }

  private failure(error: unknown): number {
    this.drop();
    if (error instanceof NoRoomError) return READ.noRoom;
    if (!(error instanceof DamagedRdbError)) throw error;
    this.damage = error;
    return error instanceof EmptyValueError ? READ.empty : READ.damaged;
  }

  private readValue(rdbType: number, from: RdbReader): void {
    switch (rdbType) {
      case RDB_TYPE.string:
        this.type = TYPE_STRING;
        from.string();
        return this.room(from.sEnd - from.sStart);
      case RDB_TYPE.sortedSet:
      case RDB_TYPE.sortedSet2:
        return this.sortedSet(from, rdbType === RDB_TYPE.sortedSet2);
      case RDB_TYPE.sortedSetListpack:
        return this.sortedSetListpack(from);
      case RDB_TYPE.sortedSetZiplist:
        return this.sortedSetZiplist(from);
      case RDB_TYPE.list:
      case RDB_TYPE.listZiplist:
      case RDB_TYPE.listQuicklist:
      case RDB_TYPE.listQuicklist2:
        this.type = TYPE_LIST;
        readRdbList(this.ks, rdbType, from, this.roomFor, this.tookList);
        return this.tookList();
      case RDB_TYPE.streamListpacks:
      case RDB_TYPE.streamListpacks2:
      case RDB_TYPE.streamListpacks3:
      case RDB_TYPE.streamListpacks4:
      case RDB_TYPE.streamListpacks5:
        for (const _ of this.readParts(rdbType, from));
        return;
      case RDB_TYPE.set:
      case RDB_TYPE.setIntset:
      case RDB_TYPE.setListpack:
        this.type = TYPE_SET;
        return readRdbSet(this.ks, rdbType, from, this.keepsForm, this.roomFor, this.tookSet);
      case RDB_TYPE.hash:
      case RDB_TYPE.hashZipmap:
      case RDB_TYPE.hashZiplist:
      case RDB_TYPE.hashListpack:
      case RDB_TYPE.hashWithDeadlines:
      case RDB_TYPE.hashListpackWithDeadlines:
      case RDB_TYPE.hashWithPlainDeadlines:
      case RDB_TYPE.hashListpackWithPlainDeadlines:
      case RDB_TYPE.hashOfValkey:
        return this.hash(rdbType, from);
    }
    refuseRdbType(rdbType, from);
  }

  private room(bytes: number): void {
    if (!this.ks.reserve(bytes + ELEMENT_SLACK_BYTES)) throw new NoRoomError();
  }

  private readonly roomFor = (bytes: number): void => this.room(bytes);

  private readonly tookList = (): void => {
    this.root = this.ks.values.lists.root;
    this.encoding = this.ks.values.lists.encoding;
  };

  private readonly tookStream = (root: number): void => {
    this.root = root;
  };

  private readonly tookSet = (): void => {
    this.root = this.ks.values.sets.root;
    this.encoding = this.ks.values.sets.encoding;
  };

  private readonly tookHash = (): void => {
    this.root = this.ks.values.hashes.root;
    this.encoding = this.ks.values.hashes.encoding;
  };

  private hash(rdbType: number, from: RdbReader): void {
    this.type = TYPE_HASH;
    readRdbHash(this.ks, rdbType, from, this.keepsForm, this.roomFor);
    this.tookHash();
  }

  // ---- sorted sets

  private sortedSet(from: RdbReader, isBinary: boolean): void {
    const count = countOf(from);
    this.openSortedSet(this.keepsForm ? Number.POSITIVE_INFINITY : count);
    for (let i = 0; i < count; i++) {
      from.heldString();
      const { sBuf, sStart, sEnd } = from;
      this.addScored(sBuf, sStart, sEnd, isBinary ? from.double() : from.doubleText());
    }
  }

  private *scoredMembers(from: RdbReader): Generator<void> {
    const count = countOf(from);
    this.openSortedSet(count);
    for (let i = 0; i < count; i++) {
      from.heldString();
      yield this.addScored(from.sBuf, from.sStart, from.sEnd, from.double());
    }
  }

  private openSortedSet(members: number): void {
    const sets = this.ks.values.sortedSets;
    this.room(0);
    this.type = TYPE_SORTED_SET;
    sets.create(members, 0);
    this.root = sets.root;
    this.encoding = sets.encoding;
  }

  private addScored(buf: Buffer, start: number, end: number, score: number): void {
    if (end - start > MAX_MEMBER_BYTES) throw new DamagedRdbError('a member is too long');
    if (Number.isNaN(score)) throw new DamagedRdbError('a score is not a number');
    this.room(end - start);
    const sets = this.ks.values.sortedSets;
    const outcome = sets.add(this.root, this.encoding, buf, start, end, score, ADD_FLAG.onlyNew);
    this.root = sets.root;
    this.encoding = sets.encoding;
    if (outcome !== ADD_RESULT.added) throw new DamagedRdbError('duplicate member');
  }

  /** A member of a listpack or ziplist. */
  private addListed(member: Buffer, score: number): void {
    this.addScored(member, 0, member.length, score);
    if (!Object.is(score, -0)) return;
    const sets = this.ks.values.sortedSets;
    sets.keepMinusZero(member, 0, member.length);
    this.root = sets.root;
  }

  private sortedSetListpack(from: RdbReader): void {
    from.heldString();
    const { sBuf, sStart, sEnd } = from;
    if (!isSoundCompactList(sBuf, sStart, sEnd)) throw new DamagedRdbError('damaged listpack');
    this.room(sEnd - sStart);
    const { list } = this.ks.values.sortedSets.small;
    const source = list.createFrom(sBuf, sStart, sEnd);
    try {
      this.openSortedSet(list.count(source) >> 1);
      let at = list.first(source);
      if (at === 0) throw new EmptyValueError();
      for (; at !== 0; at = list.next(source, at)) {
        const member = at;
        at = list.next(source, at);
        if (at === 0) throw new DamagedRdbError('a member without a score');
        list.read(source, at);
        const score = parseFloatStrict(list.vBuf, list.vStart, list.vEnd);
        list.read(source, member);
        const copy = Buffer.from(list.vBuf.subarray(list.vStart, list.vEnd));
        this.addListed(copy, score);
      }
    } finally {
      this.ks.arena.release(source);
    }
  }

  private sortedSetZiplist(from: RdbReader): void {
    from.heldString();
    const walk = new ZipWalk(from.sBuf, from.sStart, from.sEnd, false);
    this.openSortedSet(1);
    let any = false;
    for (; walk.next(); any = true) {
      const member = Buffer.from(walk.vBuf.subarray(walk.vStart, walk.vEnd));
      if (!walk.next()) throw new DamagedRdbError('a member without a score');
      this.addListed(member, parseFloatStrict(walk.vBuf, walk.vStart, walk.vEnd));
    }
    if (!any) throw new EmptyValueError();
  }
}
