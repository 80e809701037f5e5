/**
 * Malformed, huge and slow requests get a clear response or none, and harm no other client. All clients share one
 * worker.
 */
import http from 'node:http';
import net from 'node:net';
import { networkInterfaces } from 'node:os';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { TIMEOUT_MS, within } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers, TOKEN } from './http-server.ts';

const MILLION = 1_000_000;
const servers = new HttpServers();
let server: HttpServer;
let other: RespClient;
beforeAll(async () => {
  server = await servers.start({ skeinOptions: { workers: 1, 'http-max-body': '32mb' } });
  other = await server.process.connect();
});
afterEach(async () => {
  expect(await within('another client', other.call('PING'), TIMEOUT_MS)).toBe('PONG');
});
afterAll(() => servers.removeAll());

/** Sends raw bytes. Resolves with everything received until the server closed the connection. */
function raw(text: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = net.connect(server.port, '127.0.0.1', () => socket.write(text));
    let got = '';
    socket.on('data', (chunk) => (got += chunk));
    socket.on('close', () => resolve(got));
    // The server may close the connection with a reset.
    socket.on('error', () => {});
  });
}

/** Sends a request without reading the response body. */
async function unread(path: string): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    const options = { port: server.port, host: '127.0.0.1', path, headers: TOKEN, agent: false };
    http.get(options, resolve).on('error', reject);
  });
}

describe('a request', () => {
  test.each([
    ['that is not HTTP', '\u0000\u0001\r\n\r\n', '400 Bad Request'],
    ['in RESP', '*1\r\n$4\r\nPING\r\n', '400 Bad Request'],
    ['with too many headers', `GET / HTTP/1.1\r\nHost: x\r\n${'a: b\r\n'.repeat(3000)}`, '431'],
    [
      'with both Content-Length and Transfer-Encoding',
      'POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      '400',
    ],
  ])('%s is rejected', async (_, text, status) => {
    expect(await raw(text)).toContain(`HTTP/1.1 ${status}`);
  });

  test('with unfinished headers times out with 408', async () => {
    expect(await raw('POST / HTTP/1.1\r\nHost: localhost\r\n')).toContain('408 Request Timeout');
  });

  test('with an oversized body is rejected, with and without Content-Length', async () => {
    const body = Buffer.alloc(33 << 20, 'x');
    const known = await server.ask('/set/k', { body }).catch((error: Error) => error.message);
    // The client may still be sending when it is disconnected.
    if (typeof known === 'string') expect(known).toMatch(/EPIPE|ECONNRESET/);
    else expect(known.status).toBe(413);
    const headers = { ...TOKEN, 'Transfer-Encoding': 'chunked' };
    const unknown = await server.ask('/set/k', { body, headers }).catch((error: Error) => error.message);
    if (typeof unknown === 'string') expect(unknown).toMatch(/EPIPE|ECONNRESET/);
    else expect(unknown.status).toBe(413);
    expect(await server.run(['EXISTS', 'k'])).toEqual([0]);
  });

  test('whose client disconnects in the middle of the body runs nothing', async () => {
    const socket = net.connect(server.port, '127.0.0.1');
    const head = `POST /set/half HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer x\r\nContent-Length: 100\r\n\r\nhalf`;
    // The server closes its side only after it has read the half body and the end of the stream.
    const closed = new Promise((resolve) => socket.on('close', resolve));
    socket.on('error', () => {});
    socket.end(head).resume();
    await within('the server closes the connection', closed, TIMEOUT_MS);
    expect(await server.run(['EXISTS', 'half'])).toEqual([0]);
  });
});

describe('large requests and replies', () => {
  const keep =
    "for i = 1, ARGV[1] / 1000 do local t = {} for j = 1, 1000 do t[j] = i * 1000 + j end redis.call('RPUSH', KEYS[1], unpack(t)) end";

  test('a reply with a million elements arrives while other clients are served', async () => {
    await other.must('EVAL', keep, 1, 'list', MILLION);
    const response = await unread('/lrange/list/0/-1');
    // The response is still unread, which must not block other clients.
    for (let i = 0; i < 100; i++) expect(await other.call('PING')).toBe('PONG');
    let text = '';
    for await (const chunk of response) text += chunk;
    const { result } = JSON.parse(text) as { result: string[] };
    expect([result.length, result[0], result.at(-1)]).toEqual([MILLION, '1001', '1001000']);
  });

  test('the server keeps serving after a client disconnects in the middle of a reply', async () => {
    const response = await unread('/lrange/list/0/-1');
    response.destroy();
    expect((await server.ask('/llen/list')).json).toEqual({ result: MILLION });
  });

  test('a pipeline of a million commands gets all its replies', async () => {
    const body = `[${'["INCR","n"],'.repeat(MILLION - 1)}["INCR","n"]]`;
    const { json } = await server.ask('/pipeline', { body });
    expect((json as unknown[]).length).toBe(MILLION);
    expect((json as unknown[]).at(-1)).toEqual({ result: MILLION });
  });

  test('a value with millions of multibyte and escaped characters round-trips', async () => {
    const value = 'é✓"'.repeat(MILLION);
    expect((await server.ask('/set/long', { body: value })).json).toEqual({ result: 'OK' });
    expect((await server.ask('/get/long')).json).toEqual({ result: value });
    const headers = { ...TOKEN, 'Upstash-Encoding': 'base64' };
    const { result } = (await server.ask('/get/long', { headers })).json as { result: string };
    expect(Buffer.from(result, 'base64').equals(Buffer.from(value))).toBe(true);
  });
});

test('pipelined requests get their responses in order, even behind a blocked one', async () => {
  const request = (path: string, more = '') =>
    `GET ${path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer x\r\n${more}\r\n`;
  const answers = raw(request('/blpop/later/0') + request('/ping/1') + request('/ping/2', 'Connection: close\r\n'));
  await within('the push', other.call('RPUSH', 'later', 'x'), TIMEOUT_MS);
  expect((await answers).match(/\{"result".*?\}/g)).toEqual([
    '{"result":["later","x"]}',
    '{"result":"1"}',
    '{"result":"2"}',
  ]);
});

test('a slow event stream reader is disconnected at the output buffer limit', async () => {
  await other.must('CONFIG', 'SET', 'client-output-buffer-limit', 'pubsub 4mb 0 0');
  const response = await unread('/subscribe/flood');
  const ended = new Promise((resolve) => response.on('close', resolve).on('error', resolve));
  const message = 'x'.repeat(1 << 20);
  let listeners: unknown = 1;
  for (let i = 0; i < 100 && listeners === 1; i++) listeners = await other.call('PUBLISH', 'flood', message);
  expect(listeners).toBe(0);
  response.resume();
  await within('the end of the stream', ended, TIMEOUT_MS);
});

const address = Object.values(networkInterfaces())
  .flat()
  .find((one) => one?.family === 'IPv4' && !one.internal)?.address;

test.skipIf(address === undefined)('protected mode rejects other hosts while there is no password', async () => {
  const open = await servers.start({ skeinOptions: { 'http-bind': '0.0.0.0' } });
  const ask = () => fetch(`http://${address}:${open.port}/healthz`);
  const refused = await ask().then(
    (response) => response.text(),
    () => 'disconnected',
  );
  expect(refused).toMatch(/DENIED|disconnected/);
  const client = await open.process.connect();
  await client.must('CONFIG', 'SET', 'protected-mode', 'no');
  expect(await (await ask()).text()).toBe('ok\n');
});
