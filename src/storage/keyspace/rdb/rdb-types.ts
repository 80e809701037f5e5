/**
 * Versions, value types and opcodes of the RDB format.
 *
 * Since Redis 7.4, Redis and Valkey give different meanings to the same type numbers: 22 is one kind of hash after the
 * signature `REDIS` and another after `VALKEY`. Here VALKEY_FORM is added to Valkey's numbers.
 */
/**
 * The RDB version of Redis 7.0. Files and payloads are written with it unless their dialect requires another
 * (dialects.ts).
 */
export const RDB_VERSION = 10;
/** The version of Redis 8.8, the newest one against which the readers are tested. */
const MAX_REDIS_VERSION = 14;
/** The versions of Valkey 9.0 and 9.2. Older ones write the versions of Redis. */
export const MIN_VALKEY_VERSION = 80;
const MAX_VALKEY_VERSION = 81;
/** Valkey's signature has three digits for the version. */
const MAX_POSSIBLE_VERSION = 999;
/** The first RDB type number whose meaning differs between Redis and Valkey. */
const FIRST_OWN_TYPE = 22;
export const VALKEY_FORM = 256;
/** The expiry time that marks a field without expiry in Valkey's RDB type for hashes. */
export const NO_VALKEY_EXPIRY = -1;

/**
 * Types of values. Skein writes string, set, sorted set 2, hash, the compact ones, quicklist 2, and those that
 * dialects.ts names.
 */
export const RDB_TYPE = {
  string: 0,
  list: 1,
  set: 2,
  sortedSet: 3,
  hash: 4,
  sortedSet2: 5,
  /** A module value. It can be loaded only if a registered type has its module id (DataType.moduleId). */
  moduleValue: 7,
  hashZipmap: 9,
  listZiplist: 10,
  setIntset: 11,
  sortedSetZiplist: 12,
  hashZiplist: 13,
  listQuicklist: 14,
  streamListpacks: 15,
  hashListpack: 16,
  sortedSetListpack: 17,
  listQuicklist2: 18,
  streamListpacks2: 19,
  setListpack: 20,
  streamListpacks3: 21,
  /** Release candidates of Redis 7.4 write these, with expiry times of fields. */
  hashWithPlainExpiries: 22,
  hashListpackWithPlainExpiries: 23,
  /** Redis 7.4 and later write these. */
  hashWithExpiries: 24,
  hashListpackWithExpiries: 25,
  /** Streams since Redis 8.6, which include the ids of idempotent producers. */
  streamListpacks4: 26,
  /** Streams since Redis 8.8, which also include nacked entries. */
  streamListpacks5: 27,
  /** The arrays of Redis 8.8. */
  array: 28,
  /** The compact hashes of Redis 8.10 (rdb-hash-templates.ts). The reference types occur only in files. */
  hashTemplateListpack: 29,
  hashTemplateListpackReference: 30,
  hashTemplateArray: 31,
  hashTemplateArrayReference: 32,
  /** Hashes with field expiry times, as Valkey 9 writes them. */
  hashOfValkey: VALKEY_FORM + 22,
} as const;

/** The opcodes of everything in an RDB file that is not a value. */
export const RDB_OPCODE = {
  /** Redis 8.10: the field names that compact hashes share. */
  hashTemplate: 242,
  /** Redis: data that modules attached to a key. Valkey: slots that were being imported. */
  keyMetaOrSlotImport: 243,
  slotInfo: 244,
  function2: 245,
  functionPreGa: 246,
  moduleAux: 247,
  idle: 248,
  freq: 249,
  aux: 250,
  resizeDb: 251,
  expireTimeMs: 252,
  expireTime: 253,
  selectDb: 254,
  eof: 255,
} as const;

/**
 * The lowest byte that is an opcode. Value types count up from 0, opcodes count down from 255, and the opcodes of Redis
 * Enterprise count up from this number.
 */
export const FIRST_OPCODE = 100;

/**
 * Returns true if `version` is a past, current or possible future RDB version of Redis or, with `isValkey`, of Valkey 9
 * and later.
 */
export function isValidRdbVersion(version: number, isValkey: boolean): boolean {
  return version >= 1 && version <= MAX_POSSIBLE_VERSION && isValkeyVersion(version) === isValkey;
}

/**
 * Returns true for a valid RDB version that is newer than the known ones. Such data is accepted if its opcodes and
 * types are known, unless the setting rdb-version-check is `strict`.
 */
export function isNewerRdbVersion(version: number): boolean {
  return version > (isValkeyVersion(version) ? MAX_VALKEY_VERSION : MAX_REDIS_VERSION);
}

/** Returns a text such as `RDB version 82 of Valkey`. */
export function rdbVersionName(version: number, isValkey = isValkeyVersion(version)): string {
  return `RDB version ${version}${isValkey ? ' of Valkey' : ''}`;
}

/**
 * Returns true for an RDB version of Valkey. Payloads of DUMP have no signature, so only their version identifies
 * Valkey.
 */
export function isValkeyVersion(version: number): boolean {
  return version >= MIN_VALKEY_VERSION;
}

/**
 * Returns the RDB version to write in a payload of this RDB_TYPE. Servers reject unknown types regardless of the
 * version, so only Valkey's types need a different version.
 */
export function payloadVersionFor(rdbType: number): number {
  return rdbType >= VALKEY_FORM ? MIN_VALKEY_VERSION : RDB_VERSION;
}

/** Returns the number that stands for an RDB_TYPE in a file or payload. */
export function typeCodeOf(rdbType: number): number {
  return rdbType % VALKEY_FORM;
}

/** Returns the RDB_TYPE for a type number in a file or payload. */
export function rdbTypeOf(code: number, isValkey: boolean): number {
  return isValkey && code >= FIRST_OWN_TYPE ? VALKEY_FORM + code : code;
}
