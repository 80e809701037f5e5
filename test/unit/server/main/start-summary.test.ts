import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import '../../../../src/features/list.ts';
import { loadSettings } from '../../../../src/config/settings-parser.ts';
import { SettingsStore, type SettingValues } from '../../../../src/config/settings-store.ts';
import { startSummary } from '../../../../src/server/main/start-summary.ts';

function summary(options: string, open: Record<string, [string, number][]> = {}): string[] {
  const nothing = () => Buffer.alloc(0);
  const sources = { readFile: nothing, readStdin: nothing, listFiles: () => [], directory: String, cwd: '/work' };
  const { values } = loadSettings(options.split(' '), sources);
  const settings = new SettingsStore(SettingsStore.create(Object.fromEntries(values) as SettingValues));
  const addressesOf = (kind: string) => (open[kind] ?? []).map(([address, port]) => ({ address, port, family: '' }));
  return startSummary(settings, addressesOf, undefined);
}

test('the startup summary lists every socket and a dashboard URL that a browser can open', () => {
  expect(summary('--unixsocket /s', { tcp: [['::1', 1]], tls: [['10.0.0.1', 2]], http: [['0.0.0.0', 3]] })).toEqual([
    'Listening on [::1]:1, 10.0.0.1:2 (TLS), /s',
    `Data directory: ${resolve('/work/data')}`,
    'Durability: appendfsync everysec: a power failure can lose the last second',
    'Dashboard: http://127.0.0.1:3/dashboard/',
  ]);
});

test.each([
  ['--appendfsync always --durability-rule cache:* none', /always: .* except as set by durability-rule$/],
  ['--appendonly no', /since the last snapshot/],
  ['--appendonly no --save', /no save points/],
  ['--dir skein-without-files-0', /none; set the option dir/],
])('the summary states the durability that %s provides', (options, text) => {
  expect(summary(options)[2]).toMatch(text);
});
