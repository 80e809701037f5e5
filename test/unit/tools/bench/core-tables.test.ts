/** Tests the tables, the goals and the slot-aware requests of the benchmark `cores`. */
import { expect, test } from 'vitest';
import { goalTable, rolesFor, WRITE_GOALS } from '../../../../bench/server/cores/core-goals.ts';
import {
  GUIDE_TITLE,
  LOADS,
  MEMTIER_TITLE,
  prepareByNode,
  SLOT_AWARE_LOADS,
  slotOfCommand,
  titleOf,
} from '../../../../bench/server/cores/core-loads.ts';
import {
  ALLOWED_WORKERS,
  figureTable,
  type Measured,
  type Role,
  ratioFigure,
  THROUGHPUT,
} from '../../../../bench/server/cores/core-results.ts';
import { SLOTS } from '../../../../src/storage/keyspace/slot.ts';

function server(role: Role, thousands: number[], latchShare = Number.NaN): Measured {
  const rounds = thousands.map((rate) => ({ perSecond: 1000 * rate, p99Ms: 1, cpuMicros: 1, generatorBusy: 0 }));
  return { title: role, role, rounds, latchShare };
}

test('each goal for writes names a load, and needs only the servers that it compares', () => {
  const titles = [...LOADS.map(titleOf), GUIDE_TITLE, MEMTIER_TITLE];
  expect(WRITE_GOALS.filter(({ load }) => !titles.includes(load))).toEqual([]);
  expect(rolesFor(WRITE_GOALS, 'SET with keyspace events -P 128')).toEqual(['one worker', 'default', '16 shards']);
  expect(rolesFor(WRITE_GOALS, 'GET -P 16')).toEqual([]);
});

test('the goal table marks ratios below and latch shares above their goals, but no figure that is absent', () => {
  const set = [
    server('processes', [1000]),
    server('default', [850]),
    server('16 shards', [740]),
    server('one worker, 16 shards', [500], 0.06),
  ];
  const table = goalTable(WRITE_GOALS, new Map([['SET -P 128', set]]), 2, new Map([[MEMTIER_TITLE, 'not installed']]));
  expect(table[1]).toBe('| SET -P 128 | × one process per core | 0.85× | ≥ 0.85× | 0.74× | ≥ 0.75×: **missed** |');
  expect(table[3]).toMatch(/\| 6\.0 % \| ≤ 5\.0 %: \*\*missed\*\* \|$/);
  expect(table.find((line) => line.includes(MEMTIER_TITLE))).toContain('| not installed | ≥ 1.00× |');
  expect(table.filter((line) => line.includes('missed'))).toHaveLength(2);
});

test('a table has one number per cell, and omits rows and columns without any', () => {
  const peers = [server('peer', [10, 10, 10]), server('peer', [100, 200, 400])];
  const results = new Map([
    ['writes', [...peers, server('default', [150, 100, 800], 0.04)]],
    ['reads', [server('default', [3], 0)]],
  ]);
  const rows = (figure: typeof THROUGHPUT) => figureTable(results, ['default', '16 shards'], figure).slice(1);
  expect(rows(THROUGHPUT)).toEqual(['| writes | 150k/s |', '| reads | 3.0k/s |']);
  expect(rows(ratioFigure('peer'))).toEqual(['| writes | 1.50× |']);
  expect(rows(ALLOWED_WORKERS)).toEqual(['| writes | 25 workers |', '| reads | no limit |']);
  expect(figureTable(results, ['default'], ratioFigure('processes'))).toEqual([]);
});

test('each group of slot-aware requests has only the keys of its node', () => {
  const nodeOfSlot = Array.from({ length: SLOTS }, (_, slot) => (slot >> 10) % 2);
  const { groups } = prepareByNode(SLOT_AWARE_LOADS[0], 4, nodeOfSlot);
  const nodesOf = (pipeline: Uint8Array) =>
    Buffer.from(pipeline)
      .toString()
      .match(/key:\d+/g)!
      .map((key) => nodeOfSlot[slotOfCommand(['GET', key])]);
  expect(groups.map(([first]) => [...new Set(nodesOf(first))])).toEqual([[0], [1]]);
});
