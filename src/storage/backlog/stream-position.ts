/** The position of a data set in a replication history, and its encoding as RDB aux fields. */
import { dialectOfVersion, isPeerDialectName, type PeerDialectName } from '../keyspace/rdb/dialects.ts';

export const DIALECT_FIELD = 'repl-stream-dialect';

export interface StreamPosition {
  readonly id: string;
  readonly offset: number;
  /** The database selected at this offset, or -1 if the stream continues with a SELECT. */
  readonly db: number;
  readonly dialect: PeerDialectName;
}

/** Returns the aux fields that store the position in an RDB file. */
export function positionFields({ id, offset, db, dialect }: StreamPosition): [string, string][] {
  return [
    ['repl-stream-db', String(db)],
    ['repl-id', id],
    ['repl-offset', String(offset)],
    [DIALECT_FIELD, dialect],
  ];
}

/** Parses the aux fields of an RDB file. Returns null if a field is missing or not valid. */
export function positionOfFields(fields: ReadonlyMap<string, string>, databases: number): StreamPosition | null {
  const [db, id, offset] = ['repl-stream-db', 'repl-id', 'repl-offset'].map((name) => fields.get(name) ?? '');
  if (!/^\w{40}$/.test(id) || !/^\d{1,15}$/.test(offset) || !/^\d+$/.test(db) || Number(db) >= databases) return null;
  return { id, offset: Number(offset), db: Number(db), dialect: dialectOfFields(fields) };
}

/**
 * Returns the dialect that the aux fields name. Files from Redis and Valkey name none, so it is derived from the
 * version of the server that wrote the file: that server's replicas support everything it does.
 */
function dialectOfFields(fields: ReadonlyMap<string, string>): PeerDialectName {
  const named = fields.get(DIALECT_FIELD) ?? '';
  if (isPeerDialectName(named)) return named;
  const server = fields.has('valkey-ver') ? 'valkey' : 'redis';
  return dialectOfVersion(server, fields.get(`${server}-ver`) ?? '');
}
