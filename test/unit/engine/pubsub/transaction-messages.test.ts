import { expect, onTestFinished, test, vi } from 'vitest';
import { systemMemory } from '../../../../native-free-shm/available-memory.ts';
import { TransactionMessages } from '../../../../src/engine/pubsub/transaction-messages.ts';

test('a message that gets no memory leaves nothing behind, and the other messages are published', () => {
  const published: string[][] = [];
  const registry = {
    publish: (_isShard: boolean, _log: unknown, buf: Buffer, ...[name, nameEnd, start, end]: number[]) =>
      published.push([buf.toString('latin1', name, nameEnd), buf.toString('latin1', start, end)]),
  };
  const messages = new TransactionMessages(null as never, registry as never);
  const add = (text: string) => messages.add(false, Buffer.from(`c${text}`), 0, 1, 1, 1 + text.length);
  const hasBuffers = vi.spyOn(systemMemory, 'hasBuffers').mockReturnValue(false);
  onTestFinished(() => hasBuffers.mockRestore());
  add('before');
  expect(() => add('x'.repeat(9 * 2 ** 20))).toThrow(/allocation failed/);
  add('after');
  messages.release();
  expect(published).toEqual([
    ['c', 'before'],
    ['c', 'after'],
  ]);
});
