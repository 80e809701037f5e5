/** Tests `daemonize yes` and what an operator sees of the daemon: pid file, Unix socket and log. */
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { RespClient } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-daemon-'));
const [pidfile, logfile, socket] = ['server.pid', 'server.log', 'server.sock'].map((name) => join(directory, name));
afterAll(() => {
  const pid = existsSync(pidfile) ? Number(readFileSync(pidfile, 'utf8')) : 0;
  rmSync(directory, { recursive: true, force: true });
  if (pid !== 0) process.kill(pid, 'SIGKILL');
});

test('with daemonize yes, the command exits with 0 once the server listens, or with 1 and the reason', async () => {
  const port = await freePort();
  // Only root may assign a file to a group that it is not a member of.
  const [group, gid] = process.getuid!() === 0 ? ['daemon', 1] : [process.getgid!(), process.getgid!()];
  const config = [
    ...['daemonize yes', `port ${port}`, 'bind 127.0.0.1', `dir ${directory}`, 'save ""', 'workers 1'],
    ...[`pidfile ${pidfile}`, 'log-format json', 'hide-user-data-from-log yes', 'availability-zone west'],
    ...[`unixsocket ${socket}`, 'unixsocketperm 770', `unixsocketgroup ${group}`],
  ].join('\n');
  const start = (...options: string[]) => run(SKEIN.program, [...SKEIN.args, '-', ...options], config);

  expect(await start('--logfile', logfile)).toMatchObject({ code: 0, stderr: '' });
  const pid = Number(readFileSync(pidfile, 'utf8'));
  expect(statSync(socket).gid).toBe(gid);
  const client = await RespClient.connect(socket);
  expect(await client.must('INFO', 'server')).toMatch(new RegExp(`process_id:${pid}\r.*availability_zone:west\r`, 's'));
  expect(((await client.must('HELLO')) as string[]).slice(-2)).toEqual(['availability_zone', 'west']);

  const second = await start();
  expect([second.code, second.stderr]).toEqual([1, expect.stringContaining(`Failed listening on port ${port}`)]);

  await waitUntil('the end of loading', async () => (await client.call('PING')) === 'PONG');
  await client.must('CLIENT', 'SETNAME', 'secret');
  await client.must('SET', 'long', 'x'.repeat(100_000));
  await client.must('CONFIG', 'SET', 'client-output-buffer-limit', 'normal 1000 0 0');
  await expect(client.call('MGET', ...Array(100).fill('long'))).rejects.toThrow();
  await waitUntil('the line about the client', () => readFileSync(logfile, 'utf8').includes('name=*redacted*'));

  process.kill(pid, 'SIGTERM');
  await waitUntil('the end of the server', () => !existsSync(pidfile));
  const lines = readFileSync(logfile, 'utf8').trimEnd().split('\n');
  expect(lines.filter((line) => JSON.parse(line).pid !== pid || line.includes('secret'))).toEqual([]);
});
