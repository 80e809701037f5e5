import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { systemMemory } from '../../../native-free-shm/available-memory.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';

test('an embedded server that gets no memory for a record stops, and keeps its acknowledged writes', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-memory-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const lines: string[] = [];
  const options = { dir, port: false, 'durability-rule': 'cache* none' } as const;
  const server = await createServer({ ...options, log: (line) => lines.push(line) });
  server.db.set('acknowledged', 'yes');
  server.db.rpush('cache{a}', Buffer.alloc(9 * 2 ** 20));
  const hasBuffers = vi.spyOn(systemMemory, 'hasBuffers').mockImplementation((_, isAhead) => isAhead);
  onTestFinished(() => hasBuffers.mockRestore());
  expect(() => server.db.rename('cache{a}', 'kept{a}')).toThrow(/failed/);
  expect(() => server.db.get('acknowledged')).toThrow();
  await expect(server.closed).rejects.toThrow(/^Out of memory, exiting: .* for the record of a write/);
  expect(lines.join('')).not.toMatch(/BUG|===/);
  hasBuffers.mockRestore();

  await using again = await createServer(options);
  expect(again.db.get('acknowledged')).toBe('yes');
  expect(again.db.exists('kept{a}')).toBe(0);
});
