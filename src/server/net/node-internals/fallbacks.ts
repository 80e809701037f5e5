/** The slower ways that this thread takes because the runtime lacks a private part. README.md explains each. */

export type Fallback = 'data-events' | 'tls-data-events' | 'stream-writes' | 'no-descriptors' | 'descriptor' | 'relay';

/** Whoever takes a fallback adds it. INFO shows them. */
export const fallbacksInUse = new Set<Fallback>();

/** Returns the error for a private part that has no fallback. `purpose` completes "which is needed …". */
export function missingPart(part: string, purpose: string): Error {
  return new Error(`this JavaScript runtime lacks ${part} of Node.js, which is needed ${purpose}`);
}
