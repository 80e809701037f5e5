/** The values of keys, as the oracles read and compare them. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { NO_EXPIRY } from '../../../../src/storage/keyspace/entry.ts';
import type { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { isHistoryKey } from '../../../../src/storage/keyspace/own-keys.ts';
import { payloadOf } from '../../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { sparing } from '../refused-memory.ts';
import { withoutChecksum } from '../savings.ts';

/** What a value means, whatever its encoding is. */
export interface Meaning {
  readonly text: string;
  /** The text without the cached cardinality of a HyperLogLog, if the value is one. */
  readonly withoutCache?: string;
  /** The fields of a hash, each with its expiry time, if any of them has one. */
  readonly fields?: readonly (readonly [text: string, expiresAt: number])[];
}

export interface Value {
  /** The result of DUMP in latin1 and with the checksum 0, or '' if the key does not exist. */
  readonly payload: string;
  /** The Unix time in ms, or Infinity. */
  readonly expiresAt: number;
  /** A cache for `Twin.visibleAt`. */
  meaning?: Meaning;
}

/** The existing keys of a server, by `keyId`. */
export type State = Map<string, Value>;

export const ABSENT: Value = { payload: '', expiresAt: Number.POSITIVE_INFINITY };
/** The database of the sessions of CLIENT ONCE. */
const SESSION_DB = 15;

export function keyId(db: number, key: string): string {
  return `${db}/${key}`;
}

export function parseKeyId(id: string): { db: number; key: string } {
  const slash = id.indexOf('/');
  return { db: Number(id.slice(0, slash)), key: id.slice(slash + 1) };
}

/** Returns true for a key that the server changes on its own: a session of CLIENT ONCE, or the history of a key. */
export function isServersOwn(id: string): boolean {
  const { db, key } = parseKeyId(id);
  return (
    db === SESSION_DB ||
    key.includes('skein:') ||
    (key.includes(':history') && isHistoryKey(Buffer.from(key, 'latin1'), 0, key.length))
  );
}

/** Reads values straight from the shards, without a command, so that the server notices nothing. */
export class ValueReader {
  /** Values with equal bytes are one object, which makes most comparisons cheap. */
  private readonly known = new Map<string, Value[]>();

  read(ks: Keyspace, db: number, key: Buffer): Value {
    const entry = ks.find(db, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
    return entry === 0 ? ABSENT : this.valueOf(ks, entry);
  }

  readAll(spaces: readonly Keyspace[]): State {
    const state: State = new Map();
    for (const ks of spaces) {
      for (const db of ks.openDatabases) {
        const entries: Handle[] = [];
        if (db < ks.databases) ks.forEach(db, (entry) => entries.push(entry));
        for (const entry of entries) {
          ks.key(entry);
          state.set(keyId(db, ks.kBuf.toString('latin1', ks.kStart, ks.kEnd)), this.valueOf(ks, entry));
        }
      }
    }
    return state;
  }

  private valueOf(ks: Keyspace, entry: Handle): Value {
    // This buffer is the oracle's and not the server's, so it is never refused.
    const { buf, pos } = withoutChecksum(() => sparing(() => payloadOf(ks, entry, false)));
    const expiresAt = ks.expiryOf(entry) === NO_EXPIRY ? Number.POSITIVE_INFINITY : ks.expiryOf(entry);
    const payload = buf.toString('latin1', 0, pos);
    let values = this.known.get(payload);
    if (values === undefined) this.known.set(payload, (values = []));
    return values.find((value) => value.expiresAt === expiresAt) ?? values[values.push({ payload, expiresAt }) - 1];
  }
}
