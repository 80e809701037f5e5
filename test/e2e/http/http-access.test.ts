/** Tests access control over HTTP: users and their permissions, third-party web pages, and addresses. */
import { Agent } from 'node:http';
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePort } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers, TOKEN } from './http-server.ts';

const servers = new HttpServers();
afterAll(() => servers.removeAll());

const basic = (text: string) => ({
  Authorization: `Basic ${Buffer.from(text).toString('base64')}`,
  'Content-Type': 'application/json',
});
const bearer = (text: string) => ({ Authorization: `Bearer ${text}` });

describe('with passwords', () => {
  let server: HttpServer;
  beforeAll(async () => {
    const config = [
      'user default on >secret:word ~* &* +@all',
      'user reader on >r ~public:* &news -@all +get +subscribe',
      'user tenant on >t ~* db=1 +@all',
    ];
    server = await servers.start({ config: config.join('\n') });
  });

  test.each([
    ['a token that is the default password', '/get/public:a', bearer('secret:word')],
    ['a token with name and password', '/get/public:a', bearer('reader:r')],
    ['a token in the URL', '/get/public:a?_token=reader:r', {}],
    ['Basic', '/get/public:a', basic('reader:r')],
    ['Basic without a name', '/get/public:a', basic(':secret:word')],
  ])('%s grants access', async (_, path, headers) => {
    expect((await server.ask(path, { headers })).status).toBe(200);
  });

  test.each([
    ['no credentials', { 'Content-Type': 'application/json' }, 'NOAUTH'],
    ['a wrong password', bearer('wrong'), 'WRONGPASS'],
    ['the password of somebody else', bearer('reader:secret:word'), 'WRONGPASS'],
    ['an unknown user', basic('nobody:r'), 'WRONGPASS'],
    ['another scheme', { Authorization: 'Digest x', 'Content-Type': 'application/json' }, 'WRONGPASS'],
  ])('a request with %s gets status 401', async (_, headers, error) => {
    const { status, text, headers: got } = await server.ask('/get/public:a', { headers });
    expect(status).toBe(401);
    expect(text).toContain(error);
    // The challenge must not be Basic, for which a browser would open its own login dialog.
    expect(got['www-authenticate']).toBe('Bearer');
  });

  test('a user who may not use database 0 must select another one in each request', async () => {
    const headers = bearer('tenant:t');
    const body = JSON.stringify([
      ['SELECT', 1],
      ['INCR', 'n'],
    ]);
    expect((await server.ask('/pipeline', { method: 'POST', headers, body })).text).toContain('{"result":1}');
    expect((await server.ask('/get/n', { headers })).text).toContain('No permissions to access database');
  });

  test('users have the same permissions as on the Redis port', async () => {
    const headers = bearer('reader:r');
    expect((await server.ask('/get/private', { headers })).text).toContain('NOPERM');
    expect((await server.ask('/set/public:a/1', { headers })).text).toContain('NOPERM');
    expect((await server.ask('/subscribe/secret', { headers })).text).toContain('NOPERM');
    for (const path of ['/metrics', '/figures', '/figures/history'])
      expect((await server.ask(path, { headers })).status).toBe(403);
    expect((await server.ask('/metrics', { headers: basic('default:secret:word') })).status).toBe(200);
    expect((await server.ask('/metrics', { headers: {} })).status).toBe(401);
    expect((await server.ask('/healthz', { headers: {} })).status).toBe(200);
  });

  test('each request on a connection authenticates separately, and ACL changes apply immediately', async () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const whoami = async (token: string) => (await server.ask('/acl/whoami', { headers: bearer(token), agent })).json;
    const admin = await server.process.connect();
    await admin.must('AUTH', 'secret:word');
    await admin.must('ACL', 'SETUSER', 'other', 'on', '>o', '+acl|whoami');
    expect(await whoami('secret:word')).toEqual({ result: 'default' });
    expect(await whoami('other:o')).toEqual({ result: 'other' });
    expect(await whoami('secret:word')).toEqual({ result: 'default' });
    await admin.must('ACL', 'SETUSER', 'other', 'resetpass', '>new');
    expect(await whoami('other:o')).toEqual({ error: expect.stringContaining('WRONGPASS') });
    expect(await whoami('other:new')).toEqual({ result: 'other' });
    await admin.must('ACL', 'DELUSER', 'other');
    expect(await whoami('other:new')).toEqual({ error: expect.stringContaining('WRONGPASS') });
    agent.destroy();
  });

  test('the browser protections apply to a nopass user even if the default user has a password', async () => {
    const admin = await server.process.connect();
    await admin.must('AUTH', 'secret:word');
    await admin.must('ACL', 'SETUSER', 'guest', 'on', 'nopass', '+@all');
    const statusOf = async (path: string, headers: Record<string, string>) =>
      (await server.ask(path, { headers })).status;
    expect(await statusOf('/ping?_token=guest:any', {})).toBe(403);
    for (const path of ['/ping', '/metrics']) {
      expect(await statusOf(path, { ...bearer('guest:any'), Host: 'evil.example' })).toBe(403);
      expect(await statusOf(path, bearer('guest:any'))).toBe(200);
      expect(await statusOf(path, { ...bearer('secret:word'), Host: 'db.example' })).toBe(200);
    }
  });

  test('a connection logs in again after RESET', async () => {
    const request = { headers: bearer('secret:word'), agent: new Agent({ keepAlive: true, maxSockets: 1 }) };
    expect((await server.ask('/reset', request)).json).toEqual({ result: 'RESET' });
    expect((await server.ask('/ping', request)).json).toEqual({ result: 'PONG' });
    request.agent.destroy();
  });

  test('pipelined requests share no session state', async () => {
    const head = 'HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer secret:word\r\n';
    const socket = connect(server.port, '127.0.0.1');
    const paths = ['/reset', '/ping', '/auth/reader/r', '/acl/whoami', '/blpop/none/0.01'];
    socket.write(`${paths.map((path) => `GET ${path} ${head}`).join('\r\n')}Connection: close\r\n\r\n`);
    const answers = Buffer.concat(await socket.toArray())
      .toString()
      .match(/\{.*?\}/g)!;
    expect(answers.map((answer) => JSON.parse(answer))).toEqual(
      ['RESET', 'PONG', 'OK', 'default', null].map((result) => ({ result })),
    );
  });

  test('http-open-metrics opens /metrics without authentication, but not /figures', async () => {
    const admin = await server.process.connect();
    await admin.must('AUTH', 'secret:word');
    await admin.must('CONFIG', 'SET', 'http-open-metrics', 'yes');
    expect((await server.ask('/metrics', { headers: {} })).status).toBe(200);
    expect((await server.ask('/figures', { headers: {} })).status).toBe(401);
  });
});

