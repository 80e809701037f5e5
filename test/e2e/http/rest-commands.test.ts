/** Tests commands over HTTP, in the request formats of Upstash's REST API. */
import { Agent } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers, TOKEN } from './http-server.ts';

const servers = new HttpServers();
let server: HttpServer;
beforeAll(async () => {
  server = await servers.start();
});
afterAll(() => servers.removeAll());

describe('a command', () => {
  test.each([
    ['in the path', '/set/a/hello%2Fworld', undefined, 'OK', 'hello/world'],
    ['with the value in the body', '/set/a?EX=100&NX', Buffer.from('the body'), 'OK', 'the body'],
    ['in the body', '/', ['SET', 'a', 17, 'EX', 100], 'OK', '17'],
  ])('runs when it is given %s', async (_, path, body, result, value) => {
    await server.run(['DEL', 'a']);
    expect(await server.ask(path, { body })).toMatchObject({ status: 200, json: { result } });
    expect((await server.ask('/get/a')).json).toEqual({ result: value });
  });

  test('takes query parameters as options after the body value', async () => {
    await server.ask('/set/timed?EXAT=4102444800', { body: 'v' });
    expect(await server.run(['EXPIRETIME', 'timed'], ['GET', 'timed'])).toEqual([4102444800, 'v']);
  });

  test('returns its reply as JSON', async () => {
    await server.run(['DEL', 'l'], ['RPUSH', 'l', 'x', '"\\\n\u0001é✓']);
    expect((await server.ask('/lrange/l/0/-1')).json).toEqual({ result: ['x', '"\\\n\u0001é✓'] });
    expect((await server.ask('/llen/l')).json).toEqual({ result: 2 });
    expect((await server.ask('/get/missing')).json).toEqual({ result: null });
    const nested = ['EVAL', "return {1, {'a', {}}, false, redis.error_reply('ERR inside')}", 0];
    expect((await server.ask('/', { body: nested })).json).toEqual({ result: [1, ['a', []], null, 'ERR inside'] });
  });

  test('that fails has status 400', async () => {
    const wrong = await server.ask('/get');
    expect(wrong).toMatchObject({ status: 400, json: { error: "ERR wrong number of arguments for 'get' command" } });
    expect((await server.ask('/nonsense')).status).toBe(400);
    expect((await server.ask('/get/%ff')).status).toBe(400);
    expect((await server.ask('/get/a', { method: 'DELETE' })).status).toBe(405);
  });

  test.each([
    ['no JSON', '["GET"'],
    ['no array', { get: 'a' }],
    ['an empty array', []],
    ['null as an argument', ['GET', null]],
    ['an array as an argument', ['GET', ['a']]],
    ['an object as an argument', ['GET', { base64: 5 }]],
  ])('%s is rejected', async (_, body) => {
    for (const path of ['/', '/pipeline', '/multi-exec']) {
      const wrapped = path === '/' || typeof body === 'string' ? body : [body];
      expect((await server.ask(path, { body: wrapped })).status).toBe(400);
    }
  });

  test.each([
    ['SUBSCRIBE', 'a'],
    ['Monitor'],
    ['HELLO', 3],
    ['CLIENT', 'reply', 'OFF'],
    ['PSYNC', '?', -1],
    ['SYNC'],
    ['REPLCONF', 'ACK', 0],
  ])('%s %s is rejected, because it does not have exactly one reply', async (...command) => {
    expect((await server.ask('/', { body: command })).text).toContain('Command is not available');
    expect((await server.ask('/pipeline', { body: [['PING'], command] })).status).toBe(400);
  });
});

describe('binary values', () => {
  const bytes = Buffer.from([0, 1, 0xff, 0xc3, 13, 10]);

  test('round-trip in base64', async () => {
    const headers = { ...TOKEN, 'Upstash-Encoding': 'base64' };
    const body = [
      ['SET', { base64: bytes.toString('base64') }, 'v'],
      ['KEYS', '*\u0000*'],
      ['STRLEN', 'a'],
    ];
    const { json } = await server.ask('/pipeline', { headers, body });
    expect(json).toEqual([{ result: 'OK' }, { result: [bytes.toString('base64')] }, { result: expect.any(Number) }]);
  });

  test('become replacement characters without base64', async () => {
    await server.ask('/set/binary', { body: Buffer.from([0x61, 0xff, 0x62]) });
    expect((await server.ask('/get/binary')).json).toEqual({ result: 'a\ufffdb' });
  });

  test('are returned as raw RESP in the resp2 format', async () => {
    const headers = { ...TOKEN, 'Upstash-Response-Format': 'resp2' };
    const { text, headers: got } = await server.ask('/pipeline', {
      headers,
      body: [['SET', 'r', 'x'], ['GET', 'r'], ['MGET', 'r', 'missing'], ['GET']],
    });
    expect(text).toBe("+OK\r\n$1\r\nx\r\n*2\r\n$1\r\nx\r\n$-1\r\n-ERR wrong number of arguments for 'get' command\r\n");
    expect(got['content-type']).toBe('application/octet-stream');
    const both = { ...headers, 'Upstash-Encoding': 'base64' };
    expect((await server.ask('/get/r', { headers: both })).status).toBe(400);
  });
});

