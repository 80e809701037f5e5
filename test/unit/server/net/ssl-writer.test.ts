/** Tests how much data an SslWriter buffers for a client that does not read. */
import { expect, test } from 'vitest';
import type { SslConnection } from '../../../../src/env/tls/ssl-connection.ts';
import { SslWriter } from '../../../../src/server/net/tls/ssl-writer.ts';
import type { ClientSocket } from '../../../../src/server/net/transport.ts';

/**
 * Returns a writer with a fake cipher that passes data through unchanged and always has a TLS alert to send. The
 * underlying socket is full until `drain` is called.
 */
function setUp() {
  const sent: Buffer[] = [];
  const events: string[] = [];
  let onDrain = (): void => {};
  const below = {
    pendingBytes: 0,
    write(buf: Buffer, start: number, end: number): boolean {
      sent.push(buf.subarray(start, end));
      below.pendingBytes += end - start;
      return false;
    },
  };
  const createWriter = (callback: () => void) => {
    onDrain = callback;
    return below;
  };
  const ssl = {
    encrypt: (buf: Buffer, start: number, end: number, into: Buffer, at: number) => buf.copy(into, at, start, end),
    takeOutput: () => Buffer.from('alert'),
  };
  const writer = new SslWriter(
    { isDestroyed: false, createWriter } as unknown as ClientSocket,
    ssl as unknown as SslConnection,
    { soon: () => events.push('soon') },
    { onDrain: () => events.push('drained'), onSweep() {}, destroy: () => events.push('destroyed') },
  );
  const drain = (): void => {
    below.pendingBytes = 0;
    onDrain();
  };
  return { writer, sent, events, drain };
}

test('output is encrypted only as fast as the kernel accepts it, and pending TLS records stay intact', () => {
  const { writer, sent, events, drain } = setUp();
  const pieces = [Buffer.alloc(300_000, 'abcdefg'), Buffer.from('last')];
  expect(pieces.map((piece) => writer.write(piece, 0, piece.length))).toEqual([false, true]);
  expect([sent.length, writer.pendingBytes]).toEqual([1, 300_004]);
  while (writer.pendingBytes > 0) drain();
  expect(Buffer.concat(sent).equals(Buffer.concat(pieces))).toBe(true);
  expect(events).toEqual(['drained']);
});

test('sendOwnRecords fails once a client has left 16 TLS alerts unread', () => {
  const { writer } = setUp();
  expect(Array.from({ length: 20 }, () => writer.sendOwnRecords()).indexOf(false)).toBe(16);
});

test.each([
  [0, 30],
  [49_149, 49_152],
])('ten records raise the allowance of unread TLS KeyUpdate responses from %i to %i', (before, credit) => {
  const { writer, drain } = setUp();
  writer.keyUpdateCredit = before;
  for (let i = 0; i < 10; i++) {
    writer.write(Buffer.from('x'), 0, 1);
    drain();
  }
  expect(Array.from({ length: credit + 20 }, () => writer.sendOwnRecords()).indexOf(false)).toBe(credit + 16);
});