describe('without a password', () => {
  let server: HttpServer;
  beforeAll(async () => {
    server = await servers.start();
  });
  const json = { 'Content-Type': 'application/json' };

  test.each([
    ['a form or an image of any page', { 'Content-Type': 'text/plain' }],
    ['a browser with cached credentials', { ...basic('default:x'), 'Content-Type': 'text/plain' }],
    ['another origin', { ...TOKEN, ...json, Origin: 'http://evil.example' }],
    ['a page in a sandbox', { ...TOKEN, ...json, Origin: 'null' }],
    ['another port of the same host', { ...json, Origin: 'http://127.0.0.1:1' }],
    ['another site according to Sec-Fetch-Site', { ...TOKEN, 'Sec-Fetch-Site': 'cross-site' }],
    ['a DNS-rebound name', { ...TOKEN, ...json, Host: 'evil.example' }],
    ...['skein', 'skein:8079', 'skein.local', 'SKEIN.LOCAL.', 'skein.lan', 'skein.home.arpa'].map(
      (Host): [string, Record<string, string>] => [`${Host}, which a LAN host can spoof`, { ...TOKEN, Host }],
    ),
    [
      'a DNS-rebound name with a port',
      { ...TOKEN, ...json, Host: 'evil.example:6379', Origin: 'http://evil.example:6379' },
    ],
  ])('a request from %s runs nothing', async (_, headers) => {
    for (const [path, body] of [
      ['/set/pwned/1', undefined],
      ['/set/pwned', '1'],
      ['/', ['SET', 'pwned', 1]],
      ['/pipeline', [['SET', 'pwned', 1]]],
    ] as const)
      expect((await server.ask(path, { headers, body })).status).toBe(403);
    expect(await server.run(['EXISTS', 'pwned'])).toEqual([0]);
  });

  test('same-origin pages, tools and proxies are allowed', async () => {
    const own = { ...json, Origin: server.url, 'Sec-Fetch-Site': 'same-origin' };
    const proxied = {
      ...TOKEN,
      Origin: 'https://db.example',
      Host: `127.0.0.1:${server.port}`,
      'X-Forwarded-Host': 'db.example',
    };
    for (const headers of [
      own,
      json,
      TOKEN,
      { ...TOKEN, Host: 'localhost:1' },
      { ...TOKEN, Host: 'db.internal' },
      proxied,
    ])
      expect((await server.ask('/', { headers, body: ['PING'] })).json).toEqual({ result: 'PONG' });
  });

  test('CORS is never granted', async () => {
    const headers = { Origin: 'http://evil.example', 'Access-Control-Request-Method': 'POST' };
    const { status, headers: got } = await server.ask('/', { method: 'OPTIONS', headers });
    expect(status).toBe(405);
    expect(Object.keys(got).filter((name) => name.startsWith('access-control'))).toEqual([]);
  });

  test('CONFIG SET http-port moves the listener', async () => {
    const [before, after] = [server.port, await freePort()];
    const client = await server.process.connect();
    const other = await server.process.connect();
    expect(await client.call('CONFIG', 'SET', 'http-port', server.process.port)).toMatchObject({
      message: expect.stringContaining('Unable to listen on this port'),
    });
    await other.must('CONFIG', 'SET', 'http-port', after);
    const moved = { ...server, ask: server.ask, port: after } as HttpServer;
    expect((await moved.ask('/get/a')).status).toBe(200);
    await expect(server.ask('/get/a')).rejects.toThrow('ECONNREFUSED');
    await other.must('CONFIG', 'SET', 'http-port', before);
    await waitUntil('the old port', async () => (await server.ask('/get/a')).status === 200);
  });
});
