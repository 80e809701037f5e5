import { expect, test } from 'vitest';
import { PROCESS, STATE } from '../../../../src/storage/shard/shared-memory.ts';
import { InProcess } from '../../commands/in-process.ts';

test('a server that shuts down queues writes, and rejects their EXEC', () => {
  const server = new InProcess();
  server.access.process[PROCESS.state] = STATE.shuttingDown;
  server.run('MULTI');
  expect(server.run('SET', 'k', 'v')).toBe('+QUEUED\r\n');
  expect(server.run('EXEC')).toMatch(/^-EXECABORT .* shutting down/);
  expect(server.run('EXISTS', 'k')).toBe(':0\r\n');
});
