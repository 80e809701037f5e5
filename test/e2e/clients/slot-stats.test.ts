/** Tests CLUSTER SLOT-STATS, and HOTKEYS, which uses the same samples. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const SLOT_OF = { a: 15495, b: 3300 };
const ENABLED = { 'cluster-slot-stats-enabled': 'yes' };

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

let client: RespClient;
beforeAll(async () => {
  // With SLOWLOG on, a thread stall would cause every call to be timed.
  const options = { ...ENABLED, 'enable-debug-command': 'yes', 'slowlog-log-slower-than': -1 };
  client = await (await servers.start({ command: SKEIN, options, skeinOptions: { workers: 2, shards: 2 } })).connect(3);
});
beforeEach(() => client.pipeline([['FLUSHALL'], ['CONFIG', 'RESETSTAT']]));

type Rows = [slot: number, counts: Map<string, number>][];
const stats = async (...words: Command) => (await client.must('CLUSTER', 'SLOT-STATS', ...words)) as Rows;

async function repeat(times: number, commands: Command[]): Promise<void> {
  const burst = Array.from({ length: 500 }, () => commands).flat();
  for (let done = 0; done < times; done += 500) await client.pipelineRaw(burst);
}

test('replies and errors are those of Valkey', async ({ skip }) => {
  const command = referenceServer('valkey-9.1');
  if (command === null) return skip('valkey-9.1 is not installed');
  const options = { ...ENABLED, 'cluster-enabled': 'yes', 'cluster-port': await freePort() };
  const valkey = await (await servers.start({ command, options })).connect(3);
  await valkey.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16383);
  await waitUntil('the cluster is up', async () => (await valkey.call('GET', 'a')) === null);
  await valkey.must('CONFIG', 'RESETSTAT');
  for (const one of [valkey, client])
    await one.pipeline([
      ['SET', 'a', 'value'],
      ['GET', 'a'],
      ['MSET', 'b', 1, '{b}2', 2],
    ]);
  const ranges = ['3299 3301', '1', '2 1', 'a 1', '0 16384', '1 2 3'].map((rest) => `slotsrange ${rest}`);
  const orders = ['limit 3', 'asc limit 2', 'limit', 'limit 0', 'limit x', 'asc desc', 'limit 1 limit 1', 'x'];
  const others = ['x y', 'orderby x', 'ORDERBY NETWORK-BYTES-OUT LIMIT 2 DESC'];
  for (const line of [...ranges, ...others, ...orders.map((rest) => `orderby key-count ${rest}`)]) {
    const reply = async (one: RespClient) =>
      String(await one.callRaw(['cluster', 'slot-stats', ...line.split(' ')])).replace(/(?<=cpu-usec\r\n):\d+/g, '');
    expect(await reply(client), line).toBe(await reply(valkey));
  }
});

test.each(['auto', 'ring'])(
  'cross-shard %s: samples estimate the traffic of keys that are used in turn',
  async (mode) => {
    await client.must('CONFIG', 'SET', 'cross-shard', mode);
    await repeat(40_000, [
      ['GET', 'a'],
      ['GET', 'b'],
    ]);
    await client.must('CONFIG', 'SET', 'cross-shard', 'auto');
    const rows = await stats('ORDERBY', 'cpu-usec', 'LIMIT', 2);
    expect(new Set(rows.map(([slot]) => slot))).toEqual(new Set([SLOT_OF.a, SLOT_OF.b]));
    for (const [, counts] of rows) {
      const calls = counts.get('network-bytes-out')! / '_\r\n'.length;
      expect(Math.abs(calls / 40_000 - 1)).toBeLessThan(0.7);
      expect(counts.get('network-bytes-in')).toBe(calls * '*2\r\n$3\r\nGET\r\n$1\r\na\r\n'.length);
    }
  },
);

test('SLOT-STATS counts the keys of a large data set correctly, also inside EXEC and scripts', async () => {
  await client.must('DEBUG', 'POPULATE', 20_000);
  await client.must('DEBUG', 'POPULATE', 5000, '{b}');
  const all = await stats('SLOTSRANGE', 0, 16383);
  expect(all.reduce((sum, [, counts]) => sum + counts.get('key-count')!, 0)).toBe(25_000);
  const top = ['CLUSTER', 'SLOT-STATS', 'ORDERBY', 'key-count', 'LIMIT', 1];
  const script = ['EVAL', 'return redis.call(unpack(ARGV))[1][1]', 0, ...top];
  const rows = [all[SLOT_OF.b]];
  expect(await client.pipeline([top, ['MULTI'], top, ['EXEC'], script])).toEqual([
    rows,
    'OK',
    'QUEUED',
    [rows],
    SLOT_OF.b,
  ]);
});

test('HOTKEYS with a high SAMPLE ratio finds the hot key', async () => {
  await client.must('HOTKEYS', 'START', 'METRICS', 1, 'NET', 'SAMPLE', 300);
  await repeat(5000, [...Array(7).fill(['GET', 'a']), ['GET', 'b']]);
  const [report] = (await client.must('HOTKEYS', 'GET')) as [Map<string, unknown>];
  expect(String((report.get('by-net-bytes') as unknown[])[0])).toBe('a');
  const bytes = 40_000 * 23;
  expect(Math.abs(Number(report.get('net-bytes-all-commands-all-slots')) / bytes - 1)).toBeLessThan(0.2);
  expect(Math.abs((Number(report.get('total-net-bytes')) * 300) / bytes - 1)).toBeLessThan(0.4);
});
