/** The slower code paths that a thread uses when the runtime lacks a Node.js internal. README.md explains each. */

export type Fallback = 'data-events' | 'tls-data-events' | 'stream-writes' | 'no-descriptors';

/** The fallbacks that this thread has used, reported by INFO. Code that takes a fallback must add it. */
export const fallbacksInUse = new Set<Fallback>();

/**
 * Creates the error for a missing Node.js internal that has no fallback. `purpose` completes the phrase "which is
 * needed …".
 */
export function missingPart(part: string, purpose: string): Error {
  return new Error(`this JavaScript runtime lacks ${part} of Node.js, which is needed ${purpose}`);
}
