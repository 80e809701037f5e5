/**
 * Foreign values are values of types that Skein does not support but can skip in RDB data: values of unknown modules,
 * and the arrays of Redis 8.8. A load can omit them.
 */
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { isKnownRdbType } from '../data-type-table.ts';
import { RDB_TYPE } from './rdb-types.ts';
import { moduleName } from './rdb-unknown.ts';

/** The kinds of parts (typed fields) in a module's data. Each part begins with its kind, encoded as an RDB length. */
export const MODULE_PART = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;
/** Kinds of elements of an array. */
const ELEMENT = { string: 0, integer: 1, double: 2, shortString: 3 } as const;
/**
 * Matches the commands that write foreign values: module commands, which are named `module.command`, and the array
 * commands.
 */
const FOREIGN_WRITES = /^(?:\w+\.\w+|ar(?:set|mset|del|delrange|insert|ring|seek))$/i;

/**
 * Returns true if the value at `from`, whose RDB type is `rdbType`, is a foreign value: it can be skipped but not
 * loaded.
 */
export function isForeignRdbType(rdbType: number, from: RdbReader): boolean {
  return (rdbType === RDB_TYPE.moduleValue && !isKnownRdbType(rdbType, from)) || rdbType === RDB_TYPE.array;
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
export function skipForeignValue(rdbType: number, from: RdbReader): string {
  if (rdbType === RDB_TYPE.array) {
    skipArray(from);
    return 'array';
  }
  const name = moduleName(from.bigLength());
  skipModuleParts(from);
  return name;
}

function skipArray(from: RdbReader): void {
  const elements = from.length();
  // Skip the index of the last ARINSERT, if present.
  if (from.length() === 1) from.bigLength();
  for (let left = elements; left > 0; left--) {
    from.bigLength();
    const kind = from.length();
    if (kind === ELEMENT.string || kind === ELEMENT.shortString) from.skipString();
    else if (kind === ELEMENT.integer || kind === ELEMENT.double) from.skip(8);
    else throw new DamagedRdbError(`an array has an element of the unknown kind ${kind}`);
  }
}

/** Skips parts of a module's data, up to their end mark. */
export function skipModuleParts(from: RdbReader): void {
  for (;;) {
    const part = from.length();
    switch (part) {
      case MODULE_PART.end:
        return;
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
        break;
      default:
        throw new DamagedRdbError(`module data contains a field of unknown kind ${part}`);
    }
  }
}
