import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { IpcConnection } from '../../../src/embedded/join/ipc-connection.ts';
import { ReplySplitter } from '../../../src/resp/reply-splitter.ts';

test('an IPC connection that cannot allocate memory for a reply closes and notifies its listener', () => {
  // Like a stream of ServerLink, this stream emits no 'close' event after its own destroy().
  const stream = new PassThrough({ emitClose: false });
  const closedAtChange: boolean[] = [];
  const wire = new IpcConnection(stream, {
    onPush: () => false,
    onChange: () => void closedAtChange.push(wire.isClosed),
  });
  stream.emit('data', Buffer.from('$5\r\nhe'));
  const add = vi.spyOn(ReplySplitter.prototype, 'add').mockImplementation(() => {
    throw new RangeError('Array buffer allocation failed');
  });
  onTestFinished(() => add.mockRestore());
  stream.emit('data', Buffer.from('llo\r\n'));
  expect(closedAtChange).toEqual([false, true]);
  expect([stream.destroyed, wire.replies]).toEqual([true, []]);
});
