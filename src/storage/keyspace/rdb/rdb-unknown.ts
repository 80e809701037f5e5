/** Errors for RDB data that may be valid but that Skein cannot read, with advice for the operator. */
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { RDB_TYPE, VALKEY_FORM } from './rdb-types.ts';

/** Thrown for RDB data of an unknown type, version or feature. `advice` tells the operator what to do. */
export class UnknownRdbError extends DamagedRdbError {
  /** What the operator can do: a sentence. */
  readonly advice: string;
  constructor(what: string, advice: string) {
    super(what);
    this.advice = advice;
  }
}

/** An AOF of plain commands can be loaded even if the server's RDB format is too new. */
export const ADVICE_FOR_NEWER_FILES =
  'Have the server that wrote it write an AOF of commands (CONFIG SET aof-use-rdb-preamble no, CONFIG SET appendonly yes, ' +
  'BGREWRITEAOF), then start Skein with its append-only files. Or copy the keys from the running server ' +
  '(docs/guide/moving.md).';
export const ADVICE_FOR_STRICT_CHECK =
  'With `rdb-version-check relaxed`, the data is loaded if all its opcodes and types are known.';
export const ADVICE_FOR_MODULES =
  'Skein cannot load modules: delete such keys on the server that wrote the file, or on a copy of it, and save again.';
const ADVICE_FOR_OPCODES =
  'Redis Enterprise and newer servers write opcodes of their own. If such a server wrote the file, copy the keys from ' +
  'it while it runs (docs/guide/moving.md). Otherwise take another copy of the file, or a backup.';
export const ADVICE_TO_SKIP = 'Or set `skip-unknown-types yes`, which skips such keys and lists them in the log.';
const ADVICE_FOR_FOREIGN_VALUES = `Skein does not support this type: delete such keys on the server that wrote the file, and save again. ${ADVICE_TO_SKIP}`;

/**
 * Thrown for a value of a known type that uses something Skein does not support. The reader is positioned at the start
 * of a module part, so the rest of the value can be skipped.
 */
export class ForeignValueError extends UnknownRdbError {
  /** The name of the type, as the TYPE command reports it. */
  readonly type: string;
  constructor(type: string, what: string) {
    super(what, `Delete such keys on the server that wrote the file, and save again. ${ADVICE_TO_SKIP}`);
    this.type = type;
  }

  /** Returns a copy of this error whose message includes the key. */
  withKey(key: string): ForeignValueError {
    return new ForeignValueError(this.type, this.message + keyText(key));
  }
}

const MAX_KEY_SHOWN = 100;
const keyText = (key: string): string => (key === '' ? '' : ` (key '${key.slice(0, MAX_KEY_SHOWN)}')`);

/**
 * Throws UnknownRdbError for a value of an unknown RDB type. `from` must be at the start of the value. `key` is the
 * value's key, if known.
 */
export function throwUnknownRdbType(rdbType: number, from: RdbReader, key = ''): never {
  const whose = keyText(key);
  if (rdbType === RDB_TYPE.moduleValue) {
    const id = from.bigLength();
    const type = `${moduleName(id)} in version ${id & MODULE_VERSION_MASK}`;
    throw new UnknownRdbError(`a value of the module type ${type}${whose}`, ADVICE_FOR_FOREIGN_VALUES);
  }
  const form = rdbType < VALKEY_FORM ? `${rdbType}` : `${rdbType - VALKEY_FORM} of Valkey`;
  throw new UnknownRdbError(`values of RDB type ${form} are not known${whose}`, ADVICE_FOR_NEWER_FILES);
}

/**
 * Throws UnknownRdbError for an unknown opcode. Such an opcode cannot be skipped, because the length of its data is
 * unknown.
 */
export function throwUnknownOpcode(code: number): never {
  throw new UnknownRdbError(`the opcode ${code} is not known`, ADVICE_FOR_OPCODES);
}

const MODULE_VERSION_MASK = 1023n;
const MODULE_NAME_BYTES = 9;
const MODULE_NAME_CHARACTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** Encodes a module type's nine-character name and its version as a 64-bit module id. `moduleName` decodes the name. */
export function moduleId(name: string, version: number): bigint {
  const characters = [...name].reduce((id, one) => (id << 6n) | BigInt(MODULE_NAME_CHARACTERS.indexOf(one)), 0n);
  return (characters << 10n) | BigInt(version);
}

/** Decodes the type name from a module id, which consists of nine 6-bit characters followed by a 10-bit version. */
export function moduleName(id: bigint): string {
  const character = (i: number): string => MODULE_NAME_CHARACTERS[Number((id >> BigInt(58 - 6 * i)) & 63n)];
  return Array.from({ length: MODULE_NAME_BYTES }, (_, i) => character(i)).join('');
}
