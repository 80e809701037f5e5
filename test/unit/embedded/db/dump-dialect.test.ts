import { expect, onTestFinished, test } from 'vitest';
import { startInThisThread } from '../../../../src/embedded/embedded-server.ts';

test('DUMP obeys dump-dialect outside of a transaction, where the context has no session', async () => {
  const server = await startInThisThread({ port: false, 'dump-dialect': 'redis-7' });
  onTestFinished(() => server.close());
  const { db } = server;
  db.hset('key', 'field', 'value');
  db.call('HEXPIRE', 'key', 100_000, 'FIELDS', 1, 'field');
  db.call('RESTORE', 'copy', 0, db.dump('key')!);
  // Redis 7 has no expiry times for hash fields.
  expect(db.call('HTTL', 'copy', 'FIELDS', 1, 'field')).toEqual([-1]);
});