describe('several commands', () => {
  test('run as a pipeline, which continues after an error', async () => {
    expect(await server.run(['SET', 'p', 'x'], ['INCR', 'p'], ['GET', 'p'])).toEqual([
      'OK',
      'ERR value is not an integer or out of range',
      'x',
    ]);
  });

  test('run as a transaction', async () => {
    const good = await server.ask('/multi-exec', {
      body: [
        ['SET', 't', 1],
        ['INCR', 't'],
        ['LPUSH', 't', 1],
        ['MGET', 't'],
      ],
    });
    const wrongType = expect.stringContaining('WRONGTYPE');
    expect(good.json).toEqual([{ result: 'OK' }, { result: 2 }, { error: wrongType }, { result: ['2'] }]);
    const bad = await server.ask('/multi-exec', { body: [['SET', 't', 9], ['SET']] });
    expect(bad).toMatchObject({ status: 400, json: { error: "ERR wrong number of arguments for 'set' command" } });
    expect(await server.run(['GET', 't'])).toEqual(['2']);
    // An EXEC among the commands ends the transaction early.
    const early = [['SET', 'lines', '1\r\n2\r\n3'], ['GET', 'lines'], ['EXEC'], ['GET', 'lines']];
    expect((await server.ask('/multi-exec', { body: early })).json).toEqual({ error: 'ERR EXEC without MULTI' });
  });

  test('leave no session state for the next request on the same connection', async () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const one = (body: unknown) => server.ask('/pipeline', { body, agent });
    await one([['SELECT', 3], ['SET', 'only-in-3', 1], ['CLIENT', 'SETNAME', 'me'], ['WATCH', 'a'], ['MULTI']]);
    const { json } = await one([
      ['GET', 'only-in-3'],
      ['CLIENT', 'GETNAME'],
      ['SET', 'a', 1],
    ]);
    expect(json).toEqual([{ result: null }, { result: null }, { result: 'OK' }]);
    for (const mode of ['CLIENT SNAPSHOT ON', 'CLIENT ONCE s 2']) {
      await one([mode.split(' ')]);
      expect((await one([['SET', 'a', 2]])).json).toEqual([{ result: 'OK' }]);
    }
    agent.destroy();
  });
});

describe('a blocking command', () => {
  test('returns when an element is pushed', async () => {
    const popped = server.ask('/blpop/queue/0');
    await waitUntil('a blocked client', async () =>
      (await server.ask('/info/clients')).text.includes('blocked_clients:1'),
    );
    await server.run(['RPUSH', 'queue', 'element']);
    expect((await popped).json).toEqual({ result: ['queue', 'element'] });
  });

  test('pops no element after its client has disconnected', async () => {
    const abort = new AbortController();
    const gone = fetch(`${server.url}/blpop/queue/0`, { headers: TOKEN, signal: abort.signal }).catch(() => 'gone');
    await waitUntil('a blocked client', async () =>
      (await server.ask('/info/clients')).text.includes('blocked_clients:1'),
    );
    abort.abort();
    expect(await gone).toBe('gone');
    await waitUntil('no blocked client', async () =>
      (await server.ask('/info/clients')).text.includes('blocked_clients:0'),
    );
    expect(await server.run(['RPUSH', 'queue', 'kept'], ['LLEN', 'queue'])).toEqual([1, 1]);
  });
});

test.each([
  ['/monitor', ['data: "OK"\n\n', '"publish" "words" "a\\r\\nb"']],
  [
    '/subscribe/words/other',
    ['data: subscribe,words,1\n\ndata: subscribe,other,2\n\n', 'data: message,words,a\ndata:b\n\n'],
  ],
  ['/psubscribe/w*', ['data: psubscribe,w*,1\n\n', 'data: pmessage,w*,words,a\ndata:b\n\n']],
])('%s streams server-sent events', async (path, [first, then]) => {
  const abort = new AbortController();
  const response = await fetch(server.url + path, { headers: TOKEN, signal: abort.signal });
  expect(response.headers.get('content-type')).toBe('text/event-stream');
  let text = '';
  const reading = (async () => {
    for await (const chunk of response.body!) text += Buffer.from(chunk).toString();
  })().catch(() => {});
  await waitUntil('the beginning', () => text.startsWith(first));
  await server.run(['publish', 'words', 'a\r\nb']);
  await waitUntil('an event', () => text.includes(then));
  abort.abort();
  await reading;
  await waitUntil('the end of the subscription', async () => {
    const info = (await server.ask('/info/clients')).text;
    return info.includes('pubsub_clients:0');
  });
});

test('HTTP clients appear in CLIENT LIST until they disconnect', async () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  await server.ask('/get/a', { agent });
  const client = await server.process.connect();
  const list = String(await client.call('CLIENT', 'LIST'));
  expect(list).toMatch(new RegExp(`laddr=127.0.0.1:${server.port} .*cmd=get`));
  agent.destroy();
  await waitUntil(
    'the end of the client',
    async () => !String(await client.call('CLIENT', 'LIST')).includes(`:${server.port} `),
  );
});

test.each(['1234567890123456789', '-9007199254740993', '0.10000000000000000001', '1.50', '1e400', '-0', '42'])(
  'the JSON number %s keeps its digits in every kind of request',
  async (number) => {
    const command = `["ECHO", ${number}]`;
    expect((await server.ask('/', { body: command })).json).toEqual({ result: number });
    for (const path of ['/pipeline', '/multi-exec'])
      expect((await server.ask(path, { body: `[${command}]` })).json).toEqual([{ result: number }]);
  },
);

test('an integer reply keeps its digits', async () => {
  const { text } = await server.ask('/', { body: '["INCRBY","digits",1234567890123456789]' });
  expect(text).toBe('{"result":1234567890123456789}');
});
