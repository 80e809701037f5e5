import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test('replies that the sockets accept at once cause no evictions', async () => {
  const skeinOptions = { workers: 2, 'connection-routing': 'even' };
  const server = await servers.start({ command: SKEIN, options: { 'maxmemory-policy': 'allkeys-lru' }, skeinOptions });
  const clients = await Promise.all(Array.from({ length: 10 }, () => server.connect()));
  const [first] = clients;
  await first.must('SETRANGE', 'page', 30_000, 'x');
  const used = Number(/used_memory:(\d+)/.exec(String(await first.must('INFO', 'memory')))![1]);
  await first.must('CONFIG', 'SET', 'maxmemory', used + 10_000);
  const request = [['PING'], ['GET', 'page']];
  for (let round = 0; round < 100; round++) await Promise.all(clients.map((client) => client.pipeline(request)));
  expect(await first.must('INFO', 'stats')).toContain('evicted_keys:0');
});
