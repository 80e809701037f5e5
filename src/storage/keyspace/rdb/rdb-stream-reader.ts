/** Reads streams of all RDB types. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { MAX_GROUP_NAME_BYTES } from '../../types/streams/stream-group.ts';
import { StreamId } from '../../types/streams/stream-id.ts';
import { entriesUpTo } from '../../types/streams/stream-lag.ts';
import { NodeEntries } from '../../types/streams/stream-node-check.ts';
import {
  DUPLICATES_F64,
  IDS_ADDED_F64,
  MAX_IDMP_DURATION_S,
  MAX_IDMP_IDS,
  NO_PRODUCERS,
} from '../../types/streams/stream-producers.ts';
import { STREAM_LAST_ID, STREAM_MAX_DELETED_ID } from '../../types/streams/stream-value.ts';
import type { Keyspace } from '../keyspace.ts';
import { checkedListpack } from './rdb-listpack.ts';
import { RDB_TYPE } from './rdb-types.ts';

const ID_BYTES = 16;

/** Reserves space in the shard, or throws. */
type Reserve = (bytes: number) => void;

/**
 * Reads a stream, and yields after each node and pending entry. Before reading, it calls `onCreated` with the root of
 * the new stream, so that the caller can free the stream if reading fails.
 */
export function* readRdbStream(
  ks: Keyspace,
  rdbType: number,
  from: RdbReader,
  reserve: Reserve,
  onCreated: (root: Handle) => void,
): Generator<void> {
  reserve(0);
  const root = ks.values.streams.create();
  onCreated(root);
  yield* new StreamRead(ks, root, rdbType, from, reserve).run();
}

class StreamRead {
  private readonly ks: Keyspace;
  private readonly root: Handle;
  private readonly rdbType: number;
  private readonly from: RdbReader;
  private readonly reserve: Reserve;
  private readonly id = new StreamId();
  private readonly entries = new NodeEntries();
  private readonly words = new Int32Array(4);
  /** The number of the current group's pending entries that are not yet assigned to a consumer. */
  private unassigned = 0;

  constructor(ks: Keyspace, root: Handle, rdbType: number, from: RdbReader, reserve: Reserve) {
    this.ks = ks;
    this.root = root;
    this.rdbType = rdbType;
    this.from = from;
    this.reserve = reserve;
  }

  *run(): Generator<void> {
    const { streams } = this.ks.values;
    const { from, root } = this;
    for (let left = from.length(); left > 0; left--) yield this.node();
    // The number of entries is ignored, as some servers wrote a wrong one.
    from.length();
    this.idNumbers();
    streams.setId(root, STREAM_LAST_ID, this.id);
    if (this.rdbType === RDB_TYPE.streamListpacks) {
      streams.setEntriesAdded(root, BigInt(streams.length(root)));
    } else {
      // Ignore the stored first id, because it is derived from the entries.
      this.idNumbers();
      this.idNumbers();
      streams.setId(root, STREAM_MAX_DELETED_ID, this.id);
      streams.setEntriesAdded(root, BigInt.asIntN(64, from.bigLength()));
    }
    if (!streams.finishLoad(root)) throw new DamagedRdbError('the ids of a stream are out of order');
    for (let left = from.length(); left > 0; left--) yield* this.group();
    if (this.rdbType >= RDB_TYPE.streamListpacks4) this.producers();
  }

  private node(): void {
    const { from, root } = this;
    from.string();
    if (from.sEnd - from.sStart !== ID_BYTES) throw new DamagedRdbError('invalid id of a stream node');
    this.takeId(from.sBuf, from.sStart);
    from.heldString();
    const { sBuf, sStart, sEnd } = checkedListpack(from);
    if (!this.entries.count(sBuf, sStart)) throw new DamagedRdbError('a stream node is damaged');
    // A trim in Redis can leave a node with only deleted entries, which a stream never has here.
    if (this.entries.live === 0) return;
    this.reserve(sEnd - sStart);
    if (!this.ks.values.streams.addNode(root, this.id, this.entries, sBuf, sStart, sEnd))
      throw new DamagedRdbError('a stream node is out of order');
  }

  private takeId(buf: Buffer, start: number): void {
    for (let i = 0; i < 4; i++) this.words[i] = buf.readInt32BE(start + i * 4);
    this.id.load(this.words, 0);
  }

  /** Reads an id that is written as two numbers. */
  private idNumbers(): void {
    const ms = this.from.bigLength();
    const seq = this.from.bigLength();
    const words = [ms >> 32n, ms & 0xffffffffn, seq >> 32n, seq & 0xffffffffn];
    words.forEach((word, i) => {
      this.words[i] = Number(word);
    });
    this.id.load(this.words, 0);
  }

