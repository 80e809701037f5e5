/** Tests the cross-shard MSET and DEL of a sorted batch, which run in one part for each shard. */

import { describe, expect, test, vi } from 'vitest';
import { setHistoryRules } from '../../../../../src/engine/api/rules/history-rules.ts';
import { DURABILITY_RULES, setRulesText } from '../../../../../src/storage/shard/rules-text.ts';
import { STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import { frame } from '../../../../support/resp-client.ts';
import { type Command, Pipelines, whenSleeping } from './pipelines.ts';

/** With four shards, each key is in the shard of its number. */
const [K0, K1, K2, K3] = ['b', 'c', 'd', 'a'];
const OK = '+OK\r\n';
const TWO_MSETS: Command[] = [
  ['MSET', K2, '1', K0, '1', K2, '2'],
  ['MSET', K0, '3', K1, '3'],
];

/** Returns a server in which each shard has set pages aside. */
function fourShards(): Pipelines {
  const pipelines = new Pipelines({ shards: 4, replicates: true });
  for (const key of [K0, K1, K2, K3]) pipelines.server.run('SET', key, '0');
  expect(pipelines.server.records().map(({ shard }) => shard)).toEqual([0, 1, 2, 3]);
  return pipelines;
}

const recordsOf = ({ server }: Pipelines): string[] =>
  server.records().map(({ shard, words }) => `${shard}: ${words.join(' ')}`);
const framesOf = (...commands: Command[]): string => Buffer.concat(commands.map(frame)).toString('latin1');

describe('a split command', () => {
  test('is journaled in parts, shard by shard, and is replied to, counted and replicated once', () => {
    const pipelines = fourShards();
    const stream = pipelines.readStream();
    const commands = [...TWO_MSETS, ['GET', K2], ['DEL', K3, K0, K0, `{${K1}}missing`]];
    expect(pipelines.send(commands)).toBe(`${OK}${OK}$1\r\n2\r\n:2\r\n`);
    expect(pipelines.batchCounts()).toEqual({ sorted: 1 });
    expect(recordsOf(pipelines)).toEqual([
      `0: MSET ${K0} 1`,
      `0: MSET ${K0} 3`,
      `0: DEL ${K0} ${K0}`,
      `1: MSET ${K1} 3`,
      `2: MSET ${K2} 1 ${K2} 2`,
      `3: DEL ${K3}`,
    ]);
    expect(stream()).toBe(framesOf(['SELECT', '0'], ...TWO_MSETS, commands[3]));
    expect(pipelines.server.run('INFO', 'commandstats')).toContain('cmdstat_mset:calls=2,');
  });

  test('that changes nothing is replicated only as the deletions of the keys that have expired', () => {
    const pipelines = fourShards();
    pipelines.server.run('PEXPIRE', K1, '1');
    pipelines.server.nowMs += 2;
    const stream = pipelines.readStream();
    const del = ['DEL', `{${K0}}missing`, K1];
    expect(pipelines.send([del, del])).toBe(':0\r\n:0\r\n');
    expect(stream()).toBe(framesOf(['SELECT', '0'], ['DEL', K1]));
  });

  test('releases each shard before it waits for the next', () => {
    const pipelines = fourShards();
    pipelines.other.takeTickets(2);
    const resume = (): void => {
      expect(pipelines.busyShards()).toEqual([2]);
      pipelines.other.endTickets();
    };
    expect(whenSleeping(resume, () => pipelines.send(TWO_MSETS))).toBe(OK + OK);
  });

  test('is completed if the batch stops early', () => {
    const pipelines = fourShards();
    pipelines.onRecord(() => pipelines.server.access.setState(STATE.snapshotFull, true));
    const commands = [TWO_MSETS[0], ['INCR', K0], TWO_MSETS[1]];
    expect(pipelines.offer(commands)).toBe(2);
    expect(recordsOf(pipelines)).toEqual([`0: MSET ${K0} 1`, `0: INCR ${K0}`, `2: MSET ${K2} 1 ${K2} 2`]);
  });

  test('is completed after the replies have been truncated, whatever the reply buffer contains', () => {
    const pipelines = fourShards();
    const { reply } = pipelines.server.parts();
    pipelines.onRecord(() => {
      reply.buf.fill('-');
      reply.truncate(1);
    });
    expect(pipelines.offer([['INCR', K0], TWO_MSETS[0]])).toBe(2);
    expect(recordsOf(pipelines)).toEqual([`0: INCR ${K0}`, `0: MSET ${K0} 1`, `2: MSET ${K2} 1 ${K2} 2`]);
  });

  test('is a transaction of the journals that it has changed', () => {
    const pipelines = fourShards();
    const marks = pipelines.server.server.journals.map((journal) => vi.spyOn(journal, 'markTransaction'));
    pipelines.send([TWO_MSETS[0], ['INCR', K1], ['DEL', `{${K1}}missing`, `{${K3}}missing`]]);
    expect(marks.map(({ mock }) => mock.calls.length)).toEqual([1, 0, 1, 0]);
  });
});

test.each<[string, (pipelines: Pipelines) => unknown]>([
  ['with keyspace events', (pipelines) => pipelines.subscribeToEvents()],
  ['with a durability rule', ({ server }) => setRulesText(server.access.process, DURABILITY_RULES, 'x none')],
  ['with key histories', ({ server }) => setHistoryRules(server.access.process, 'x 1h', server.nowMs)],
  ['if a shard has no pages set aside', ({ server }) => server.access.spaces[1].arena.returnFreePages()],
  [
    'if the pool is nearly full',
    ({ server }) => vi.spyOn(server.access.spaces[0].arena.pool, 'freeDataBytes', 'get').mockReturnValue(1 << 20),
  ],
])('commands are not split %s', (_, prepare) => {
  const pipelines = fourShards();
  prepare(pipelines);
  expect(pipelines.send(TWO_MSETS)).toBe(OK + OK);
  expect(pipelines.batchCounts()).toEqual({ in_order_cross_shard: 1 });
});

test('MSET with an incomplete pair changes nothing', () => {
  const pipelines = fourShards();
  const incomplete = ['MSET', K0, '1', K1, '1', K2];
  expect(pipelines.send([incomplete, incomplete])).toMatch(/^(-ERR wrong number of arguments.*\r\n){2}$/);
  expect(recordsOf(pipelines)).toEqual([]);
});
