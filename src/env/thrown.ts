/**
 * Tells what kind of error was thrown. `instanceof` cannot: Jest runs the server in a realm of its own, and errors of
 * Node.js and of compiled Lua code come from another one.
 */
import { isNativeError } from 'node:util/types';

/** Returns true for an Error of any realm. */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || isNativeError(thrown);
}

/** Returns the text of an error for the log, with its stack. */
export function stackOf(thrown: unknown): string {
  return isError(thrown) ? (thrown.stack ?? thrown.message) : String(thrown);
}

/** Returns true for a failure of a system call, such as a full disk. */
export function isSystemError(thrown: unknown): thrown is NodeJS.ErrnoException {
  return isError(thrown) && 'syscall' in thrown;
}

/** Returns true for the error with which the engine reports a full stack or a failed allocation. */
export function isRangeError(thrown: unknown): thrown is RangeError {
  return isError(thrown) && thrown.name === 'RangeError';
}

/** Returns true if the system has refused the memory for a buffer. */
export function isAllocationFailure(thrown: unknown): thrown is RangeError {
  return isRangeError(thrown) && thrown.message.includes('allocation failed');
}
