/**
 * Threads cost memory, so they start only when they are needed. `npm run bench -- footprint` measures what an idle
 * server costs.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from '../clients/client-shapes.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const nameOf = (pid: number) => (thread: string) => readFileSync(`/proc/${pid}/task/${thread}/comm`, 'utf8').trim();

test.skipIf(serverUnderTest().kind === 'stock' || process.platform !== 'linux')(
  'sync threads start only when clients wait for the sync of several files',
  async () => {
    const server = await startShape(servers, SHAPES[0], { options: { appendonly: 'yes', appendfsync: 'always' } });
    const threads = () => readdirSync(`/proc/${server.pid}/task`).map(nameOf(server.pid)).sort();
    const client = await server.connect();
    await client.must('SET', 'k', 'v');
    expect(threads()).toContain('skein-journal');
    expect(threads()).not.toContain('skein-sync-0');
    await waitUntil('a sync lane', async () => {
      await client.must('MSET', ...Array.from({ length: 20 }, (_, n) => [`k${n}`, n]).flat());
      return threads().includes('skein-sync-0');
    });
    expect(await server.stop()).toEqual({ code: 0, signal: null });
  },
);
