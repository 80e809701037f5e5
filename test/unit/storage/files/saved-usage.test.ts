/** Checks that a snapshot preserves the idle time or access frequency of keys if maxmemory-policy needs it. */
import { expect, test } from 'vitest';
import { KeyUsage, USAGE } from '../../../../src/storage/keyspace/key-usage.ts';
import { InProcess } from '../../commands/in-process.ts';
import { load, save } from './stored-state.ts';

test.each([
  ['allkeys-lru', 'IDLETIME', 7000],
  ['allkeys-lfu', 'FREQ', 200],
])('under %s, the idle time or frequency of a key survives a save and a load', (policy, what, expected) => {
  const settings = { 'maxmemory-policy': policy };
  const server = new InProcess({ shards: 2, settings });
  const empty = new InProcess({ shards: 2, settings });
  empty.nowMs = server.nowMs;
  for (const key of ['a', 'b', 'list']) server.run('RPUSH', key, 'x');
  const payload = server
    .run('DUMP', 'a')
    .replace(/^\$\d+\r\n/, '')
    .slice(0, -2);
  server.run('RESTORE', 'used', 0, Buffer.from(payload, 'latin1'), what, expected);
  server.run('SET', 'plain', 'x');
  const usage = new KeyUsage();
  const isFrequency = what === 'FREQ';
  if (isFrequency) usage.mode = USAGE.frequency;
  const files = save(server, { isFrequency, now: usage.clockAt(Math.floor(server.nowMs / 1000)) });
  empty.run('PING');
  load(empty, files);
  expect(empty.run('OBJECT', what, 'used')).toBe(`:${expected}\r\n`);
  expect(empty.run('OBJECT', what, 'plain')).toBe(isFrequency ? ':5\r\n' : ':0\r\n');
});
