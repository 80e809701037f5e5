/**
 * Commands run on the stack of the program that calls them. An overflow inside of one would leave a latch taken or data half changed, and end the
 * server. So a call that has too little stack left must fail before it begins.
 *
 * Filling the stack to measure it takes microseconds. But V8 checks on entry to a function that all of its variables would fit, also in optimized
 * code that has dropped them, because it may have to return to the interpreter. So a function with many unused variables is a check that costs
 * a few nanoseconds. server-db.test.ts shows that it works before and after optimization.
 */
import { runInThisContext } from 'node:vm';
import type { Request } from './request.ts';

/** 64 KiB of stack. V8 itself needs 40 KiB to compile a function at its first call. */
const VARIABLES = 8192;

/** Returns a function that throws V8's RangeError unless there is enough stack for a command. */
function compileCheck(): (request: Request) => void {
  const names = Array.from({ length: VARIABLES }, (_, i) => `v${i}`).join();
  // Variables that are never mentioned get no space. The call never runs, so optimized code has a way back to the interpreter there.
  return runInThisContext(
    `(function (request) { var ${names}; if (request.end < 0) request.clear(); return; ${names}; })`,
  );
}

let check: ReturnType<typeof compileCheck> | null = null;

/** Throws a RangeError if too little stack is left to run the request. */
export function checkStack(request: Request): void {
  check ??= compileCheck();
  check(request);
}
