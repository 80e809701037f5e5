/**
 * Commands run on the caller's stack. A stack overflow inside a command would leave a latch held or data half modified,
 * and would stop the server. A call with too little stack left must therefore fail before the command starts.
 *
 * Measuring the free stack by recursion takes microseconds. However, V8 checks on function entry that the whole
 * interpreter frame fits, even in optimized code that does not use it, because the code may be deoptimized. Calling a
 * function with a huge frame is therefore a stack check that costs a few nanoseconds. server-db.test.ts verifies it
 * before and after optimization.
 */
import { runInThisContext } from 'node:vm';
import type { Request } from './request.ts';

/**
 * The frame size in 8-byte words: 192 KiB, which some V8 compilers count twice. A command on a JSON document of maximum
 * depth needs up to 160 KiB, including the 40 KiB that V8 needs to compile a function on its first call.
 */
const FRAME_WORDS = 24 * 1024;

/** Returns a function that throws V8's RangeError unless there is enough stack for a command. */
function compileCheck(): (request: Request) => void {
  // Build the frame from the arguments of an unreachable call. They occupy frame slots but generate no code, and
  // compile much faster than local variables.
  const frame = `do return; while (request(${'0,'.repeat(FRAME_WORDS)}));`;
  // `request.clear()` is never executed, so the optimized code contains a deoptimization point there.
  return runInThisContext(`(function (request) { if (request.end < 0) request.clear(); ${frame} })`);
}

let check: ReturnType<typeof compileCheck> | null = null;

/** Throws a RangeError if too little stack is left to run the request. */
export function checkStack(request: Request): void {
  check ??= compileCheck();
  check(request);
}
