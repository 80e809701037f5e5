/** Transactions that arrive whole in a pipeline. pipeline-model.test.ts compares them with queued transactions. */

import { expect, test } from 'vitest';
import { type Command, LEFT, Pipelines, RIGHT } from './pipelines.ts';

const transaction = (...commands: Command[]): Command[] => [['MULTI'], ...commands, ['EXEC']];
const TRANSFER = transaction(['DECR', LEFT], ['INCR', RIGHT]);
const replyOf = (left: number): string => `+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:${left}\r\n:${-left}\r\n`;

test('consecutive transactions share one acquisition', () => {
  const pipelines = new Pipelines({ shards: 2 });
  expect(pipelines.acquisitions([...TRANSFER, ...TRANSFER, ...TRANSFER])).toEqual(['queued 0,1: 6']);
  expect(pipelines.replies).toBe([-1, -2, -3].map(replyOf).join(''));
});

test('a transaction is queued as usual if its client watches a key', () => {
  const pipelines = new Pipelines({ shards: 2 });
  const { server } = pipelines;
  server.run('WATCH', LEFT);
  server.runAs(server.connect(), 'SET', LEFT, '5');
  expect(pipelines.send(TRANSFER)).toBe('+OK\r\n+QUEUED\r\n+QUEUED\r\n*-1\r\n');
});

test.each<[string, Command[]]>([
  ['is incomplete', TRANSFER.slice(0, -1)],
  ['contains an invalid command', transaction(['INCR', LEFT], ['GET'])],
  ['contains a script', transaction(['INCR', LEFT], ['EVAL', 'return 1', '0'])],
  ['is discarded', [['MULTI'], ['INCR', LEFT], ['DISCARD']]],
  ['has an EXEC with an argument', [['MULTI'], ['INCR', LEFT], ['EXEC', 'now']]],
])('a transaction that %s is not batched', (_, commands) => {
  expect(new Pipelines({ shards: 2 }).offer(commands)).toBe(0);
});

test('a transaction is not batched if its user may not run EXEC', () => {
  const pipelines = new Pipelines({ shards: 2 });
  pipelines.server.run('ACL', 'SETUSER', 'default', '-exec');
  expect(pipelines.send(TRANSFER)).toMatch(/-EXECABORT .*NOPERM/);
  expect(pipelines.server.run('EXISTS', LEFT, RIGHT)).toBe(':0\r\n');
});

test('a batch stops at the reply size limit only between transactions', () => {
  const pipelines = new Pipelines({ shards: 2 });
  expect(pipelines.offer([...TRANSFER, ...TRANSFER], 1)).toBe(TRANSFER.length);
  expect(pipelines.busyShards()).toEqual([]);
});

test('transactions that each use one shard share an acquisition only with those of the same shard', () => {
  const [left, right] = [LEFT, RIGHT].map((key) => transaction(['INCR', key], ['INCR', key]));
  const pipelines = new Pipelines({ shards: 2 });
  expect(pipelines.acquisitions([...left, ...left, ...right])).toEqual(['queued 0: 4', 'queued 1: 2']);
});

test('a batch stops after a slow transaction', () => {
  const pipelines = new Pipelines({ shards: 2 });
  const write = transaction(['SET', LEFT, 'v']);
  pipelines.onRecord(() => (pipelines.uptimeMs += 100));
  expect(pipelines.offer([...write, ...write])).toBe(write.length);
});

test('no transaction of a batch starts beyond maxmemory', () => {
  const pipelines = new Pipelines({ shards: 2, settings: { maxmemory: '4mb' } });
  // `run` applies the settings.
  pipelines.server.run('PING');
  const commands = [1, 2, 3, 4].flatMap((n) => transaction(['SETBIT', `{${LEFT}}${n}`, String(8 * 3e6), '1']));
  expect(pipelines.send(commands)).toContain('-EXECABORT');
  expect(pipelines.server.run('DBSIZE')).toBe(':2\r\n');
});
