import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import { Snapshots } from '../../../../src/server/persistence/snapshots.ts';
import { waitUntil } from '../../../support/wait-until.ts';

test('an idle server does not rewrite its AOF, however low the limits are', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-saving-'));
  const limits = { 'auto-aof-rewrite-min-size': 0, 'auto-aof-rewrite-percentage': 10 };
  const server = await createServer({ dir, shards: 4, ...limits });
  onTestFinished(async () => {
    await server.close();
    rmSync(dir, { recursive: true });
  });
  // Each step runs the periodic tasks.
  for (let step = 0; step < 5; step++) {
    await server.clock.advance(1000);
    await waitUntil('the end of a rewrite', () => String(server.db.call('INFO')).includes('aof_rewrite_in_progress:0'));
  }
  // The first rewrite gives the shards their base files.
  expect(server.db.call('INFO', 'persistence')).toMatch(/aof_rewrites:[01]\r/);
});

test('a save point waits while a Raft member is behind, instead of failing', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-saving-'));
  const server = await createServer({ dir, appendonly: false, save: '1 1' });
  const isBehind = vi.spyOn(Snapshots.prototype, 'isBehind', 'get').mockReturnValue(true);
  const save = vi.spyOn(Snapshots.prototype, 'save');
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await server.close();
    rmSync(dir, { recursive: true });
  });
  server.db.set('key', 'value');
  await server.clock.advance(2000);
  expect(save).not.toHaveBeenCalled();
  isBehind.mockReturnValue(false);
  await server.clock.advance(200);
  expect(save).toHaveBeenCalledOnce();
});
