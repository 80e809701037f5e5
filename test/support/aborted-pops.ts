/** Checks that aborting a call of `db.async` loses no element of a queue. */
import { expect } from 'vitest';
import type { AsyncDb, Db } from '../../src/embedded/db/db-api.ts';
import { nextIteration } from '../../src/env/pauses.ts';

/** The ways to pop from the list `jobs`. Each resolves with the element, or with null. */
export const POPS: readonly ((db: AsyncDb) => Promise<unknown>)[] = [
  async (db) => (await db.blpop('jobs', 0))!.element,
  (db) => db.lpop('jobs'),
  async (db) => (await db.multi().lpop('jobs').exec())[0],
  (db) => db.eval("return redis.call('LPOP', KEYS[1])", ['jobs']),
];

/** Aborts each kind of pop on `consumer` at several stages, while `producer` pushes one element. */
export async function expectAbortsToLoseNothing(consumer: Db, producer: Db): Promise<void> {
  for (const pop of POPS)
    for (const pushed of ['before the pop', 'before the abort', 'after the abort'])
      for (const iterations of [0, 1, 3]) {
        const controller = new AbortController();
        const view = consumer.async.withSignal(controller.signal);
        // Open the connection first, so that the pop is sent at once.
        producer.rpush('jobs', 'first');
        await pop(view);
        if (pushed === 'before the pop') producer.rpush('jobs', 'job');
        const popped = pop(view).catch((error) => (error === 'enough' ? null : error));
        for (let i = 0; i < iterations; i++) await nextIteration();
        if (pushed === 'before the abort') producer.rpush('jobs', 'job');
        controller.abort('enough');
        if (pushed === 'after the abort') producer.rpush('jobs', 'job');
        const found = [await popped, producer.lpop('jobs')].filter((job) => job !== null);
        expect(found, `${pop}, pushed ${pushed}, aborted after ${iterations} iterations`).toEqual(['job']);
      }
}
