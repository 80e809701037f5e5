import { expect, onTestFinished, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';

async function pausedServer() {
  const server = await createServer({ port: false });
  onTestFinished(() => server.close());
  server.db.set('key', 'old');
  const snapshot = await server.snapshot();
  server.db.set('key', 'new');
  await server.db.async.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
  return { server, flush: () => server.flush(), restore: () => server.restore(snapshot) };
}

test.each([
  ['flush', null],
  ['restore', 'old'],
] as const)('%s waits for the end of a pause', async (name, value) => {
  const { server, [name]: change } = await pausedServer();
  const changed = change().catch((error: unknown) => error);
  expect(server.db.get('key')).toBe('new');
  await server.db.async.call('CLIENT', 'UNPAUSE');
  expect(await changed).toBeUndefined();
  expect(server.db.get('key')).toBe(value);
});

test('a flush that waits is rejected when the server closes', async () => {
  const { server, flush } = await pausedServer();
  const flushed = flush().catch((error: unknown) => error);
  await server.close();
  expect(await flushed).toMatchObject({ code: 'SKEIN_SERVER_CLOSED' });
});
