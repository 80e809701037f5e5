/** Formats the crash report that is logged when a bug or a signal terminates the process. */
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER } from '../../storage/shard/shared-memory.ts';

/**
 * Returns the crash report. `error` is a one-line description, optionally followed by the stack trace of the failing
 * thread. The report has no stacks of other threads, because Node.js does not expose them.
 */
export function crashReport(error: string, access: ShardAccess, nowMs: number): string {
  const [what, ...stack] = error.split('\n');
  const threads = access.owners
    .running()
    .map(
      (worker) =>
        `worker ${worker}: last event loop iteration ${access.heartbeats.ageMs(FIRST_WORKER + worker, nowMs)} ms ago`,
    );
  const held = access.latches.flatMap((latch, shard) =>
    latch.holder() === 0 ? [] : [`shard ${shard}: latch held by thread ${latch.holder()}`],
  );
  return [
    `=== ${what}`,
    '------ STACK TRACE ------',
    ...(stack.length === 0 ? ['(not known)'] : stack),
    '------ THREADS ------',
    ...threads,
    ...held,
    '------ END OF REPORT ------',
  ].join('\n');
}
