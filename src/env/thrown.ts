/**
 * Classifies thrown values without relying on `instanceof`, which fails across realms: Jest runs the server in its own
 * realm, while errors from Node.js and from compiled Lua code come from another.
 */

/** Returns true for an Error of any realm. */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || Error.isError(thrown);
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

// ---- the exit for lack of memory (rule "refuse or exit")

/** The start of the log line with which a process exits for lack of memory. */
export const OUT_OF_MEMORY = 'Out of memory, exiting: ';

/** The failure of an allocation that the server cannot do without. No code may handle it or turn it into a reply. */
export class FatalAllocationError extends Error {}

/**
 * Returns a FatalAllocationError if `thrown` is an allocation failure, and otherwise `thrown` itself. `purpose` tells
 * the operator what the memory was for.
 */
export function fatalIfRefused(purpose: string, thrown: unknown): unknown {
  if (!isAllocationFailure(thrown)) return thrown;
  return new FatalAllocationError(`${OUT_OF_MEMORY}the system refused an allocation for ${purpose}`, { cause: thrown });
}

/** Runs `allocate`, whose memory the server cannot do without. See `fatalIfRefused`. */
export function mustAllocate<T>(purpose: string, allocate: () => T): T {
  try {
    return allocate();
  } catch (error) {
    throw fatalIfRefused(purpose, error);
  }
}

/**
 * Returns the log line for the exit if `thread` has failed for lack of memory, and otherwise null. `thrown` may be the
 * copy of an error of another thread.
 */
export function outOfMemoryLine(thread: string, thrown: unknown): string | null {
  if (!isError(thrown)) return null;
  if (thrown.message.startsWith(OUT_OF_MEMORY)) return thrown.message;
  // Node.js terminates a worker thread with this code both if its heap is full and if V8 cannot allocate a buffer.
  if ('code' in thrown && thrown.code === 'ERR_WORKER_OUT_OF_MEMORY')
    return `${OUT_OF_MEMORY}the heap of ${thread} is full, or the system refused it an allocation`;
  return isAllocationFailure(thrown) ? `${OUT_OF_MEMORY}the system refused an allocation in ${thread}` : null;
}
