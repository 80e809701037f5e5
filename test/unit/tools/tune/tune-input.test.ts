/** Tests the inputs of the tuner: options, recorded stats and machine facts. */
import { expect, test } from 'vitest';
import { keysThatFit } from '../../../../src/tools/tune/machine-capacity.ts';
import { adviceFor, type MachineFacts } from '../../../../src/tools/tune/machine-facts.ts';
import { activeClients, hotKeysOf, workloadBetween } from '../../../../src/tools/tune/recorder.ts';
import { parseTuneOptions } from '../../../../src/tools/tune/tune-options.ts';
import { DEFAULT_WORKLOAD } from '../../../../src/tools/tune/workload.ts';

test.each([
  ['--clients 0', 'from 1 to'],
  ['--workers 2,x', "not 'x'"],
  ['--rounds 1', 'from 3 to'],
  ['--mix get=1,flushall=1', "Cannot imitate 'flushall'"],
  ['--mix get=many', 'weight of get'],
  ['--fsync never', 'always or everysec'],
  ['--tls', 'needs --record'],
  ['--record a:1 --workload b', 'not both'],
  ['--live a:1 --mix get', '--mix cannot be used with --live'],
  ['--live=', 'needs the address'],
  ['--live a:1 --user watcher', 'needs a password'],
  ['--hot-keys 3', 'needs --hot-percent'],
  ['--hot-percent 101', 'from 0 to 100'],
  ['--port 6379', '--port'],
])('rejects %s', (line, reason) => {
  expect(() => parseTuneOptions(line.split(' '))).toThrow(reason);
});

test.each([
  ['cache:7000 -a secret', { host: 'cache', port: 7000, password: 'secret', tls: null }],
  ['[::1]:7000 --cacert ca.pem', { host: '::1', tls: { cacert: 'ca.pem' } }],
  ['rediss://ann:pw@cache', { port: 6379, user: 'ann', password: 'pw', tls: {} }],
  ['/run/redis.sock', { socket: '/run/redis.sock' }],
])('--record %s is parsed into connection options', (line, server) => {
  expect(parseTuneOptions(['--record', ...line.split(' ')]).recordedServer).toMatchObject(server);
});

test.each([
  ['cmdstat_get:calls=5', 'cmdstat_get:calls=5\r\ncmdstat_client|list:calls=9', 'no application commands'],
  ['', 'cmdstat_blpop:calls=5', 'cannot imitate any of: blpop'],
  ['total_commands_processed:9', 'total_commands_processed:1', 'were reset'],
])('deriving a workload fails with a reason for the statistics %j to %j', (first, last, reason) => {
  expect(() => workloadBetween(first, last, 1)).toThrow(reason);
});

test('idle clients, replicas, subscribers and the recorder do not count as active clients', () => {
  const list = ['0 flags=N', '3 flags=N', '2 flags=b', '99 flags=N', '0 flags=S', '0 flags=P'];
  expect(activeClients(list.map((rest) => `id=1 idle=${rest} db=0`).join('\n'), 10)).toBe(2);
});

test.each([
  [[1], 1, 100],
  [[0.2, 0.2, 0.2, 0.001], 3, 60],
  [[0.8, 0.02, 0.02], 1, 84],
  [[0.002, 0.002], 1, 0],
])('traffic shares of %j are modelled as %i hot keys with %i percent of the traffic', (shares, hotKeys, hotPercent) => {
  expect(hotKeysOf(shares.map((net) => ({ key: '', cpu: 0, net })))).toEqual({ hotKeys, hotPercent });
});

const GOOD: MachineFacts = {
  cores: 8,
  busy: 0,
  memoryBytes: 2 ** 34,
  freeBytes: 2 ** 33,
  hugePages: 'madvise',
  governor: null,
  openFiles: null,
  backlog: 4096,
  syncMs: 0.2,
  diskIsMemory: false,
  diskFreeBytes: 2 ** 40,
};

test.each([
  [{ busy: 0.5 }, 'Other programs'],
  [{ governor: 'powersave' }, 'cpupower'],
  [{ hugePages: 'never' }, 'madvise'],
  [{ openFiles: 1024 }, 'ulimit'],
  [{ backlog: 128 }, 'somaxconn'],
  [{ diskIsMemory: true }, '--dir'],
  [{ syncMs: 10 }, '100 writes per second'],
])('the machine property %j gets exactly one matching piece of advice', (fact, text) => {
  expect(adviceFor({ ...GOOD, ...fact })).toEqual([expect.stringContaining(text)]);
});

test('the number of keys is limited so that the data of all servers fits in memory and on disk', () => {
  expect(keysThatFit(DEFAULT_WORKLOAD, GOOD, 4, 10)).toBe(DEFAULT_WORKLOAD.keys);
  const large = { ...DEFAULT_WORKLOAD, valueBytes: 1 << 20 };
  expect(keysThatFit(large, GOOD, 4, 86_400)).toBe(512);
  expect(keysThatFit(large, { ...GOOD, diskFreeBytes: 2 ** 30 }, 4, 86_400)).toBe(64);
  expect(() => keysThatFit({ ...large, pipeline: 1000 }, GOOD, 4, 10)).toThrow('would not fit');
});
