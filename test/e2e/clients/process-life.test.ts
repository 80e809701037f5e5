/** Tests the process as an operator sees it: startup, listening and shutdown. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { ConnectionLost, frame, RespClient } from '../../support/resp-client.ts';
import { SKEIN_PROGRAM, serverUnderTest } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const command = serverUnderTest();
const stock = command.kind === 'stock';
const OK = Buffer.from('+OK');
const CLEAN = { code: 0, signal: null };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const AOF = { appendonly: 'yes', appendfsync: 'everysec' };
const start = (options: Options = {}) =>
  startShape(servers, SHAPES[0], { options: { 'enable-debug-command': 'yes', ...options } });

describe('startup and listening', () => {
  test('a Unix socket serves clients alongside the TCP port, and is removed at shutdown', async () => {
    const server = await startShape(servers, SHAPES[0], {
      options: { unixsocket: 'server.sock', unixsocketperm: 700 },
    });
    const path = join(server.directory, 'server.sock');
    const [unix, tcp] = [await RespClient.connect(path), await server.connect()];
    expect(await unix.call('SET', 'k', 'v')).toBe('OK');
    expect(await tcp.call('GET', 'k')).toBe('v');
    expect(statSync(path).mode & 0o777).toBe(0o700);
    expect(String(await unix.call('CLIENT', 'INFO'))).toMatch(/ addr=\S*server.sock:0 .* flags=U /);
    await tcp.must('CONFIG', 'SET', 'maxclients', 2);
    const third = await RespClient.connect(path);
    expect(String(await third.nextReply())).toContain('max number of clients reached');
    await third.closed;
    const replies = await unix.pipeline(Array.from({ length: 2000 }, (_, i) => ['ECHO', i]));
    expect(replies).toEqual(Array.from({ length: 2000 }, (_, i) => String(i)));
    expect(await server.stop()).toEqual(CLEAN);
    expect(existsSync(path)).toBe(false);
  });

  test('requirepass requires AUTH, and changing it keeps authenticated clients logged in', async () => {
    const server = await start({ requirepass: 'geheim' });
    const client = await server.connect();
    expect(await client.call('GET', 'k')).toEqual(new ReplyError('NOAUTH Authentication required.'));
    expect(await client.call('AUTH', 'geheim')).toBe('OK');
    expect(await client.call('GET', 'k')).toBe(null);
    expect(await client.call('CONFIG', 'SET', 'requirepass', 'neu')).toBe('OK');
    expect(await client.call('GET', 'k')).toBe(null);
    const late = await server.connect();
    expect(await late.call('HELLO', 3, 'AUTH', 'default', 'geheim')).toBeInstanceOf(ReplyError);
    expect(await late.call('HELLO', 3, 'AUTH', 'default', 'neu')).toBeInstanceOf(Map);
  });

  test('startup fails with a log message if the port is in use', async () => {
    const first = await start({ pidfile: 'server.pid' });
    const pidfile = join(first.directory, 'server.pid');
    const second = await ServerProcess.spawn({ command, port: first.port, options: { pidfile } });
    servers.add(second);
    expect((await second.exit()).code).toBe(1);
    expect(second.log()).toContain(`Failed listening on port ${first.port}`);
    expect(Number(readFileSync(pidfile, 'utf8'))).toBe(first.pid);
    expect(await first.stop()).toEqual(CLEAN);
    expect(existsSync(pidfile)).toBe(false);
  });
});

describe('shutdown', () => {
  test.each(['SIGTERM', 'SIGINT'] as const)('%s shuts down cleanly and loses nothing', async (signal) => {
    const server = await start(AOF);
    const client = await server.connect();
    await client.pipeline(Array.from({ length: 500 }, (_, i) => ['SET', `k:${i}`, i]));
    server.signal(signal);
    expect(await server.exit()).toEqual(CLEAN);
    await client.closed;
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('DBSIZE')).toBe(500);
  });

  test('writes that were acknowledged before a shutdown survive it', async () => {
    const server = await start(AOF);
    const client = await server.connect();
    const other = await server.connect();
    const owed = client.pipelineEach(Array.from({ length: 5000 }, (_, i) => ['SET', `k:${i}`, i]));
    await owed[0];
    other.send(frame(['SHUTDOWN']));
    const settled = await Promise.allSettled(owed);
    // A late write may be rejected, but it must not get OK and then be lost.
    const answered = settled.filter((one) => one.status === 'fulfilled' && one.value[0] === OK[0]).length;
    expect(await server.exit()).toEqual(CLEAN);
    await expect(other.nextReply()).rejects.toThrow(ConnectionLost);
    const again = servers.add(await server.restart());
    const present = Number(await (await again.connect()).call('DBSIZE'));
    expect(present).toBeGreaterThanOrEqual(answered);
  });

  test('under npm start, the two signals from the terminal and from npm cause one clean shutdown', async () => {
    const env = { npm_lifecycle_event: 'start' };
    const server = await startShape(servers, SHAPES[0], { options: { save: '3600 1' }, env });
    const client = await server.connect();
    await client.must('SET', 'kept', 'yes');
    server.signal('SIGINT');
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual(CLEAN);
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
  });

  test.skipIf(stock)('under npm start, a signal that ends only the shell causes a clean shutdown', async () => {
    const env = { npm_lifecycle_event: 'start', npm_package_name: 'skein-server' };
    // The trailing `true` prevents the shell from replacing itself with the server through exec.
    const args = ['-c', '"$0" "$@"; true', SKEIN_PROGRAM.program, ...SKEIN_PROGRAM.args];
    const shell = await servers.start({
      command: { kind: 'skein', program: 'sh', args },
      options: { save: '3600 1' },
      env,
    });
    await (await shell.connect()).must('SET', 'kept', 'yes');
    shell.signal('SIGTERM');
    // The server inherits the shell's output pipes, so this also waits for the server to exit.
    await shell.exit();
    const again = servers.add(await shell.restart({ command }));
    expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
  });

  test('a shutdown signal is ignored if its snapshot fails, and the next one tries again', async () => {
    const server = await start({ save: '3600 1' });
    const client = await server.connect();
    await client.must('SET', 'kept', 'yes');
    // A file cannot replace a non-empty directory.
    const place = join(server.directory, 'dump.rdb');
    mkdirSync(join(place, 'in-the-way'), { recursive: true });
    server.signal('SIGTERM');
    await waitUntil('a refusal', async () => server.log().includes("can't exit"));
    await client.must('SET', 'later', 'yes');
    rmSync(place, { recursive: true });
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual(CLEAN);
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('MGET', 'kept', 'later')).toEqual(['yes', 'yes']);
  });

  test.each(['NOSAVE', 'NOW', 'FORCE'])('SHUTDOWN %s exits cleanly', async (option) => {
    const server = await start();
    const client = await server.connect();
    client.send(frame(['SHUTDOWN', option]));
    expect(await server.exit()).toEqual(CLEAN);
    await client.closed;
  });

  test('SHUTDOWN with a wrong option is an error, and the server keeps running', async () => {
    const server = await start();
    const client = await server.connect();
    expect(await client.call('SHUTDOWN', 'LATER')).toEqual(new ReplyError('ERR syntax error'));
    expect(await client.call('PING')).toBe('PONG');
  });

  test.skipIf(stock).each(['PANIC', 'SEGFAULT'])(
    'a worker that dies (DEBUG %s) takes the process down',
    async (how) => {
      const server = await start(AOF);
      const client = await server.connect();
      const others = await Promise.all(Array.from({ length: 3 }, () => server.connect()));
      await client.must('SET', 'kept', 'yes');
      client.send(frame(['DEBUG', how]));
      const { code, signal } = await server.exit();
      expect(code === 0 && signal === null).toBe(false);
      for (const one of [client, ...others]) await one.closed;
      expect(server.log()).toMatch(/worker \d/);
      const again = servers.add(await server.restart());
      expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
    },
  );

  test.skipIf(stock)('the server keeps running after its standard output is closed', async () => {
    const server = await start();
    server.closeOutput();
    const client = await server.connect();
    expect(await client.call('DEBUG', 'LOG', 'into the void')).toBe('OK');
    expect(await client.call('PING')).toBe('PONG');
    expect(await server.stop()).toEqual(CLEAN);
  });
});
