import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { WINDOW_BYTES } from '../../../../src/embedded/adapters/pipe-messages.ts';
import { createServer } from '../../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../../src/embedded/program-api.ts';
import { TIMEOUT_MS, waitUntil } from '../../../support/wait-until.ts';

function frame(...words: string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

/** Sends a command and returns the first chunk received, so the reply must be short. */
async function ask(stream: Duplex, ...words: string[]): Promise<string> {
  const reply = once(stream, 'data');
  stream.write(frame(...words));
  return String((await reply)[0]);
}

async function readAll(stream: Duplex): Promise<string> {
  return Buffer.concat(await stream.toArray()).toString();
}

describe.each([{ ownThread: false }, { ownThread: true }])('server.connect() with %o', (options) => {
  let server: SkeinServer;
  let admin: Duplex;
  const opened: Duplex[] = [];
  const open = (): Duplex => opened[opened.push(server.connect().on('error', () => {})) - 1];
  const until = (pattern: RegExp, ...words: string[]) =>
    vi.waitFor(async () => expect(await ask(admin, ...words)).toMatch(pattern), { timeout: TIMEOUT_MS, interval: 2 });

  beforeAll(async () => {
    server = await createServer(options);
    admin = server.connect();
  });
  afterEach(async () => {
    vi.useRealTimers();
    for (const stream of opened.splice(0)) stream.destroy();
    await until(/connected_clients:1\r/, 'INFO', 'clients');
  });
  afterAll(() => server.close());

  test('replies to all commands before the stream ends, even if they arrive byte by byte', async () => {
    const stream = open();
    for (const byte of Buffer.from(frame('SET', 'k', 'v') + frame('GET', 'k'))) stream.write(Buffer.of(byte));
    stream.end('PING\r\n');
    expect(await readAll(stream)).toBe('+OK\r\n$1\r\nv\r\n+PONG\r\n');
  });

  test('transfers values and pipelines that are larger than the flow-control window', async () => {
    const value = Array.from({ length: WINDOW_BYTES / 2 }, (_, i) => i).join();
    const stream = open();
    stream.end(frame('SET', 'long', value) + frame('GET', 'long').repeat(3) + frame('PING').repeat(50_000));
    const expected = `+OK\r\n${`$${value.length}\r\n${value}\r\n`.repeat(3)}${'+PONG\r\n'.repeat(50_000)}`;
    expect((await readAll(stream)) === expected).toBe(true);
  });

  test('holds back the commands of a client that does not read', async () => {
    await ask(admin, 'SET', 'block', 'x'.repeat(100_000));
    const stream = open();
    stream.end((frame('GET', 'block') + frame('INCR', 'ran')).repeat(100));
    await until(/omem=[1-9]/, 'CLIENT', 'LIST');
    expect(Number((await ask(admin, 'GET', 'ran')).split('\r\n')[1])).toBeLessThan(50);
    expect((await readAll(stream)).endsWith(':100\r\n')).toBe(true);
  });

  test('applies backpressure to a client whose commands are paused', async () => {
    await ask(admin, 'CLIENT', 'PAUSE', '1000000', 'WRITE');
    const stream = open().resume();
    let isWritten = false;
    stream.write(frame('SET', 'k', 'v').repeat(WINDOW_BYTES / 8), () => (isWritten = true));
    await until(/blocked_clients:1/, 'INFO', 'clients');
    expect(isWritten).toBe(false);
    await ask(admin, 'CLIENT', 'UNPAUSE');
    await waitUntil('the write has ended', () => isWritten);
  });

  test('closes a subscriber beyond its output limit', async () => {
    await ask(admin, 'CONFIG', 'SET', 'client-output-buffer-limit', 'pubsub 200000 0 0');
    const stream = open();
    await ask(stream, 'SUBSCRIBE', 'news');
    stream.pause();
    for (let i = 0; i < 20; i++) await ask(admin, 'PUBLISH', 'news', 'x'.repeat(50_000));
    await until(/client_output_buffer_limit_disconnections:1/, 'INFO', 'stats');
    expect((await readAll(stream)).length).toBeLessThan(2 * WINDOW_BYTES);
  });

  test('has an in-process address in CLIENT INFO, and CLIENT KILL ADDR closes the stream', async () => {
    const stream = open();
    const [, address] = /addr=(in-process:\d+) /.exec(await ask(stream, 'CLIENT', 'INFO'))!;
    const closed = once(stream, 'close');
    expect(await ask(admin, 'CLIENT', 'KILL', 'ADDR', address)).toBe(':1\r\n');
    await closed;
  });

  test('supports BLPOP, and a destroyed stream pops no element', async () => {
    const [gone, waiting] = [open(), open()];
    gone.write(frame('BLPOP', 'jobs', '0'));
    await until(/blocked_clients:1/, 'INFO', 'clients');
    gone.destroy();
    await until(/blocked_clients:0/, 'INFO', 'clients');
    const job = ask(waiting, 'BLPOP', 'jobs', '0');
    await ask(admin, 'RPUSH', 'jobs', 'a');
    expect(await job).toBe('*2\r\n$4\r\njobs\r\n$1\r\na\r\n');
  });

  test('requires AUTH under requirepass, and counts towards maxclients', async () => {
    await ask(admin, 'CONFIG', 'SET', 'requirepass', 'secret', 'maxclients', '2');
    const stream = open();
    expect(await ask(stream, 'GET', 'k')).toMatch(/^-NOAUTH/);
    expect(await ask(stream, 'AUTH', 'secret')).toBe('+OK\r\n');
    expect(await readAll(open())).toBe('-ERR max number of clients reached\r\n');
    await ask(stream, 'CONFIG', 'SET', 'requirepass', '', 'maxclients', '100');
  });

  test('works while all timers and nextTick are replaced', async () => {
    vi.useFakeTimers();
    const microtask = vi.spyOn(globalThis, 'queueMicrotask').mockImplementation(() => {});
    const nextTick = vi.spyOn(process, 'nextTick').mockImplementation(() => {});
    const stream = open();
    const replies = [await ask(stream, 'ECHO', 'a'), await ask(stream, 'ECHO', 'b')];
    const ticks = [...nextTick.mock.calls];
    nextTick.mockRestore();
    microtask.mockRestore();
    for (const tick of ticks) process.nextTick(...tick);
    expect(replies).toEqual(['$1\r\na\r\n', '$1\r\nb\r\n']);
  });

  // If the server runs on the application's thread, an endless script blocks that thread, so no client could send
  // SCRIPT KILL.
  if (options.ownThread)
    test('delivers SCRIPT KILL while a script is in an infinite loop', async () => {
      await ask(admin, 'CONFIG', 'SET', 'busy-reply-threshold', '10');
      const reply = ask(open(), 'EVAL', 'while true do end', '0');
      await until(/^\+OK/, 'SCRIPT', 'KILL');
      expect(await reply).toMatch(/killed/);
    });

  test('closes when the server closes, after which connect() throws', async () => {
    const other = await createServer(options);
    const stream = other.connect();
    await ask(stream, 'PING');
    await Promise.all([once(stream, 'close'), other.close()]);
    expect(() => other.connect()).toThrow('The server is closed');
  });
});
