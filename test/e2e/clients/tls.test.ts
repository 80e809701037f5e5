/** TLS as applications and the tools of Redis use it. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { frame } from '../../support/resp-client.ts';
import { run as runToEnd } from '../../support/run-program.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { AUTHORITY, CLIENT, connectTls, FILES, tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());
const SECRETS = { ca: AUTHORITY.cert, cert: CLIENT.cert, key: CLIENT.key };

describe.each(SHAPES)('TLS, reader $reader', (shape) => {
  let port = 0;
  beforeAll(async () => {
    const options = await tlsOptions();
    port = options['tls-port'];
    await startShape(servers, shape, { options });
  });

  test('ioredis runs commands and a transaction, and receives Pub/Sub messages', async () => {
    const redis = new Redis({ port, host: '127.0.0.1', tls: SECRETS });
    const subscriber = redis.duplicate();
    expect(await redis.set('k', 'v')).toBe('OK');
    expect(await redis.multi().incr('n').get('k').exec()).toEqual([
      [null, 1],
      [null, 'v'],
    ]);
    // Waits until ioredis is ready. Otherwise it would send SUBSCRIBE before the INFO of its handshake.
    await subscriber.ping();
    await subscriber.subscribe('news');
    const message = new Promise((resolve) => subscriber.on('message', (_, text) => resolve(text)));
    expect(await redis.publish('news', 'hello')).toBe(1);
    expect(await message).toBe('hello');
    redis.disconnect();
    subscriber.disconnect();
  });

  test('node-redis runs ordinary and blocking commands', async () => {
    const redis = createClient({ socket: { port, host: '127.0.0.1', tls: true, ...SECRETS } });
    await redis.connect();
    expect(await redis.set('k2', 'v')).toBe('OK');
    const other = await redis.duplicate().connect();
    const popped = other.blPop('list', 0);
    await redis.rPush('list', 'x');
    expect(await popped).toEqual({ key: 'list', element: 'x' });
    redis.destroy();
    other.destroy();
  });

  test('values and pipelines of any length arrive whole, and in order', async () => {
    const client = await tlsClient(port);
    for (const bytes of [1, 16_384, 131_072, 131_073, 5_000_000]) {
      const value = Buffer.alloc(bytes, 'abcdefghijk');
      expect(await client.call('SET', 'long', value)).toBe('OK');
      expect(Buffer.compare(value, (await client.callRaw(['GET', 'long'])).subarray(-bytes - 2, -2))).toBe(0);
    }
    await client.must('SET', 'middle', 'm'.repeat(3000));
    const commands = Array.from({ length: 20_000 }, (_, i) => (i % 10 === 0 ? ['GET', 'middle'] : ['ECHO', String(i)]));
    const replies = await client.pipeline(commands);
    expect(replies.every((reply, i) => String(reply) === (i % 10 === 0 ? 'm'.repeat(3000) : String(i)))).toBe(true);
    client.close();
  });

  // Skipped for Redis, which closes a half-closed connection immediately.
  test.skipIf(serverUnderTest().kind === 'stock')('a half-closed client gets its replies', async () => {
    const socket = await connectTls(port);
    const received: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => received.push(chunk));
    socket.end(frame(['ECHO', 'x'.repeat(1_000_000)]));
    await once(socket, 'end');
    expect(Buffer.concat(received).length).toBe(1_000_000 + '$1000000\r\n\r\n'.length);
  });

  test('a subscriber that does not read is closed at its limit, others are served', async () => {
    const client = await tlsClient(port);
    await client.must('CONFIG', 'SET', 'client-output-buffer-limit', 'pubsub 4mb 0 0');
    const silent = await connectTls(port);
    silent.write(frame(['SUBSCRIBE', 'flood']));
    await once(silent, 'readable');
    silent.on('error', () => {});
    const text = 'x'.repeat(100_000);
    await waitUntil('the subscriber is closed', async () => (await client.call('PUBLISH', 'flood', text)) === 0);
    silent.destroy();
    client.close();
  });

  describeWith(['redis-cli', 'redis-benchmark'], 'the tools of Redis', () => {
    const run = async (program: string, ...args: string[]): Promise<string> => {
      const { authority, client } = FILES;
      const secrets = ['--tls', '--cacert', authority.cert, '--cert', client.cert, '--key', client.key];
      return (await promisify(execFile)(program, ['-p', String(port), ...secrets, ...args])).stdout.trimEnd();
    };

    test('redis-cli runs commands, and INFO lists the TLS listener', async () => {
      expect(await run('redis-cli', 'SET', 'greeting', 'hello')).toBe('OK');
      expect(await run('redis-cli', 'GET', 'greeting')).toBe('hello');
      expect(await run('redis-cli', 'INFO', 'server')).toContain(`name=tls,bind=127.0.0.1,port=${port}`);
    });

    test('skein cli needs a client certificate, and a trusted server certificate unless --insecure', async () => {
      const cli = [...SKEIN.args, 'cli', '-p', String(port), '--tls', '--cacert', FILES.authority.cert];
      const certificate = ['--cert', FILES.client.cert, '--key', FILES.client.key];
      const ping = (...args: string[]) => runToEnd(process.execPath, [...cli, ...args, 'ping']);
      expect(await ping(...certificate)).toMatchObject({ code: 0, stdout: 'PONG\n' });
      // The server requires a client certificate, and the client requires a server certificate from a trusted CA.
      expect(await ping()).toMatchObject({ code: 1, stdout: '' });
      const stranger = await ping(...certificate, '--cacert', FILES.stranger.cert);
      expect(stranger).toMatchObject({ code: 1, stdout: '' });
      expect(stranger.stderr).toContain('Could not connect to Redis at 127.0.0.1');
      expect(await ping(...certificate, '--cacert', FILES.stranger.cert, '--insecure')).toMatchObject({ code: 0 });
    });

    test('redis-benchmark completes a pipelined run of SET and GET', async () => {
      const lines = await run('redis-benchmark', '-n', '2000', '-c', '20', '-P', '8', '-t', 'set,get', '--csv');
      expect(lines.split('\n')).toHaveLength(3);
    });
  });
});

test('a TLS client on the thread that runs a slow script can kill it', async () => {
  const options = { ...(await tlsOptions()), 'busy-reply-threshold': 100 };
  const server = await servers.start({ command: serverUnderTest(), options, skeinOptions: { workers: 1 } });
  const plain = await server.connect();
  const [slow, killer] = await Promise.all([1, 2].map(() => tlsClient(options['tls-port'])));
  // Sends a PING first, because a worker's first reply goes through Node.js streams, which need the event loop that the
  // script will block.
  await plain.must('PING');
  // This makes sure that the server has finished the handshake too.
  await killer.must('PING');
  const ended = slow.call('EVAL', 'while true do end', 0);
  await waitUntil('the server is busy', async () => String((await plain.call('GET', 'x')) ?? '') !== '');
  expect(await killer.call('SCRIPT', 'KILL')).toBe('OK');
  expect(await ended).toBeInstanceOf(ReplyError);
  expect(await killer.call('GET', 'x')).toBe(null);
  for (const client of [plain, slow, killer]) client.close();
});
