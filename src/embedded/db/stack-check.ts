/**
 * Commands run on the stack of the program that calls them. An overflow inside of one would leave a latch taken or data
 * half changed, and end the server. So a call that has too little stack left must fail before it begins.
 *
 * Filling the stack to measure it takes microseconds. But V8 checks on entry to a function that its whole frame would
 * fit, also in optimized code that needs none of it, because it may have to return to the interpreter. So a function
 * with a huge frame is a check that costs a few nanoseconds. server-db.test.ts shows that it works before and after
 * optimization.
 */
import { runInThisContext } from 'node:vm';
import type { Request } from './request.ts';

/**
 * The frame has 192 KiB, which some of V8's compilers count twice. A command on a JSON document of the max depth needs
 * up to 160 KiB, with the 40 KiB that V8 itself needs to compile a function at its first call.
 */
const FRAME_WORDS = 24 * 1024;

/** Returns a function that throws V8's RangeError unless there is enough stack for a command. */
function compileCheck(): (request: Request) => void {
  // The arguments of a call that cannot be reached get space in the frame but no code, and compile much faster than
  // variables.
  const frame = `do return; while (request(${'0,'.repeat(FRAME_WORDS)}));`;
  // The first call never runs, so optimized code has a way back to the interpreter there.
  return runInThisContext(`(function (request) { if (request.end < 0) request.clear(); ${frame} })`);
}

let check: ReturnType<typeof compileCheck> | null = null;

/** Throws a RangeError if too little stack is left to run the request. */
export function checkStack(request: Request): void {
  check ??= compileCheck();
  check(request);
}
