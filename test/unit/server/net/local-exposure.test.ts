/** Sockets and files must never be open to more users than they are meant for. */
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { SettingsStore } from '../../../../src/config/settings-store.ts';
import { systemFiles } from '../../../../src/env/files.ts';
import { processHost } from '../../../../src/env/process-host.ts';
import { openBusWarning } from '../../../../src/features/cluster/node/bus-settings.ts';
import { type NodeIdentity, writeIdentity } from '../../../../src/features/raft/store/node-identity.ts';
import { listenUnix } from '../../../../src/server/net/listener.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-test-'));
const modeOf = (name: string): number | undefined => {
  const stats = statSync(join(directory, name), { throwIfNoEntry: false });
  return stats === undefined ? undefined : stats.mode & 0o777;
};
const ignore = (): void => {};
afterAll(() => rmSync(directory, { recursive: true }));

// On Windows, Node.js supports no Unix sockets, and files have no POSIX modes: they inherit the permissions of their
// directory.
const withModes = test.skipIf(process.platform === 'win32');

withModes('the Unix socket has its mode before it listens, and is removed when it closes', async () => {
  // Every form of `listen()` eventually calls this internal method of Node.js.
  const prototype = net.Server.prototype as unknown as { _listen2(...args: unknown[]): void };
  const listen = prototype._listen2;
  let modeAtListen: number | undefined;
  const spy = vi.spyOn(prototype, '_listen2').mockImplementation(function (this: unknown, ...args) {
    modeAtListen = modeOf('socket');
    listen.apply(this, args);
  });
  const server = await listenUnix(
    processHost,
    { path: join(directory, 'socket'), mode: 0o600, group: '' },
    ignore,
    ignore,
  );
  spy.mockRestore();
  server.close();
  expect([modeAtListen, modeOf('socket')]).toEqual([0o600, undefined]);
  await expect(
    listenUnix(processHost, { path: join(directory, 'missing', 'socket'), mode: 0o600, group: '' }, ignore, ignore),
  ).rejects.toThrow(/^bind: /);
});

withModes('only its owner can read the secret of a Raft group', () => {
  writeIdentity(systemFiles, directory, {} as NodeIdentity);
  expect(modeOf('identity')).toBe(0o600);
});

test('a cluster bus without TLS gets a warning if other hosts can reach it', () => {
  const plain = new SettingsStore(SettingsStore.create({}));
  expect(openBusWarning(plain, ['127.0.0.1', '::1'])).toBeNull();
  for (const address of ['0.0.0.0', '::', '10.0.0.1'])
    expect(openBusWarning(plain, ['::1', address])).toContain('no authentication');
  expect(openBusWarning(new SettingsStore(SettingsStore.create({ 'tls-cluster': 1 })), ['0.0.0.0'])).toBeNull();
});
