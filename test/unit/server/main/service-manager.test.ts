import { mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { loadSettings } from '../../../../src/config/settings-parser.ts';
import { SettingsStore, type SettingValues } from '../../../../src/config/settings-store.ts';
import { Log } from '../../../../src/engine/stats/log.ts';
import { ServiceManager } from '../../../../src/server/main/service-manager.ts';

const base = mkdtempSync(join(tmpdir(), 'skein-manager-'));
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  rmSync(base, { recursive: true });
});

test('during a long load, the systemd start timeout is extended', () => {
  const messages = join(base, 'messages');
  vi.useFakeTimers();
  vi.stubEnv('NOTIFY_SOCKET', '/somewhere');
  // A file stands in for the socket.
  vi.stubEnv('SKEIN_NOTIFY_FD', String(openSync(messages, 'a')));
  const nothing = Buffer.alloc(0);
  const sources = { readFile: () => nothing, readStdin: () => nothing, listFiles: () => [], cwd: base };
  const { values } = loadSettings(['--supervised', 'auto'], { ...sources, directory: (path) => path });
  const settings = new SettingsStore(SettingsStore.create(Object.fromEntries(values) as unknown as SettingValues));
  const manager = new ServiceManager(settings, new Log(1, Date.now, () => {}, settings));
  manager.loading();
  vi.advanceTimersByTime(25_000);
  manager.ready();
  vi.advanceTimersByTime(25_000);
  expect(readFileSync(messages, 'utf8').split('\n')).toEqual([
    'STATUS=Skein is loading...',
    'EXTEND_TIMEOUT_USEC=30000000',
    'EXTEND_TIMEOUT_USEC=30000000',
    'STATUS=Ready to accept connections',
    'READY=1',
    '',
  ]);
});
