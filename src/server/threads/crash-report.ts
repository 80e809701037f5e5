/** The log entry for a process that ends because of a bug or a signal. */
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER } from '../../storage/shard/shared-memory.ts';

/**
 * Returns the text of the report. `error` says what happened, followed by the stack of the thread in which it happened,
 * if that is known. Node.js shows no thread the stack of another one.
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
