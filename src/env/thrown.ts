/**
 * Classifies thrown values without relying on `instanceof`, which fails across realms: Jest runs the server in its own
 * realm, while errors from Node.js and from compiled Lua code come from another.
 */
import { isNativeError } from 'node:util/types';

/** Returns true for an Error of any realm. */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || isNativeError(thrown);
}

/** Formats a thrown value for the log, including its stack trace if it has one. */
export function stackOf(thrown: unknown): string {
  return isError(thrown) ? (thrown.stack ?? thrown.message) : String(thrown);
}

/** Returns true for a failure of a system call, such as a full disk. */
export function isSystemError(thrown: unknown): thrown is NodeJS.ErrnoException {
  return isError(thrown) && 'syscall' in thrown;
}

/** Returns true for a RangeError, which V8 throws for a stack overflow or a failed allocation. */
export function isRangeError(thrown: unknown): thrown is RangeError {
  return isError(thrown) && thrown.name === 'RangeError';
}

/** Returns true for the RangeError of a failed buffer allocation. */
export function isAllocationFailure(thrown: unknown): thrown is RangeError {
  return isRangeError(thrown) && thrown.message.includes('allocation failed');
}
