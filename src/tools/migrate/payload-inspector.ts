/**
 * Decodes DUMP payloads with the server's own RDB reader and writer. Payloads cannot simply be compared byte by byte,
 * because encodings, compression and element order differ between servers.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { FROM_FILE } from '../../engine/api/origin.ts';
import { FIRST_ATTEMPT } from '../../engine/dispatch/acquire/attempt.ts';
import { ANY_SHARD, RecordApplier, takeReplyError } from '../../engine/dispatch/run/record-applier.ts';
import { TYPE_TIME_SERIES } from '../../features/time-series/series-root.ts';
import { Args } from '../../resp/args.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { dataTypeForRdbType, dataTypeOf, isKnownRdbType } from '../../storage/keyspace/data-type-table.ts';
import { NO_EXPIRY, TYPE_HASH, TYPE_STREAM, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { Dialect } from '../../storage/keyspace/rdb/dialects.ts';
import { isForeignRdbType, skipForeignValue } from '../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { isLossyIn, isPayload, PAYLOAD_TAIL_BYTES, payloadOf } from '../../storage/keyspace/rdb/rdb-payload.ts';
import { isValkeyVersion, RDB_TYPE, rdbTypeOf, VALKEY_FORM } from '../../storage/keyspace/rdb/rdb-types.ts';
import { ForeignValueError } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { RdbValueReader, READ } from '../../storage/keyspace/rdb/rdb-value-reader.ts';
import { DIGEST_BYTES, mixInto, xorInto } from '../../storage/keyspace/value-digest.ts';
import { RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import { STREAM_LAST_ID } from '../../storage/types/streams/stream-value.ts';
import { OfflineData } from '../check/offline-data.ts';
import type { Words } from './peer.ts';
import { linksText } from './series-rules.ts';

const KEY = Buffer.from('k');
const BLOCKS_PER_STEP = 4096;
/** The RDB types that can contain data that some dialects cannot represent. */
const RICH_FORMS: readonly number[] = [RDB_TYPE.hashWithExpiries, RDB_TYPE.hashOfValkey, RDB_TYPE.streamListpacks5];
/**
 * The RDB types of sets whose members have expiry times: 34 and 35 in Redis 8.12, and 24 in Valkey's RDB version 82.
 */
const TIMED_SET_FORMS: readonly number[] = [34, 35, VALKEY_FORM + 24];

/** A payload is damaged, has an unknown RDB type or encoding, or is too large for this machine. */
export class PayloadError extends Error {
  /** The name of the data type, if the value may be valid but uses a feature that Skein does not support. */
  foreignType: string | null = null;
}

/** Returns the RDB version of a payload, which is a byte string. */
export function versionOf(payload: string): number {
  const at = payload.length - PAYLOAD_TAIL_BYTES;
  return payload.charCodeAt(at) | (payload.charCodeAt(at + 1) << 8);
}

/** Returns the RDB_TYPE of a payload. */
export function formOf(payload: string): number {
  return rdbTypeOf(payload.charCodeAt(0), isValkeyVersion(versionOf(payload)));
}

/**
 * Returns true if Skein has a reader for the payload's RDB type and module ID. The rest of the payload is not examined.
 */
export function hasKnownForm(payload: string): boolean {
  const form = formOf(payload);
  return form === RDB_TYPE.string || isKnownRdbType(form, headOf(payload));
}

/** Returns true if the payload is of a time series in a format that Skein knows. */
export function isSeries(payload: string): boolean {
  if (formOf(payload) !== RDB_TYPE.moduleValue || !hasKnownForm(payload)) return false;
  return dataTypeForRdbType(RDB_TYPE.moduleValue, headOf(payload)).id === TYPE_TIME_SERIES;
}

/** Returns true if the payload is of a set whose members have expiry times, which Skein lacks. */
export function isTimedSet(payload: string): boolean {
  return TIMED_SET_FORMS.includes(formOf(payload));
}

/** Returns true if two payloads are identical apart from their trailer (RDB version and checksum). */
export function hasSameBytes(one: string, other: string): boolean {
  return formOf(one) === formOf(other) && one.slice(0, -PAYLOAD_TAIL_BYTES) === other.slice(0, -PAYLOAD_TAIL_BYTES);
}

