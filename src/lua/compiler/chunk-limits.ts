/**
 * Limits of one chunk. The compiler counts steps and memory like any other part of a script
 * (src/lua/runtime/limits.ts). But V8 then compiles the generated code in one piece and outside of the heap, where
 * nothing can measure or stop it, so that code has a fixed limit.
 */
import { allocate, spend } from '../runtime/limits.ts';
import { LuaSyntaxError } from './literals.ts';

/** A usual script has one token in five bytes. The tree of this many takes about 100 MB. */
export const MAX_TOKENS = 1_000_000;
/** A usual script becomes five times as long. V8 needs some hundred MB and a few seconds for this length. */
export const MAX_CODE_LENGTH = 8 * 1024 * 1024;

const NODE_STEPS = 20;
const NODE_BYTES = 100;

/** Counts the work on one token or node of the tree. Throws what `spend` and `allocate` throw. */
export function countNode(): void {
  spend(NODE_STEPS);
  allocate(NODE_BYTES);
}

/** Throws the LuaSyntaxError for a chunk that is over a limit. `chunk` is its name in errors. */
export function chunkTooLarge(chunk: string): never {
  throw new LuaSyntaxError(`${chunk}: chunk is too large to compile`);
}
