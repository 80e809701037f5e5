/** Tests the notifications that the `supervised` setting sends to the init system. */
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { NotifySocket } from './service-messages.ts';

const command = serverUnderTest();
const stock = command.kind === 'stock';
const directory = mkdtempSync(join(tmpdir(), 'skein-notify-'));
const servers = new ServerGroup();
const sockets: NotifySocket[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const socket of sockets.splice(0)) socket.close();
});
afterAll(() => rmSync(directory, { recursive: true }));

async function open(name: string): Promise<NotifySocket> {
  const socket = await NotifySocket.open(name);
  sockets.push(socket);
  return socket;
}

/** Starts the server as Debian's unit starts redis-server. */
function startUnit(env: Record<string, string>) {
  const options = { supervised: 'systemd', daemonize: 'no', save: '3600 1' };
  return servers.start({ command, config: '# settings\n', options, env, startsOver: true });
}

test.each([
  ['a path', 'perl', join(directory, '1')],
  ['an abstract name', 'perl', `@${directory}/2`],
  ['a path', 'python3', join(directory, '3')],
  ['an abstract name', 'python3', `@${directory}/4`],
])('the main process reports its state to %s, opened with %s', async (_, opener, name) => {
  const programs = mkdtempSync(join(directory, 'bin-'));
  symlinkSync(`/usr/bin/${opener}`, join(programs, opener));
  const socket = await open(name);
  const server = await startUnit({ NOTIFY_SOCKET: name, PATH: programs });
  const { pid } = server;
  const loaded = [
    `${pid} STATUS=${stock ? 'Redis' : 'Skein'} is loading...`,
    `${pid} STATUS=Ready to accept connections`,
    `${pid} READY=1`,
  ];
  await waitUntil('READY=1', () => socket.messages().length === loaded.length);
  expect(socket.messages()).toEqual(loaded);
  expect(await (await server.connect()).call('INFO', 'server')).toContain('process_supervised:systemd');
  server.signal('SIGTERM');
  expect(await server.exit()).toEqual({ code: 0, signal: null });
  const stopped = [`${pid} STOPPING=1`, `${pid} STATUS=Saving the final RDB snapshot`];
  await waitUntil('STOPPING=1', () => socket.messages().length === loaded.length + stopped.length);
  expect(socket.messages().slice(loaded.length)).toEqual(stopped);
});

test.skipIf(stock)('the log says why systemd is not notified, and the server still runs', async () => {
  const closed = await startUnit({ NOTIFY_SOCKET: join(directory, 'missing') });
  expect(closed.log()).toContain('systemd cannot be notified: ');
  expect(await (await closed.connect()).call('PING')).toBe('PONG');
  const without = await startUnit({ NOTIFY_SOCKET: '' });
  expect(without.log()).toContain('systemd supervision requested, but NOTIFY_SOCKET not found!');
  expect(await (await without.connect()).call('INFO', 'server')).toContain('process_supervised:no');
});

test.skipIf(stock)('under upstart, the process stops itself to signal that it is ready', async () => {
  const options = { supervised: 'auto' };
  const server = await servers.start({ command, options, env: { UPSTART_JOB: 'skein' }, startsOver: true });
  await waitUntil('the stop', () => /^State:\s+T/m.test(readFileSync(`/proc/${server.pid}/status`, 'utf8')));
  server.signal('SIGCONT');
  expect(await (await server.connect()).call('PING')).toBe('PONG');
});
