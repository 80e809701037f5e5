import type { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { SocketWriter } from '../../../../src/server/net/socket-writer.ts';

test('short outputs for a client that does not read share writes, and arrive in order', () => {
  const writes: { bytes: Buffer; done: () => void }[] = [];
  const socket = {
    _handle: null,
    writableLength: 1,
    write: (bytes: Buffer, done: () => void) => writes.push({ bytes, done }),
  };
  let drains = 0;
  const writer = new SocketWriter(socket as unknown as Socket, () => drains++);
  const pieces = Array.from({ length: 50_000 }, (_, i) => Buffer.from(`${i},`.repeat(i % 9000 === 0 ? 80_000 : 1)));
  for (const piece of pieces) writer.write(piece, 0, piece.length);
  expect(writer.pendingBytes).toBe(Buffer.concat(pieces).length);
  for (const { done } of writes) done();
  expect(writes.length).toBeLessThan(100);
  expect(Buffer.concat(writes.map(({ bytes }) => bytes)).equals(Buffer.concat(pieces))).toBe(true);
  expect([writer.pendingBytes, drains]).toEqual([0, 1]);
});
