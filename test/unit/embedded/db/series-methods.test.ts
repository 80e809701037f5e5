/** The methods of `server.db` for time series. */
import { expect, onTestFinished, test } from 'vitest';
import { createServer } from '../../../../src/embedded/embedded-server.ts';

test('tsMrange sends the keyword between the label and the reducer of `groupby`', async () => {
  const server = await createServer({ port: false, shards: 2 });
  onTestFinished(() => server.close());
  const { db } = server;
  for (const value of [1, 2]) db.tsAdd(`heat:${value}`, 10, value, { labels: [['room', 'hall']] });
  expect(db.tsMrange('-', '+', 'room=hall', { groupby: { label: 'room', reducer: 'sum' } })).toMatchObject([
    { key: 'room=hall', samples: [{ timestamp: 10, value: 3 }], sources: ['heat:1', 'heat:2'] },
  ]);
});
