/** Function libraries in RDB files and in payloads of FUNCTION DUMP. */
import type { RdbReader } from '../types/rdb-reader.ts';
import { RDB_OPCODE } from './rdb-types.ts';

/** The code of the library that follows this opcode, as latin1; null: it is another opcode. */
export function readRdbLibrary(opcode: number, from: RdbReader): string | null {
  if (opcode === RDB_OPCODE.function2) return from.stringText();
  return opcode === RDB_OPCODE.functionPreGa ? readPreGa(from) : null;
}

/** Release candidates of Redis 7.0 wrote name, engine and description apart from the code, whose first line has them today. */
function readPreGa(from: RdbReader): string {
  const name = from.stringText();
  const engine = from.stringText();
  const hasDescription = from.length() !== 0;
  if (hasDescription) from.skipString();
  return `#!${engine} name=${name}\n${from.stringText()}`;
}
