/** What scale.ts asks of the workers (inner-load.ts). */

export const KEYS = 1_000_000;
/** A turn has a pipeline of each connection. */
export const CONNECTIONS = 16;
export const PIPELINE = 16;

/**
 * `get` and `set` answer with commands per second. `watch` answers with the share of time in which another worker holds
 * a latch.
 */
export interface Plan {
  readonly task: 'get' | 'set' | 'watch';
  readonly ms: number;
}

/** Returns the name of the socket on which a worker takes plans. */
export function socketName(worker: number): string {
  return `load-${worker}.sock`;
}
