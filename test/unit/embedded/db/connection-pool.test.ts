import { expect, test } from 'vitest';
import { ConnectionPool, type PooledConnection } from '../../../../src/embedded/db/connection-pool.ts';
import type { Request } from '../../../../src/embedded/db/request.ts';

test('a dedicated connection is reused after a request could not be sent', async () => {
  let opened = 0;
  const refusal = new RangeError('Array buffer allocation failed');
  const pool = new ConnectionPool<PooledConnection>(() => {
    opened++;
    const runAsync = (): never => {
      throw refusal;
    };
    return { isClosed: false, isIdle: true, onIdle() {}, runAsync, subscribe: runAsync, close() {} };
  });
  for (let i = 0; i < 3; i++)
    await expect(pool.runAsync({ db: 0 } as Request, new AbortController().signal)).rejects.toBe(refusal);
  expect(opened).toBe(1);
});
