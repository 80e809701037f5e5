/** A web page can make a browser send HTTP requests to the server's port. No command in them may run. */
import { request } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const BODY = 'SET pwned 1\r\n';
const HEADERS = `Host: 127.0.0.1:6379\r\nConnection: keep-alive\r\nContent-Length: ${BODY.length}\r\n\r\n`;
const framed = (...commands: Command[]) => Buffer.concat(commands.map(frame)).toString('latin1');
const PWNED = framed(['SET', 'pwned', '1']);

let server: ServerProcess;
let other: RespClient;
beforeAll(async () => {
  server = await startShape(servers, SHAPES[0]);
  other = await server.connect();
});

describe('an HTTP request', () => {
  test.each([
    ['POST', `POST / HTTP/1.1\r\n${HEADERS}${BODY}`],
    ['post, as a first line without headers', `post / HTTP/1.0\r\n${BODY}`],
    ['GET', `GET / HTTP/1.1\r\n${HEADERS}${BODY}`],
    ['PUT', `PUT /x HTTP/1.1\r\n${HEADERS}${BODY}`],
    ['OPTIONS', `OPTIONS * HTTP/1.1\r\n${HEADERS}${BODY}`],
    ['other headers first', `PATCH / HTTP/1.1\r\nAccept: */*\r\n${HEADERS}${BODY}`],
    ['hOsT:', `GET / HTTP/1.1\r\nhOsT: x\r\n${BODY}`],
    ['blanks in front, bare line ends', `GET / HTTP/1.1\n \t Host: x\n${BODY}`],
    ['in quotes', `"POST" /\r\n${BODY}`],
    ['as an array', framed(['PoSt', '/']) + PWNED],
    ['Host: as an array', framed(['host:', 'x']) + PWNED],
    ['a word alone', `POST\r\n${PWNED}`],
    ['behind a pipeline', framed(...Array.from({ length: 40 }, () => ['PING'])) + framed(['POST']) + PWNED],
    ['between two commands', framed(['PING'], ['Host:'], ['SET', 'pwned', '1'], ['SET', 'pwned', '1'])],
    ['inside MULTI', framed(['MULTI'], ['SET', 'pwned', '1'], ['POST'], ['EXEC']) + PWNED],
  ])('is not served: %s', async (_name, bytes) => {
    const client = await server.connect();
    client.send(bytes);
    await client.closed;
    expect(await other.call('EXISTS', 'pwned')).toBe(0);
  });

  test('is not served wherever it is split', async () => {
    const bytes = `PUT / HTTP/1.1\r\nHost: x\r\n\r\n${BODY}`;
    const open: RespClient[] = [];
    for (let cut = 1; cut < bytes.length; cut++) {
      const client = await server.connect();
      client.send(bytes.slice(0, cut));
      // The server has read these bytes once it has replied to a later client.
      await other.must('PING');
      client.send(bytes.slice(cut));
      open.push(client);
    }
    await Promise.all(open.map((client) => client.closed));
    expect(await other.call('EXISTS', 'pwned')).toBe(0);
  });

  test('from a real HTTP client gets no response', async () => {
    const failed = new Promise<string>((resolve) => {
      const post = request({ port: server.port, host: '127.0.0.1', method: 'POST' }, () => resolve('answered'));
      post.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? ''));
      post.end(BODY);
    });
    expect(await failed).toMatch(/^(ECONNRESET|EPIPE)$/);
    expect(await other.call('EXISTS', 'pwned')).toBe(0);
    if (serverUnderTest().kind === 'skein') expect(server.log()).toContain('Possible SECURITY ATTACK detected');
  });

  test('keyword such as POST or Host: is still a valid key or argument', async () => {
    expect(await other.call('SET', 'Host:', 'POST')).toBe('OK');
    expect(await other.call('GET', 'Host:')).toBe('POST');
  });
});
