/** Tests waiting for disk writes in an embedded server, whose clock can differ from the system clock. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { systemFileSystem } from '../../../src/env/file-system.ts';
import { waitUntil } from '../../support/wait-until.ts';

const DAY_MS = 86_400_000;
const SLOW_WRITE_MS = 1100;

async function startOneDayAhead() {
  const dir = mkdtempSync(join(tmpdir(), 'skein-disk-waits-'));
  const lines: string[] = [];
  const server = await createServer({ dir, log: (line) => lines.push(line) });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await server.close();
    rmSync(dir, { recursive: true });
  });
  await server.clock.advance(DAY_MS);
  return { server, lines };
}

test('a slow write is logged after the clock has been advanced', async () => {
  const { server, lines } = await startOneDayAhead();
  const { writeAt } = systemFileSystem;
  const write = vi.spyOn(systemFileSystem, 'writeAt').mockImplementationOnce((...args) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SLOW_WRITE_MS);
    return writeAt(...args);
  });
  await waitUntil('a write by this thread', async () => {
    await server.db.async.incr('n');
    return write.mock.calls.length > 0;
  });
  await waitUntil('the warning', () => lines.some((line) => line.includes('Slow disk (write)')));
  expect(lines.join('\n')).not.toMatch(/current \d{8}/);
});

test('aof_fsync_lag_ms shows unsynced writes after the clock has been advanced', async () => {
  const { server } = await startOneDayAhead();
  await waitUntil('a lag of less than a day', async () => {
    await server.db.async.incr('n');
    return /aof_fsync_lag_ms:[1-9]\d{0,6}\r/.test(String(await server.db.async.call('INFO', 'persistence')));
  });
});
