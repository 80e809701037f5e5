/**
 * During a long-running script, other clients get BUSY on every thread, including the script's own. SCRIPT KILL and
 * SHUTDOWN NOSAVE still work, and the data stays intact whatever the script does to its engine.
 */
import { afterEach, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const LOOP = 'while true do end';
const LOOP_IN_PCALL = "local f = function() while true do redis.call('ping') end end while true do pcall(f) end";
const LOOP_IN_COROUTINE = 'while true do coroutine.resume(coroutine.create(function() while true do end end)) end';
const LOOP_IN_HANDLER = 'while true do xpcall(function() while true do end end, function() return 1 end) end';
const LIBRARY = `#!lua name=lib
redis.register_function('loop', function() while true do end end)
redis.register_function('write_and_loop', function(keys) redis.call('set', keys[1], 'half') while true do end end)`;

const started = (workers: number, appendonly = 'yes') =>
  servers.start({
    command: serverUnderTest(),
    options: { appendonly, 'busy-reply-threshold': 20, 'enable-debug-command': 'yes' },
    skeinOptions: { workers, shards: 2 },
  });

async function text(client: RespClient, ...command: string[]): Promise<string> {
  const reply = await client.call(...command);
  return reply instanceof ReplyError ? reply.message : JSON.stringify(reply);
}

/** Runs the command on its own connection, and waits until another connection gets BUSY. */
async function busy(
  server: ServerProcess,
  ...command: string[]
): Promise<{ runner: RespClient; reply: Promise<Buffer> }> {
  const runner = await server.connect();
  const other = await server.connect();
  const logged = server.log().length;
  const reply = runner.callRaw(command);
  // Other threads reply BUSY based on time alone, so on a busy machine they can do so before the script has started.
  await waitUntil('the script is in its loop', () => server.log().includes('A slow script is still running', logged));
  await waitUntil('others get BUSY', async () => (await text(other, 'PING')).startsWith('BUSY'));
  return { runner, reply };
}

describeSkein('an endless script', () => {
  test.each([
    ['on one thread', 1],
    ['on several threads', 3],
  ])('makes other clients get BUSY, and is stopped by SCRIPT KILL: %s', async (_name, workers) => {
    const server = await started(workers);
    const early = await Promise.all(Array.from({ length: 6 }, () => server.connect()));
    await early[0].must('SET', 'k', 'v');
    for (const script of [LOOP, LOOP_IN_PCALL, LOOP_IN_COROUTINE, LOOP_IN_HANDLER]) {
      const { reply } = await busy(server, 'EVAL', script, '1', 'k');
      const late = await server.connect();
      for (const client of [...early, late]) {
        for (const command of [['PING'], ['GET', 'k'], ['SET', 'k', 'x'], ['EXEC'], ['SHUTDOWN']]) {
          const said = await text(client, ...command);
          expect(said, command[0]).toMatch(
            command[0] === 'EXEC' ? /BUSY|without MULTI/ : /^BUSY Redis is busy running a script/,
          );
        }
        expect(await text(client, 'FUNCTION', 'KILL')).toMatch(/^BUSY/);
      }
      // A pipeline that arrives meanwhile gets its replies in order.
      const piped = await late.pipeline([['PING'], ['MULTI'], ['SET', 'k', 'y'], ['EXEC']]);
      expect(piped.map((one) => (one instanceof ReplyError ? one.message.slice(0, 9) : one))).toEqual([
        'BUSY Redi',
        'OK',
        'BUSY Redi',
        'EXECABORT',
      ]);
      expect(await text(early[1], 'SCRIPT', 'KILL')).toBe('"OK"');
      expect((await reply).toString()).toMatch(
        /^-ERR Script killed by user with SCRIPT KILL\.\.\. script: \w{40}, on @user_script:1\.\r\n$/,
      );
      for (const client of [...early, late]) expect(await client.must('GET', 'k')).toBe('v');
      expect(await text(early[1], 'SCRIPT', 'KILL')).toMatch(/^NOTBUSY/);
    }
  });

  test.each([1, 2])(
    'that has written cannot be killed, and SHUTDOWN NOSAVE discards its writes (%i threads)',
    async (workers) => {
      const server = await started(workers);
      const client = await server.connect();
      await client.must('SET', 'k', 'before');
      await client.must('FUNCTION', 'LOAD', LIBRARY);
      await busy(server, 'FCALL', 'write_and_loop', '1', 'k');
      expect(await text(client, 'FUNCTION', 'KILL')).toMatch(/^UNKILLABLE/);
      expect(await text(client, 'SCRIPT', 'KILL')).toMatch(/^BUSY.*FUNCTION KILL/);
      expect(await text(client, 'FUNCTION', 'STATS')).toContain('"write_and_loop"');
      client.send(frame(['SHUTDOWN', 'NOSAVE']));
      expect(await server.exit()).toEqual({ code: 0, signal: null });
      const again = servers.add(await server.restart());
      const second = await again.connect();
      expect(await second.must('GET', 'k')).toBe('before');
      expect(await text(second, 'FUNCTION', 'LIST')).toContain('write_and_loop');
    },
  );

  test('does not prevent a shutdown by SIGTERM', async () => {
    const server = await started(2);
    await busy(server, 'EVAL', "redis.call('set', KEYS[1], 'half') while true do end", '1', 'k');
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual({ code: 0, signal: null });
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).must('EXISTS', 'k')).toBe(0);
  });

  test('cannot be killed by an HTTP request', async () => {
    const server = await started(1);
    const [browser, killer] = [await server.connect(), await server.connect()];
    const { reply } = await busy(server, 'EVAL', LOOP, '0');
    browser.send('GET / HTTP/1.1\r\nHost: x\r\nSCRIPT KILL\r\n');
    // Two round trips are needed: after the first, the server has read the HTTP request; after the second, it would
    // have executed SCRIPT KILL.
    for (let i = 0; i < 2; i++) expect(await text(killer, 'PING')).toMatch(/^BUSY/);
    expect(await text(killer, 'SCRIPT', 'KILL')).toBe('"OK"');
    await reply;
    await browser.closed;
  });

  test('delays commands that must wait, and they run once it is killed', async () => {
    const server = await started(1);
    const [watcher, killer] = [await server.connect(), await server.connect()];
    const { runner, reply } = await busy(server, 'EVAL', LOOP, '0');
    // WATCH takes a latch, so it and all later commands wait for the script to end.
    const answers = watcher.pipeline([['PING'], ['WATCH', 'k'], ['SET', 'k', 'v'], ['GET', 'k']]);
    runner.send(frame(['SET', 'mine', 'yes']));
    const mine = runner.nextReply();
    expect(await text(killer, 'SCRIPT', 'KILL')).toBe('"OK"');
    await reply;
    expect((await answers).slice(1)).toEqual(['OK', 'OK', 'v']);
    expect((await mine).toString()).toBe('+OK\r\n');
  });

  test('in FUNCTION LOAD times out', async () => {
    const server = await started(2);
    const client = await server.connect();
    expect(await text(client, 'FUNCTION', 'LOAD', '#!lua name=endless\nwhile true do end')).toContain(
      'FUNCTION LOAD timeout',
    );
    expect(await client.must('FUNCTION', 'LIST')).toEqual([]);
    expect(await client.must('FUNCTION', 'LOAD', LIBRARY)).toBe('lib');
  });
});

describeSkein('a script with unbounded memory use', () => {
  test('fails, and the server keeps running', async () => {
    const server = await started(2);
    const client = await server.connect();
    await client.must(
      'FUNCTION',
      'LOAD',
      '#!lua name=lib\nredis.register_function("f", function() return "still" end)',
    );
    const sha = String(await client.must('SCRIPT', 'LOAD', 'return ARGV[1]'));
    const hungry = "redis.call('set', KEYS[1], 'done') local s = 'x' while true do s = s .. s end";
    const said = await text(client, 'EVAL', hungry, '1', 'k');
    expect(said).toMatch(/^ERR/);
    // As after any script error, earlier writes are kept.
    expect(await client.must('GET', 'k')).toBe('done');
    expect(await client.must('EVALSHA', sha, 0, 'x')).toBe('x');
    expect(await client.must('FCALL', 'f', 0)).toBe('still');
    expect(await client.must('DEBUG', 'CHECK')).toBe('OK');
    server.signal('SIGKILL');
    await server.exit();
    const again = servers.add(await server.restart());
    const second = await again.connect();
    expect(await second.must('GET', 'k')).toBe('done');
    expect(await second.must('FCALL', 'f', 0)).toBe('still');
  });
});
