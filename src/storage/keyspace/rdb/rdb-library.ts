/** Function libraries in RDB files and in payloads of FUNCTION DUMP. */
import type { RdbReader } from '../../types/encodings/rdb-reader.ts';
import { RDB_OPCODE } from './rdb-types.ts';

/** Returns the code of the library that follows this opcode, as latin1, or null for any other opcode. */
export function readRdbLibrary(opcode: number, from: RdbReader): string | null {
  if (opcode === RDB_OPCODE.function2) return from.stringText();
  return opcode === RDB_OPCODE.functionPreGa ? readPreGa(from) : null;
}

/**
 * Reads a library in the format of the Redis 7.0 release candidates, which stored the name, engine and description
 * separately from the code. Returns the code with the shebang line that the current format requires.
 */
function readPreGa(from: RdbReader): string {
  const name = from.stringText();
  const engine = from.stringText();
  const hasDescription = from.length() !== 0;
  if (hasDescription) from.skipString();
  return `#!${engine} name=${name}\n${from.stringText()}`;
}
