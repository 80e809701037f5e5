/**
 * A Jest test file (ES module), of which several copies run in one process. Jest may retain the modules of a finished
 * test file; this file forces that case by storing its servers in the outer global object. servers-reporter.cjs counts
 * the shared buffers that remain.
 */
import { runInThisContext } from 'node:vm';
import { createServer } from 'skein-server';
import Redis from 'skein-server/ioredis-mock';

const outside = runInThisContext('globalThis');
outside.kept ??= [];
outside.memories ??= [];
globalThis.SharedArrayBuffer = new Proxy(SharedArrayBuffer, {
  construct(Memory, args) {
    const memory = new Memory(...args);
    outside.memories.push(new WeakRef(memory));
    return memory;
  },
});

test('a server and a mock run commands, and only the server is closed afterwards', async () => {
  const [server, mock] = [await createServer(), new Redis()];
  outside.kept.push(server, server.db, mock);
  server.db.sadd('set', ['a', 'b']);
  expect(server.db.smembers('set')).toHaveLength(2);
  expect(await mock.multi().xadd('stream', '1-1', 'a', 'b').xinfo('STREAM', 'stream').exec()).toHaveLength(2);
  await server.close();
}, 180_000);
