/** Checks what a snapshot leaves behind in its thread, which stays for the next one. */
import { expect, test, vi } from 'vitest';
import { LastView, LONG_BUFFER_BYTES } from '../../../../native-free-shm/bytes.ts';
import { InProcess } from '../../commands/in-process.ts';
import { must, save } from '../../storage/files/stored-state.ts';

test('no cached view keeps the buffers of a huge element alive', () => {
  const server = new InProcess();
  must(server, 'HSET', 'hash', 'field', Buffer.alloc(2 * LONG_BUFFER_BYTES, 'abc'));
  const cached = vi.spyOn(LastView.prototype, 'of');
  save(server);
  const { calls, contexts, results } = cached.mock;
  const long = calls.flatMap(([bytes], i) =>
    bytes.length > LONG_BUFFER_BYTES && bytes.buffer instanceof ArrayBuffer ? [i] : [],
  );
  expect(long).not.toEqual([]);
  for (const i of long) expect((contexts[i] as LastView).of(calls[i][0]) === results[i].value).toBe(false);
  cached.mockRestore();
});
