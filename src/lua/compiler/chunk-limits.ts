/**
 * Size limits of one chunk. The compiler charges steps and memory like any other part of a script
 * (src/lua/runtime/limits.ts). However, V8 then compiles the generated code without interruption and outside the heap,
 * where the work cannot be measured or stopped, so the length of that code has a fixed limit.
 */
import { allocate, spend } from '../runtime/limits.ts';
import { LuaSyntaxError } from './literals.ts';

/** A typical script has one token per five bytes. The syntax tree for this many tokens takes about 100 MB. */
export const MAX_TOKENS = 1_000_000;
/**
 * The generated code is typically five times as long as the script. V8 needs a few hundred MB and a few seconds to
 * compile code of this length.
 */
export const MAX_CODE_LENGTH = 8 * 1024 * 1024;

const NODE_STEPS = 20;
const NODE_BYTES = 100;

/** Charges the steps and memory for one token or syntax tree node. Propagates the errors of `spend` and `allocate`. */
export function countNode(): void {
  spend(NODE_STEPS);
  allocate(NODE_BYTES);
}

/** Throws the LuaSyntaxError for a chunk that exceeds a size limit. `chunk` is the chunk name shown in the message. */
export function chunkTooLarge(chunk: string): never {
  throw new LuaSyntaxError(`${chunk}: chunk is too large to compile`);
}
