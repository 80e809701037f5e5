/** The WebSocket of the dashboard's console, with a client that writes its own frames. */
import { once } from 'node:events';
import net from 'node:net';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from './http-server.ts';

const FINAL_TEXT = 0x81;
const CLOSE_FRAME = '\x88\x00';
const MASK = [1, 2, 3, 4];

const servers = new HttpServers();
const sockets: net.Socket[] = [];
let server: HttpServer;
let client: RespClient;

beforeAll(async () => {
  server = await servers.start({ config: 'user ann on >secret ~app:* +@all' });
  client = await server.process.connect();
});
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await untilClients('connected_clients:1');
});
afterAll(() => servers.removeAll());

function untilClients(field: string): Promise<void> {
  return waitUntil(field, async () => String(await client.must('INFO', 'clients')).includes(`\n${field}\r`));
}

function handshake(login = 'ann:secret', changes: Record<string, string | undefined> = {}): string {
  const headers = Object.entries({
    Host: 'localhost',
    Origin: 'http://localhost',
    Connection: 'Upgrade',
    Upgrade: 'websocket',
    'Sec-WebSocket-Version': '13',
    'Sec-WebSocket-Key': 'dGhlIHNhbXBsZSBub25jZQ==',
    'Sec-WebSocket-Protocol': `skein-console, ${Buffer.from(login).toString('base64url')}`,
    ...changes,
  }).filter(([, value]) => value !== undefined);
  return `GET /console HTTP/1.1\r\n${headers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`;
}

/** Returns a masked frame. `first` is the first byte of its header. */
function frame(first: number, text: string): Buffer {
  const length = text.length < 126 ? [0x80 | text.length] : [0xfe, text.length >> 8, text.length & 255];
  return Buffer.from([first, ...length, ...MASK, ...Buffer.from(text).map((byte, i) => byte ^ MASK[i % 4])]);
}

/** Sends `request`, and waits for the first response. `rest` resolves with the later bytes when the socket closes. */
async function connect(request = handshake()): Promise<{ socket: net.Socket; head: string; rest: Promise<string> }> {
  const socket = net.connect(server.port, '127.0.0.1').setEncoding('latin1');
  sockets.push(socket);
  // The server may close the connection with a reset.
  socket.on('error', () => {});
  socket.write(request);
  const [head] = await once(socket, 'data');
  let received = '';
  socket.on('data', (chunk) => (received += chunk));
  return { socket, head, rest: new Promise((resolve) => socket.on('close', () => resolve(received))) };
}

test('joins fragments, answers a ping, and runs the commands as the user of the handshake', async () => {
  const { socket, head, rest } = await connect();
  // The key and this value are the example of RFC 6455.
  expect(head).toContain('Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=');
  const frames = [frame(0x01, '[["GET",'), frame(0x89, 'hi'), frame(0x80, '"other"]]'), frame(FINAL_TEXT, 'cancel')];
  for (const byte of Buffer.concat(frames)) socket.write(Buffer.of(byte));
  expect(await rest).toBe(`\x8a\x02hi\x82\x28-NOPERM No permissions to access a key\r\n${CLOSE_FRAME}`);
});

test('a cancellation that races with a push loses no element', async () => {
  for (let round = 0; round < 40; round++) {
    const { socket, rest } = await connect();
    socket.write(frame(FINAL_TEXT, '[["BLPOP","app:jobs",0]]'));
    await untilClients('blocked_clients:1');
    const steps = [() => client.must('RPUSH', 'app:jobs', 'one'), () => socket.write(frame(FINAL_TEXT, 'cancel'))];
    await Promise.all((round % 2 === 0 ? steps : steps.reverse()).map((step) => step()));
    const delivered = Number((await rest).includes('one'));
    expect(delivered + Number(await client.must('DEL', 'app:jobs'))).toBe(1);
  }
});

test.each([
  ['a wrong password', handshake('ann:wrong'), 401],
  ['another origin', handshake('ann:secret', { Origin: 'http://other.example' }), 403],
  ['an opaque origin', handshake('default:', { Origin: 'null' }), 403],
  ['a public name and no password', handshake('default:', { Host: 'a.example', Origin: 'http://a.example' }), 403],
  ['no origin', handshake('default:', { Origin: undefined }), 400],
  ['another subprotocol', handshake('default:', { 'Sec-WebSocket-Protocol': 'chat' }), 400],
])('refuses a handshake with %s', async (_, request, status) => {
  expect((await connect(request)).head).toMatch(`HTTP/1.1 ${status} `);
});

test.each([
  ['an unmasked frame', Buffer.from('\x81\x02[]', 'latin1')],
  ['a frame with a 64-bit length', Buffer.of(FINAL_TEXT, 0xff, 0, 0, 0, 1, 0, 0, 0, 0)],
  ['too many fragments', Buffer.concat([frame(0x01, '['), ...Array(70).fill(frame(0x00, ' '.repeat(1000)))])],
])('disconnects a client that sends %s', async (_, bytes) => {
  const { socket, rest } = await connect();
  socket.write(bytes);
  expect(await rest).toBe('');
});

test('reports a message that contains no commands', async () => {
  const { socket, rest } = await connect();
  socket.write(frame(FINAL_TEXT, '{'));
  expect(await rest).toContain('ERR the body must be a JSON array of commands');
});

test('disconnects a client whose handshake follows an unanswered request', async () => {
  const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer any\r\n\r\n`;
  const { socket, rest } = await connect(get('/ping'));
  socket.write(get('/blpop/empty/0') + handshake());
  expect(await rest).toBe('');
});

test('other requests that offer an upgrade are answered over HTTP/1.1', async () => {
  const headers = { Authorization: 'Bearer any', Connection: 'Upgrade', Upgrade: 'h2c' };
  expect((await server.ask('/ping', { headers })).json).toEqual({ result: 'PONG' });
});
