/**
 * Computes how many clients the system's limit of open files (ulimit -n) allows. Clients must leave files for the
 * server: for snapshots, and for each shard when the journal is rewritten.
 */
import { readdirSync, readFileSync } from 'node:fs';

/** The number of refused connections that may be open beside the clients (src/server/main/refusals.ts). */
export const MAX_REFUSED = 32;
/** The number of files that are reserved for the server. */
const RESERVED = 32 + MAX_REFUSED;
const RESERVED_PER_SHARD = 2;
/** The number of files that a thread's event loop and its io_uring need. */
const FILES_PER_WORKER = 7;
const MAX_CLIENT_RECORDS = 1 << 20;

/** Returns how many files this process may have open, or Infinity if that is unknown. */
export function openFileLimit(): number {
  try {
    const found = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'));
    return found === null ? Number.POSITIVE_INFINITY : Number(found[1]);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

/** Returns the number of client records that a server needs, whatever `maxclients` is set to later. */
export function clientCapacity(): number {
  return Math.min(openFileLimit(), MAX_CLIENT_RECORDS);
}

/**
 * Returns the maximum number of simultaneous connections. `clients` is their current number. `laterWorkers` may still
 * start.
 */
export function maxClients(clients: number, shards: number, laterWorkers: number): number {
  const limit = openFileLimit();
  if (limit === Number.POSITIVE_INFINITY) return MAX_CLIENT_RECORDS - RESERVED;
  const own = readdirSync('/proc/self/fd').length - clients + FILES_PER_WORKER * laterWorkers;
  return Math.max(Math.min(limit - own, MAX_CLIENT_RECORDS) - RESERVED - RESERVED_PER_SHARD * shards, 0);
}
