/**
 * A dialect describes the RDB types and commands that a given server version can read. The writers of RDB files and
 * DUMP payloads, MIGRATE and the replication stream all consult it.
 *
 * Servers differ in their support for three kinds of data: expiry times of hash fields, ids of idempotent stream
 * producers, and nacked stream entries. A writer omits what its dialect cannot represent and reports this through
 * `RdbValueWriter.isLossy`; the caller must then fail the operation or count the loss. Arrays have no older form, so
 * they are written in every dialect, and reported in the same way for servers that will reject them.
 */
import { MIN_VALKEY_VERSION, RDB_TYPE, RDB_VERSION } from './rdb-types.ts';

/** The dialects that an operator can choose. */
export const PEER_DIALECT_NAMES = ['redis-7', 'redis-7.4', 'redis-8', 'valkey-9'] as const;
export type PeerDialectName = (typeof PEER_DIALECT_NAMES)[number];
export type DialectName = PeerDialectName | 'skein';

export interface Dialect<Name extends DialectName = DialectName> {
  readonly name: Name;
  /**
   * The first nine bytes of an RDB file. Servers that are too old for the dialect reject the file based on this
   * signature.
   */
  readonly signature: string;
  /** The RDB_TYPE for a hash whose fields have expiry times. With `RDB_TYPE.hash`, the expiry times are omitted. */
  readonly timedHashType: number;
  /**
   * The RDB_TYPE for a stream without producers or nacked entries. `streamListpacks3` and later types include the
   * active time of consumers.
   */
  readonly streamType: number;
  /**
   * The RDB_TYPE for a stream with producers or nacked entries. Types before `streamListpacks5` omit the producers, and
   * assign nacked entries to a placeholder consumer.
   */
  readonly richStreamType: number;
  /** The commands among NEWER_RECORDS that servers of this dialect support. */
  readonly records: readonly string[];
}

const FIELD_RECORDS = ['HPEXPIREAT', 'HPERSIST'];
const ARRAY_RECORDS = ['ARSET', 'ARMSET', 'ARINSERT', 'ARRING', 'ARSEEK', 'ARDEL', 'ARDELRANGE'];
/** The commands of the replication stream that Redis 7.0 lacks. */
export const NEWER_RECORDS: readonly string[] = [...FIELD_RECORDS, ...ARRAY_RECORDS, 'XCFGSET', 'XIDMPRECORD', 'XNACK'];
const REDIS_7_4_VERSION = 12;

const redisSignature = (version: number): string => `REDIS${String(version).padStart(4, '0')}`;

/** The dialect of Redis 7.0 and 7.2, and of Valkey 7 and 8. All later servers can also read it. */
export const REDIS_7: Dialect<'redis-7'> = {
  name: 'redis-7',
  signature: redisSignature(RDB_VERSION),
  timedHashType: RDB_TYPE.hash,
  streamType: RDB_TYPE.streamListpacks2,
  richStreamType: RDB_TYPE.streamListpacks2,
  records: [],
};

/** This dialect is for Redis 7.4 to 8.6. */
const REDIS_7_4: Dialect<'redis-7.4'> = {
  name: 'redis-7.4',
  signature: redisSignature(REDIS_7_4_VERSION),
  timedHashType: RDB_TYPE.hashWithExpiries,
  streamType: RDB_TYPE.streamListpacks3,
  richStreamType: RDB_TYPE.streamListpacks3,
  records: FIELD_RECORDS,
};

/**
 * The dialect of Redis 8.8 and later. It uses the signature of Redis 7.4, so that the versions in between can read a
 * file as long as no value requires a newer RDB type.
 */
const REDIS_8: Dialect<'redis-8'> = {
  ...REDIS_7_4,
  name: 'redis-8',
  richStreamType: RDB_TYPE.streamListpacks5,
  records: NEWER_RECORDS,
};

const VALKEY_9: Dialect<'valkey-9'> = {
  ...REDIS_7_4,
  name: 'valkey-9',
  signature: `VALKEY0${MIN_VALKEY_VERSION}`,
  timedHashType: RDB_TYPE.hashOfValkey,
};

/**
 * The dialect for Skein's own files and records, and for unknown readers. Each value is written in the Redis 7.0 format
 * unless it requires a newer one, so an old server either loads all data or fails.
 */
export const OWN_DIALECT: Dialect = {
  ...REDIS_8,
  name: 'skein',
  signature: REDIS_7.signature,
  streamType: REDIS_7.streamType,
};

/** A lossless dialect that also preserves the active time of consumers. Used for copies that only Skein reads. */
export const EXACT_DIALECT: Dialect = REDIS_8;

export const DIALECTS = {
  'redis-7': REDIS_7,
  'redis-7.4': REDIS_7_4,
  'redis-8': REDIS_8,
  'valkey-9': VALKEY_9,
  skein: OWN_DIALECT,
} as const satisfies Record<DialectName, Dialect>;

/** Returns true for one of PEER_DIALECT_NAMES, in exactly that spelling. */
export function isPeerDialectName(name: string): name is PeerDialectName {
  return (PEER_DIALECT_NAMES as readonly string[]).includes(name);
}

/** Returns true if a server of the dialect `reader` understands all that is written in the dialect `written`. */
export function canRead(reader: PeerDialectName, written: PeerDialectName): boolean {
  return reader === written || written === 'redis-7' || (reader === 'redis-8' && written === 'redis-7.4');
}

/**
 * Returns the dialect of a server from the name (`redis`, `valkey`) and version (`8.8.0`) that it reports. Unknown
 * servers get the dialect of Redis 7.0.
 */
export function dialectOfVersion(server: string, version: string): PeerDialectName {
  const [major, minor] = version.split('.').map(Number);
  const isAtLeast = (first: number, second: number): boolean => major > first || (major === first && minor >= second);
  if (server === 'valkey') return isAtLeast(9, 0) ? 'valkey-9' : 'redis-7';
  if (server !== 'redis' || !isAtLeast(7, 4)) return 'redis-7';
  return isAtLeast(8, 8) ? 'redis-8' : 'redis-7.4';
}

/**
 * Returns the dialect of a server from its reply to `INFO server`. A Skein server reads the Redis 8 dialect, whichever
 * version it reports.
 */
export function dialectOfInfo(info: string): PeerDialectName {
  const versionOf = (server: string): string | undefined =>
    new RegExp(`^${server}_version:(\\S+)`, 'm').exec(info)?.[1];
  if (versionOf('skein') !== undefined) return 'redis-8';
  const server = versionOf('valkey') === undefined ? 'redis' : 'valkey';
  return dialectOfVersion(server, versionOf(server) ?? '');
}

/**
 * Returns the major version of a Redis server, or 0 for any other server. The parameters are those of
 * `dialectOfVersion`.
 */
export function redisVersionOf(server: string, version: string): number {
  return server === 'redis' ? Number(/^\d{1,3}(?=\.)/.exec(version) ?? 0) : 0;
}
