/**
 * Values of types that Skein does not have, but whose end it can find: those of modules, and the arrays of Redis 8.8.
 * They can be left out.
 */
import { DamagedRdbError, type RdbReader } from '../../types/encodings/rdb-reader.ts';
import { isKnownRdbType } from '../data-type-table.ts';
import { RDB_TYPE } from './rdb-types.ts';
import { moduleName } from './rdb-unknown.ts';

/** Kinds of parts in a module's data. Each part begins with its kind as a length. */
export const MODULE_PART = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;
/** Kinds of elements of an array. */
const ELEMENT = { string: 0, integer: 1, double: 2, shortString: 3 } as const;
/** Modules name their commands `module.command`. The others write arrays. */
const FOREIGN_WRITES = /^(?:\w+\.\w+|ar(?:set|mset|del|delrange|insert|ring|seek))$/i;

/** Returns true if the value at `from`, which has this form, can only be skipped. */
export function isForeignRdbType(rdbType: number, from: RdbReader): boolean {
  return (rdbType === RDB_TYPE.moduleValue && !isKnownRdbType(rdbType, from)) || rdbType === RDB_TYPE.array;
}

/**
 * Returns true if a command that Skein does not know writes such values. Any other one might change a value that Skein
 * has.
 */
export function writesForeignValues(command: string): boolean {
  return FOREIGN_WRITES.test(command);
}

/**
 * Moves `from` behind a value for which `isForeignRdbType` holds. Returns the name of its type, as the command TYPE has
 * it.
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
  // This is the index of the last ARINSERT, if there was one.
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
        throw new DamagedRdbError(`the data of a module has an unknown part ${part}`);
    }
  }
}
