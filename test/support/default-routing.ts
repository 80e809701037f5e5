/**
 * Decides which test files run their servers with the default routing: about half of them, chosen by a hash of the
 * name. With the default routing, one worker serves the light load of a test, as it would in production. The other
 * files spread their connections over all workers (`connection-routing even`) to expose races.
 *
 * With a new seed, as in `.ci/full`, a random half of the former files spreads its connections too. So every file runs
 * in that mode every other night.
 */
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';

/** These files test interactions between workers. With the default routing they would pass without testing anything. */
const BETWEEN_WORKERS = [
  /\/e2e\/(checkers|crash|faults|fuzz|soak|versions)\//,
  /\/clients\/(blocking|cache-after-write|client-limits|hot-keys|pause-and-slowlog|pubsub|reply-limits|scripts)\./,
  /\/clients\/(disconnects|stale-cache|users-over-threads)\./,
  /\/server\/(busy-scripts|connection-routing|memory-rule-changes|process-end|socket-passage|stuck-threads)\./,
  /\/server\/(tls-settings|worker-pool)\./,
  /\/raft\/(deposed-leader|random-entries|relayed-commands|uncommitted-stream)\./,
  /\/(change-feed|failing-masters|metrics|node-commands|random-commands|slot-clients|vector-set-clients)\./,
];

export function hasDefaultRouting(testFile: string): boolean {
  const hash = crc32(basename(testFile));
  const seed = process.env['PROPERTY_SEED'];
  if (seed !== undefined && ((hash >>> 2) + Number(seed)) % 2 === 1) return false;
  return (hash & 2) === 0 && !BETWEEN_WORKERS.some((pattern) => pattern.test(testFile));
}