/** Returns the name of the payload's data type if Skein does not support that type, otherwise null. */
export function foreignTypeOf(payload: string): string | null {
  const form = formOf(payload);
  if (form !== RDB_TYPE.moduleValue) return null;
  const from = readerOf(Buffer.from(payload, 'latin1'));
  return isForeignRdbType(form, from) ? skipForeignValue(from) : null;
}

function readerOf(payload: Buffer): RdbReader {
  return new RdbReader(payload, 1, payload.length - PAYLOAD_TAIL_BYTES);
}

/** Returns a reader of the first bytes of a payload, which include a module ID. */
function headOf(payload: string): RdbReader {
  return readerOf(Buffer.from(payload.slice(0, 32), 'latin1'));
}

/** Loads one value at a time into a private keyspace. All methods throw PayloadError. */
export class PayloadInspector {
  private readonly data = new OfflineData({ shards: 1 }, 1);
  private readonly ks: Keyspace = this.data.access.spaces[0];
  private readonly applier = new RecordApplier(this.data.executor, FROM_FILE);
  private readonly reply = new ReplyWriter();
  private readonly value = new RdbValueReader(this.ks);

  /** Returns true if a server of this dialect cannot hold all of the value. */
  isLossy(payload: string, dialect: Dialect): boolean {
    return RICH_FORMS.includes(formOf(payload)) && this.withValue(payload, (h) => isLossyIn(this.ks, h, dialect));
  }

  /** Converts a Skein payload to the RDB type that a server of this dialect can read. */
  convert(payload: string, dialect: Dialect): string {
    if (!RICH_FORMS.includes(formOf(payload))) return payload;
    return this.withValue(payload, (h) => {
      const { buf, pos } = payloadOf(this.ks, h, true, dialect);
      return buf.toString('latin1', 0, pos);
    });
  }

  /** Returns the payload after `change` has modified the value in place. */
  changed(payload: string, change: (ks: Keyspace, root: Handle) => void): string {
    return this.withValue(payload, (h) => {
      change(this.ks, this.ks.structure(h));
      const { buf, pos } = payloadOf(this.ks, h, true);
      return buf.toString('latin1', 0, pos);
    });
  }

  /** Returns the payload of the value that the commands create at `key`, or null if they leave no key. */
  payloadAfter(key: string, commands: readonly Words[]): string | null {
    const { ks } = this;
    const name = Buffer.from(key, 'latin1');
    const find = (): Handle => ks.find(0, ks.hasher.hash(name, 0, name.length), name, 0, name.length);
    try {
      for (const words of commands) this.run(Args.ofList(words));
      if (find() === 0) return null;
      const { buf, pos } = payloadOf(ks, find(), true);
      return buf.toString('latin1', 0, pos);
    } finally {
      if (find() !== 0) ks.remove(0, find());
      while (ks.freeDropped(BLOCKS_PER_STEP));
    }
  }

  private run(args: Args): void {
    const { applier, reply, data } = this;
    const command = data.executor.commands.lookupOwn(args);
    const refusal = applier.route(command, args, 0, ANY_SHARD);
    if (refusal === null) applier.apply(command!, args, 0, reply, data.access.stateBits(), FIRST_ATTEMPT);
    const error = refusal ?? takeReplyError(reply);
    if (error !== null) throw new PayloadError(`${args.text(0)} fails with ${error}`);
  }

  /**
   * Returns a digest that is equal for equal values, regardless of encoding. Returns null for a hash whose fields have
   * all expired at `nowMs` (Unix ms). With `isPlain`, ignores data that some dialects cannot represent, and the
   * rules of a time series.
   */
  fingerprint(payload: string, nowMs: number, isPlain: boolean): string | null {
    return this.withValue(payload, (h) => {
      const { ks } = this;
      const type = ks.typeOf(h);
      const digest = Buffer.alloc(DIGEST_BYTES);
      if (type === TYPE_STRING) {
        ks.value(h);
        xorInto(digest, ks.vBuf.subarray(ks.vStart, ks.vEnd));
      } else if (type !== TYPE_HASH) dataTypeOf(type).digest(digest, ks, h);
      else if (this.addFields(digest, h, isPlain ? null : nowMs) === 0) return null;
      if (type === TYPE_STREAM) this.addGroups(digest, ks.structure(h), !isPlain);
      if (type === TYPE_TIME_SERIES && !isPlain) mixInto(digest, Buffer.from(linksText(ks, ks.structure(h))));
      return `${type} ${digest.toString('hex')}`;
    });
  }

