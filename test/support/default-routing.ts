/**
 * Decides which test files run their servers with the default routing: about half of them, chosen by a hash of the
 * name. With the default routing, one worker serves the light load of a test, as it would in production. The other
 * files spread their connections over all workers (`connection-routing even`) to expose races.
 *
 * `node test/support/default-routing.ts` prints the files that use the default routing. `.ci/full` runs them a second
 * time with `connection-routing even`.
 */
import { globSync } from 'node:fs';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import { PROJECT_DIRECTORY } from './server-command.ts';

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
  return (crc32(basename(testFile)) & 2) === 0 && !BETWEEN_WORKERS.some((pattern) => pattern.test(testFile));
}

if (import.meta.main) {
  // The excluded directories start no server process, or only embedded servers, or servers with one worker or default
  // settings. Rerunning them would test nothing new.
  const files = globSync('test/{compat,deploy,e2e/!(attach|budgets|life-cycle|toolchains)}/*.test.ts', {
    cwd: PROJECT_DIRECTORY,
  });
  console.log(files.filter(hasDefaultRouting).join('\n'));
}
