/**
 * Computes how many clients the open file limit (ulimit -n) allows. Some descriptors are reserved for the server
 * itself: for snapshots, and per shard for AOF rewrites.
 */
import type { Machine } from '../../env/machine.ts';

/**
 * The maximum number of rejected connections that may be open in addition to the clients (src/server/main/refusals.ts).
 */
export const MAX_REFUSED = 32;
/** The number of file descriptors that are reserved for the server. */
const RESERVED = 32 + MAX_REFUSED;
/** A rewrite opens the new increment of each shard, and first its old manifest and later its new base. */
const RESERVED_PER_SHARD = 2;
/** The number of file descriptors that a thread's event loop and its io_uring need. */
const FILES_PER_WORKER = 7;
const MAX_CLIENT_RECORDS = 1 << 20;

/** Returns the number of client records to reserve, which is enough for any later value of `maxclients`. */
export function clientCapacity(machine: Machine): number {
  return Math.min(machine.openFileLimit(), MAX_CLIENT_RECORDS);
}

/**
 * Returns the maximum number of simultaneous connections that the open file limit allows. `clients` is the current
 * number of connections, and `laterWorkers` the number of workers that may still be started.
 */
export function maxClients(machine: Machine, clients: number, shards: number, laterWorkers: number): number {
  const limit = machine.openFileLimit();
  if (limit === Number.POSITIVE_INFINITY) return MAX_CLIENT_RECORDS - RESERVED;
  const own = machine.openFiles() - clients + FILES_PER_WORKER * laterWorkers;
  return Math.max(Math.min(limit - own, MAX_CLIENT_RECORDS) - RESERVED - RESERVED_PER_SHARD * shards, 0);
}
