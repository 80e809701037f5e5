/**
 * Foreign values are values of types that Skein does not support but can skip in RDB data: values of unknown modules.
 * A load can omit them.
 */
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { isKnownRdbType } from '../data-type-table.ts';
import { RDB_TYPE } from './rdb-types.ts';
import { moduleName } from './rdb-unknown.ts';

/** The kinds of parts (typed fields) in a module's data. Each part begins with its kind, encoded as an RDB length. */
export const MODULE_PART = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;
/** Matches the commands that write foreign values: module commands, which are named `module.command`. */
const FOREIGN_WRITES = /^\w+\.\w+$/;

/**
 * Returns true if the value at `from`, whose RDB type is `rdbType`, is a foreign value: it can be skipped but not
 * loaded.
 */
export function isForeignRdbType(rdbType: number, from: RdbReader): boolean {
  return rdbType === RDB_TYPE.moduleValue && !isKnownRdbType(rdbType, from);
}

/**
 * Returns true if a command that Skein does not implement writes foreign values. Any other unknown command might modify
 * a value that Skein stores.
 */
export function writesForeignValues(command: string): boolean {
  return FOREIGN_WRITES.test(command);
}

/**
 * Advances `from` past a value for which `isForeignRdbType` is true. Returns the name of its type, as the TYPE command
 * reports it.
 */
export function skipForeignValue(from: RdbReader): string {
  const name = moduleName(from.bigLength());
  skipModuleParts(from);
  return name;
}

/** Skips parts of a module's data, up to their end mark. Returns true if one of them is a string. */
export function skipModuleParts(from: RdbReader): boolean {
  for (let hasString = false; ;) {
    const part = from.length();
    switch (part) {
      case MODULE_PART.end:
        return hasString;
      case MODULE_PART.signed:
      case MODULE_PART.unsigned:
        from.bigLength();
        break;
      case MODULE_PART.float:
        from.skip(4);
        break;
      case MODULE_PART.double:
        from.skip(8);
        break;
      case MODULE_PART.string:
        from.skipString();
        hasString = true;
        break;
      default:
        throw new DamagedRdbError(`module data contains a field of unknown kind ${part}`);
    }
  }
}