  /** Reads an id of 16 bytes. */
  private rawId(): void {
    const { from } = this;
    from.need(ID_BYTES);
    this.takeId(from.buf, from.pos);
    from.pos += ID_BYTES;
  }

  /** Reads the name of a group or consumer, and reserves space for it. */
  private name(): Buffer {
    const { from } = this;
    from.string();
    const length = from.sEnd - from.sStart;
    if (length > MAX_GROUP_NAME_BYTES) throw new DamagedRdbError('the name of a group or consumer is too long');
    this.reserve(length);
    return Buffer.from(from.sBuf.subarray(from.sStart, from.sEnd));
  }

  private *group(): Generator<void> {
    const { from, root, ks } = this;
    const { streams } = ks.values;
    const { groups } = streams;
    const name = this.name();
    const table = streams.openGroups(root);
    if (groups.findGroup(table, name, 0, name.length) !== 0) throw new DamagedRdbError('duplicate group');
    this.idNumbers();
    // Redis before 7.0 did not count the entries that a group had read.
    const isOld = this.rdbType === RDB_TYPE.streamListpacks;
    const read = isOld ? entriesUpTo(streams, root, this.id) : BigInt.asIntN(64, from.bigLength());
    const group = groups.createGroup(table, name, 0, name.length, this.id, read);
    const { pending } = groups;
    this.unassigned = from.length();
    for (let left = this.unassigned; left > 0; left--) {
      this.rawId();
      if (pending.find(pending.treeOf(group), this.id) !== 0) throw new DamagedRdbError('duplicate pending entry');
      this.reserve(0);
      // The delivery time and count may exceed the ranges that stream-pending.ts stores; it clamps them.
      pending.addUnassigned(group, this.id, Math.max(from.millis(), 0), Number(from.bigLength()));
      yield;
    }
    for (let left = from.length(); left > 0; left--) yield* this.consumer(group);
    if (this.rdbType >= RDB_TYPE.streamListpacks5) yield* this.nacked(group);
    if (this.unassigned > 0) throw new DamagedRdbError('a pending entry has no consumer');
  }

  /** Reads the ids of pending entries that XNACK has taken from their consumers. */
  private *nacked(group: Handle): Generator<void> {
    const { pending } = this.ks.values.streams.groups;
    const count = this.from.length();
    if (count === 0) return;
    this.reserve(pending.byTimeBytes(group, 0));
    pending.openByTime(group);
    for (let left = count; left > 0; left--) yield pending.assignNacked(group, this.take(group));
  }

  /** Reads an id and returns its pending entry, after reserving space to assign that entry. */
  private take(group: Handle): Handle {
    this.rawId();
    const entry = this.ks.values.streams.groups.pending.findUnassigned(group, this.id);
    if (entry === 0) throw new DamagedRdbError('an entry of a consumer is not pending in its group');
    this.unassigned--;
    this.reserve(0);
    return entry;
  }

  private *consumer(group: Handle): Generator<void> {
    const { from, ks } = this;
    const { groups } = ks.values.streams;
    const name = this.name();
    if (groups.findConsumer(group, name, 0, name.length) !== 0) throw new DamagedRdbError('duplicate consumer');
    const seenMs = from.millis();
    const consumer = groups.createConsumer(group, name, 0, name.length, seenMs);
    // Redis before 7.2 did not write the active time.
    groups.setActiveMs(consumer, this.rdbType >= RDB_TYPE.streamListpacks3 ? from.millis() : seenMs);
    for (let left = from.length(); left > 0; left--)
      yield groups.pending.assign(this.take(group), groups.ownOf(consumer), consumer);
  }

  private producers(): void {
    const { from, root } = this;
    const { streams } = this.ks.values;
    const { producers } = streams;
    const duration = from.length();
    const maxIds = from.length();
    if (duration > MAX_IDMP_DURATION_S || maxIds > MAX_IDMP_IDS)
      throw new DamagedRdbError('invalid settings of producers');
    this.reserve(producers.creationBytes());
    const own = producers.create(duration, maxIds);
    streams.setProducers(root, own);
    const count = from.length();
    for (let left = count; left > 0; left--) this.producer(own);
    const added = from.length();
    const duplicates = from.length();
    producers.addToTotal(own, IDS_ADDED_F64, added);
    producers.addToTotal(own, DUPLICATES_F64, duplicates);
    if ([duration, maxIds, count, added, duplicates].some((number, i) => number !== NO_PRODUCERS[i])) return;
    streams.setProducers(root, 0);
    while (producers.releaseStep(own, 1));
  }

  private producer(own: Handle): void {
    const { from, reserve } = this;
    const { producers } = this.ks.values.streams;
    const name = this.name();
    for (let left = from.length(); left > 0; left--) {
      const id = this.name();
      this.idNumbers();
      reserve(producers.growthBytes(own, name, id));
      producers.add(own, name, id, this.id, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY);
    }
  }
}
