import { expect, it } from 'vitest';
import { InProcess } from '../../commands/in-process.ts';
import { keyInShard, peek, put } from '../../commands/seed-keys.ts';

const HIDDEN = 2;
const OUT_OF_RANGE = '-ERR DB index is out of range\r\n';

/** Returns a server with a key in each shard and capacity for one hidden database. */
function newServer(): { server: InProcess; keys: string[] } {
  const settings = { 'enable-debug-command': 'yes' };
  const server = new InProcess({ shards: 2, databases: HIDDEN, rootCount: HIDDEN + 1, settings });
  const keys = server.access.spaces.map((_, shard) => keyInShard(server, shard, 'key'));
  for (const key of keys) put(server, key, 'visible');
  return { server, keys };
}

function fillHidden(server: InProcess, keys: string[]): void {
  for (const key of keys) put(server, key, 'hidden', server.nowMs + 5, HIDDEN);
  for (let i = 0; i < 1000; i++) put(server, `${i}`, 'x'.repeat(100), server.nowMs + i, HIDDEN);
}

/** Returns a numeric field from a reply of INFO or MEMORY STATS. */
function figure(reply: string, name: string): number {
  return Number(new RegExp(`${name}(?:\r\n)?:(\\d+)`).exec(reply)?.[1]);
}

it('commands do not see keys of a hidden database', () => {
  const { server, keys } = newServer();
  const replies = () =>
    [['DBSIZE'], ['KEYS', '*'], ['INFO', 'keyspace'], ['DEBUG', 'DIGEST']].map((words) => server.run(...words));
  const before = replies();
  fillHidden(server, keys);
  expect(replies()).toEqual(before);
  expect(server.run('SELECT', HIDDEN)).toBe(OUT_OF_RANGE);
  expect(server.run('SWAPDB', 0, HIDDEN)).toBe(OUT_OF_RANGE);
  expect(server.run('MOVE', keys[0], HIDDEN)).toBe(OUT_OF_RANGE);
  expect(server.run('COPY', keys[0], keys[0], 'DB', HIDDEN)).toBe(OUT_OF_RANGE);
  server.run('FLUSHALL');
  expect(keys.map((key) => peek(server, key, HIDDEN))).toEqual(keys.map(() => ['hidden', server.nowMs + 5]));
});

it('the memory of a hidden database is counted and freed', () => {
  const { server, keys } = newServer();
  const { access } = server;
  const overheads = () => [
    figure(server.run('INFO', 'memory'), 'used_memory_overhead'),
    figure(server.run('MEMORY', 'STATS'), 'overhead.total'),
  ];
  const [live, before] = [access.liveBytes(), overheads()];
  fillHidden(server, keys);
  expect(access.liveBytes()).toBeGreaterThan(live + 100_000);
  for (const [i, bytes] of overheads().entries()) expect(bytes).toBeGreaterThan(before[i] + 10_000);
  for (const ks of access.spaces) {
    ks.flush(HIDDEN);
    while (ks.freeDropped(100));
  }
  expect(access.liveBytes()).toBe(live);
  expect(overheads()).toEqual(before);
});

it('a swap makes hidden keys visible, with their expiries', () => {
  const { server, keys } = newServer();
  fillHidden(server, keys);
  for (const ks of server.access.spaces) ks.swap(0, HIDDEN);
  expect(server.run('DBSIZE')).toBe(':1002\r\n');
  expect(keys.map((key) => server.run('PTTL', key))).toEqual(keys.map(() => ':5\r\n'));
  expect(keys.map((key) => peek(server, key, HIDDEN))).toEqual(keys.map(() => ['visible', -1]));
  expect(server.run('DEBUG', 'CHECK')).toBe('+OK\r\n');
});
