/** Checks that a worker exits only when it has no state that would be lost with its thread. */
import { expect, test } from 'vitest';
import { endIfIdle } from '../../../../src/server/worker/worker-end.ts';
import type { WorkerThread } from '../../../../src/server/worker/worker-thread.ts';
import { FIRST_WORKER } from '../../../../src/storage/shard/shared-memory.ts';
import { InProcess } from '../../commands/in-process.ts';

/**
 * Asks the worker of an in-process server to exit, as if its clients had disconnected. Returns true if the worker
 * exits.
 */
function ends(inProcess: InProcess): boolean {
  const { access, server } = inProcess;
  let hasEnded = false;
  endIfIdle({
    access,
    server,
    cleanup: server.cleanup,
    pushes: server.pushes,
    counters: server.ownCounters,
    dispatcher: inProcess.parts().dispatcher,
    start: { worker: 0, thread: FIRST_WORKER },
    clientRecords: { countOf: () => 0 },
    localExpiries: { isEmpty: true },
    featureParts: [],
    durability: { drainAll() {} },
    doorbell: { close() {} },
    transport: { close() {} },
    sslServer: { close() {} },
    control: { send() {} },
    host: { exit: () => (hasEnded = true) },
  } as unknown as WorkerThread);
  return hasEnded;
}

test('a worker does not exit until the pages of its snapshot copies are returned to the pool', () => {
  const server = new InProcess({ journalled: false });
  const { cleanup, readViews } = server.server;
  const [{ arena }] = server.access.spaces;
  const reader = server.connect();
  server.run('RPUSH', 'list', 'old');
  server.runAs(reader, 'CLIENT', 'SNAPSHOT', 'ON');
  server.run('RPUSH', 'list', 'new');
  expect(server.runAs(reader, 'LLEN', 'list')).toBe(':1\r\n');
  server.runAs(reader, 'CLIENT', 'SNAPSHOT', 'OFF');
  while (!cleanup.isDone) cleanup.work();
  const { usedBytes } = arena.pool.sizes();
  expect(ends(server)).toBe(false);
  readViews.sweep();
  expect(arena.pool.sizes().usedBytes).toBeLessThan(usedBytes);
  expect(ends(server)).toBe(true);
});
