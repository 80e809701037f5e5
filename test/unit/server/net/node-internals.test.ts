/**
 * Checks that when the runtime lacks a Node.js internal, the server either uses a fallback and reports it, or throws an
 * error that names the missing internal.
 */
import { once } from 'node:events';
import net from 'node:net';
import type { TLSSocket } from 'node:tls';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { fallbacksInUse } from '../../../../src/server/net/node-internals/fallbacks.ts';
import { socketFd, takeHandle } from '../../../../src/server/net/node-internals/handles.ts';
import { certificateError } from '../../../../src/server/net/node-internals/tls-accepting.ts';
import { decryptInto, decryptNow } from '../../../../src/server/net/node-internals/tls-reading.ts';
import { listenInTwoSteps } from '../../../../src/server/net/node-internals/unix-binding.ts';
import { writeHandleBelow, writeHandleOf } from '../../../../src/server/net/node-internals/write-requests.ts';

const FOREIGN = { destroyed: false } as TLSSocket;

beforeEach(() => fallbacksInUse.clear());

test('a socket of this Node.js needs no fallback, also after it has closed', async () => {
  const server = net.createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  await once(socket, 'connect');
  expect(writeHandleOf(socket)).not.toBeNull();
  await once(socket.destroy(), 'close');
  expect(writeHandleOf(socket)).toBeNull();
  expect([...fallbacksInUse]).toEqual([]);
});

test.each([writeHandleOf, writeHandleBelow])('without a handle, writes go through the stream', (find) => {
  expect(find(FOREIGN)).toBeNull();
  expect([...fallbacksInUse]).toEqual(['stream-writes']);
});

test('without a handle, TLS is read through events', () => {
  expect(decryptInto(FOREIGN, Buffer.alloc(8), () => true)).toBe(false);
  expect(decryptNow(FOREIGN, Buffer.alloc(8))).toBe(0);
  expect([...fallbacksInUse]).toEqual(['tls-data-events']);
});

test('without a handle, a socket has no descriptor and cannot be passed on', () => {
  expect(socketFd(FOREIGN)).toBe(-1);
  expect([...fallbacksInUse]).toEqual(['no-descriptors']);
  expect(() => takeHandle(FOREIGN)).toThrow('lacks the handles of Node.js');
});

test('a certificate that cannot be checked is refused', () => {
  expect(certificateError(FOREIGN)?.message).toContain('lacks ssl.verifyError');
});

test('listening on a Unix socket fails if unixsocketperm cannot be applied before it listens', () => {
  const prepare = vi.fn();
  expect(() => listenInTwoSteps({} as net.Server, 'unused', prepare)).toThrow('needed for unixsocketperm');
  expect(prepare).not.toHaveBeenCalled();
});