  /**
   * Adds a hash's fields to the digest, and returns how many were added. Adds the fields that are unexpired at `nowMs`,
   * with their expiry times; if `nowMs` is null, adds all fields without expiry times.
   */
  private addFields(digest: Buffer, h: Handle, nowMs: number | null): number {
    const { hashes } = this.ks.values;
    let count = 0;
    hashes.open(this.ks.structure(h), this.ks.encodingOf(h), 0);
    for (hashes.rewind(); hashes.next();) {
      const expiry = nowMs === null ? NO_EXPIRY : hashes.expiryAt(hashes.at);
      if (expiry !== NO_EXPIRY && expiry <= nowMs!) continue;
      hashes.loadField(hashes.at);
      const head = `${expiry} ${hashes.fEnd - hashes.fStart} ${hashes.fBuf.toString('latin1', hashes.fStart, hashes.fEnd)}`;
      hashes.loadValue(hashes.at);
      xorInto(digest, Buffer.concat([Buffer.from(head, 'latin1'), hashes.vBuf.subarray(hashes.vStart, hashes.vEnd)]));
      count++;
    }
    return count;
  }

  /**
   * Adds a stream's last ID, consumer groups and pending entries to the digest. Delivery counts and idle consumers are
   * excluded, because Redis does not replicate all of them.
   */
  private addGroups(digest: Buffer, root: Handle, withOwners: boolean): void {
    const { streams } = this.ks.values;
    const { groups } = streams;
    const { tree, entries } = groups.pending;
    const id = new StreamId();
    const addId = (): void => mixInto(digest, Buffer.from(id.toString(), 'latin1'));
    const addName = (): void => mixInto(digest, groups.nBuf.subarray(groups.nStart, groups.nEnd));
    streams.loadId(root, STREAM_LAST_ID, id);
    addId();
    for (const group of groups.groupsByName(streams.groupsOf(root))) {
      groups.groupName(group);
      addName();
      groups.loadLastId(group, id);
      addId();
      for (let isMore = tree.first(groups.pendingOf(group)); isMore; isMore = tree.next()) {
        entries.loadId(tree.entry(), id);
        addId();
        const consumer = entries.consumerOf(tree.entry());
        if (consumer === 0 || !withOwners) continue;
        groups.consumerName(consumer);
        addName();
      }
    }
  }

  private withValue<T>(payload: string, use: (h: Handle) => T): T {
    const { ks, value } = this;
    const bytes = Buffer.from(payload, 'latin1');
    if (!isPayload(bytes, 0, bytes.length)) throw new PayloadError('its version is invalid, or its checksum is wrong');
    const from = readerOf(bytes);
    const outcome = value.read(formOf(payload), from);
    if (outcome === READ.outOfMemory) throw new PayloadError('this machine has too little memory');
    if (outcome !== READ.ok) {
      const error = new PayloadError(value.damage!.message);
      if (value.damage instanceof ForeignValueError) error.foreignType = value.damage.type;
      throw error;
    }
    const hash = ks.hasher.hash(KEY, 0, KEY.length);
    const h =
      value.type === TYPE_STRING
        ? ks.setString(0, hash, KEY, 0, KEY.length, from.sBuf, from.sStart, from.sEnd, NO_EXPIRY, 0)
        : ks.createStructure(0, hash, KEY, 0, KEY.length, value.type, value.root, value.encoding, NO_EXPIRY, 0);
    try {
      return use(h);
    } finally {
      ks.remove(0, h);
      while (ks.freeDropped(BLOCKS_PER_STEP));
    }
  }
}
