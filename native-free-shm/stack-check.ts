/**
 * Checks the free stack before an operation starts on the stack of an application or a script. A stack overflow inside
 * an operation would leave a latch held or shared memory half modified.
 *
 * Measuring the free stack by recursion takes microseconds. However, V8 checks on function entry that the whole
 * interpreter frame fits, even in optimized code that does not use it, because the code may be deoptimized. Calling a
 * function with a huge frame is therefore a stack check that costs nanoseconds.
 */
import { runInThisContext } from 'node:vm';

/**
 * The stack that an operation may use, including the 40 KiB that V8 needs to compile a function on its first call. Some
 * V8 compilers count the frame twice, and a main thread has less than 1 MiB, so this limit cannot grow much.
 */
export const OPERATION_STACK_BYTES = 320 * 1024;

/** Always contains 0, which a compiler cannot know. */
const zero = new Int32Array(1);

function compileCheck(): (zero: Int32Array) => void {
  // Build the frame from the arguments of an unreachable call. They occupy frame slots but generate no code, and
  // compile much faster than local variables.
  const frame = `do return; while (zero(${'0,'.repeat(OPERATION_STACK_BYTES / 8)}));`;
  // `fill` is never called, so the optimized code contains a deoptimization point there.
  return runInThisContext(`(function (zero) { if (zero[0] !== 0) zero.fill(0); ${frame} })`);
}

const checks: ReturnType<typeof compileCheck>[] = [];
const CHECK_ARGUMENTS = [zero];

/** Throws V8's RangeError unless OPERATION_STACK_BYTES of stack are left. */
export function checkStack(): void {
  // Hide the target of the call from the compiler. Inlining would move the check to the entry of a caller, outside of
  // its try block.
  Reflect.apply((checks[zero[0]] ??= compileCheck()), undefined, CHECK_ARGUMENTS);
}

/** Returns false if `checkStack` would throw. */
export function hasStack(): boolean {
  try {
    checkStack();
    return true;
  } catch {
    return false;
  }
}
