/** Requests that wait for a response, and their bodies, must not exhaust a small heap. */
import net from 'node:net';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from './http-server.ts';

const HEADERS = 'Host: localhost\r\nAuthorization: Bearer secret\r\n';
const BLOCKING = `GET /blpop/empty/0 HTTP/1.1\r\n${HEADERS}`;
const tinyChunks = (count: number) => `Transfer-Encoding: chunked\r\n\r\n${'1\r\nx\r\n'.repeat(count)}0\r\n\r\n`;

const servers = new HttpServers();
let server: HttpServer;
beforeAll(async () => {
  server = await servers.start({
    nodeOptions: ['--max-old-space-size=96'],
    options: { requirepass: 'secret' },
    skeinOptions: { workers: 1 },
  });
});
afterEach(async () => {
  expect((await server.ask('/ping', { headers: { Authorization: 'Bearer secret' } })).json).toEqual({ result: 'PONG' });
});
afterAll(() => servers.removeAll());

/** Sends raw bytes. Resolves with everything received until the server closed the connection. */
function raw(text: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = net.connect(server.port, '127.0.0.1', () => socket.write(text));
    let received = '';
    socket.on('data', (chunk) => (received += chunk));
    socket.on('close', () => resolve(received));
    // The server may close the connection with a reset.
    socket.on('error', () => {});
  });
}

test('many chunks in the body of the current request are accepted, because Node.js joins them', async () => {
  const head = `GET /blpop/empty/0.1 HTTP/1.1\r\n${HEADERS}Connection: close\r\n`;
  expect(await raw(head + tinyChunks(15_000))).toMatch(/{"result":null}$/);
});

test('a client is disconnected when too many chunks are queued in the bodies of later requests', async () => {
  const later = `POST /set/k HTTP/1.1\r\n${HEADERS}${tinyChunks(15_000)}`;
  expect(await raw(`${BLOCKING}\r\n${later.repeat(100)}`)).toBe('');
});

test('a queued body arrives intact, and its memory is released', async () => {
  const body = 'x'.repeat(200_000);
  const pair =
    `GET /blpop/empty/0.001 HTTP/1.1\r\n${HEADERS}\r\n` +
    `POST /append/waited HTTP/1.1\r\n${HEADERS}Content-Length: ${body.length}\r\n\r\n${body}`;
  const received = await raw(`${pair.repeat(40)}GET /ping HTTP/1.1\r\n${HEADERS}Connection: close\r\n\r\n`);
  expect(received).toContain(`{"result":${40 * body.length}}`);
});

test.each([
  ['without a Host header', 'GET / HTTP/1.1\r\n', 400],
  ['with an unknown expectation', 'GET / HTTP/1.1\r\nHost: a\r\nExpect: a\r\n', 417],
])('requests %s are rejected, and pipelining them without a login closes the connection', async (_, head, status) => {
  expect(await raw(`${head}Connection: close\r\n\r\n`)).toContain(`HTTP/1.1 ${status}`);
  expect((await raw(`${head}\r\n`.repeat(3000))).split('HTTP/1.1').length).toBeLessThan(100);
});

test('a small heap survives many unauthenticated clients that pipeline requests at the same moment', async () => {
  const requests = 'GET / HTTP/1.1\r\nHost:a\r\n\r\n'.repeat(2400);
  const sockets = Array.from({ length: 150 }, () => net.connect(server.port, '127.0.0.1').on('error', () => {}));
  const next = (socket: net.Socket, event: string) => new Promise((resolve) => socket.once(event, resolve));
  for (const socket of sockets) socket.write('GET /healthz HTTP/1.1\r\nHost:a\r\n\r\n');
  await Promise.all(sockets.map((socket) => next(socket, 'data')));
  // Stop the server while writing, so that it finds all sockets readable in a single event loop turn.
  server.process.signal('SIGSTOP');
  for (const socket of sockets) socket.write(requests);
  server.process.signal('SIGCONT');
  await Promise.all(sockets.map((socket) => next(socket, 'close')));
});

test('at the limit of unauthenticated connections, the oldest is closed and authenticated ones stay', async () => {
  const open = async (request: string): Promise<net.Socket> => {
    const socket = net.connect(server.port, '127.0.0.1').on('error', () => {});
    socket.write(request);
    // Also accept 'close': connections that arrive together can evict each other before their first response.
    await new Promise((resolve) => socket.once('data', resolve).once('close', resolve));
    return socket;
  };
  const unfinished = 'POST /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n';
  const user = await open(`GET /ping HTTP/1.1\r\n${HEADERS}\r\n`);
  const oldest = await open(unfinished);
  expect(oldest.destroyed).toBe(false);
  const others = await Promise.all(Array.from({ length: 400 }, () => open(unfinished)));
  await waitUntil('the oldest is closed', () => oldest.destroyed);
  expect(user.destroyed).toBe(false);
  for (const socket of [user, ...others]) socket.destroy();
});
