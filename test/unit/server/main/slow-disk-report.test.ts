import { expect, test } from 'vitest';
import { createLatencyEvents, LatencyEvents } from '../../../../src/engine/stats/latency-events.ts';
import { SlowDiskReport } from '../../../../src/server/main/slow-disk-report.ts';
import { DiskWaits } from '../../../../src/storage/journal/disk-waits.ts';
import { createJournalMemory, JournalWords } from '../../../../src/storage/journal/journal-memory.ts';

function start(thresholdMs = 0) {
  // The 32-bit timestamps overflow during the first wait.
  let nowMs = 2 ** 40 + 2 ** 31 - 50;
  const memory = createJournalMemory(2, { blockBytes: 256, chainBytes: 4096 });
  const waits = new DiskWaits(memory, { monotonicMs: () => nowMs });
  const events = new LatencyEvents(createLatencyEvents());
  const lines: string[] = [];
  const log = { line: (level: string, text: string) => void lines.push(`${level} ${text}`) };
  const report = new SlowDiskReport({ waits, events, log, thresholdMs: () => thresholdMs, wallMs: () => nowMs });
  const pass = (ms: number): void => report.tick((nowMs += ms));
  const wait = (cause: 'always' | 'fsync', ms: number): void => {
    waits.begin(cause);
    pass(ms);
    waits.end(cause);
    pass(0);
  };
  return { memory, waits, events, lines, pass, wait };
}

test('fast waits, isolated spikes and background syncs below two seconds cause no warning', () => {
  const { lines, events, pass, wait } = start(100);
  for (let i = 0; i < 50; i++) wait('always', 99);
  for (let i = 0; i < 3; i++) {
    wait('always', 700);
    wait('fsync', 1999);
    pass(10_000);
  }
  expect(lines).toEqual([]);
  expect(events.all().map(({ event, samples }) => [event, samples.length])).toEqual([['aof-fsync-always', 3]]);
});

test('a disk wait is measured once despite a nested wait, and ends when its operation throws', async () => {
  const { waits, pass } = start();
  const fail = () => {
    waits.measure('admin', () => pass(200));
    pass(300);
    throw new Error('disk full');
  };
  expect(() => waits.measure('admin', fail)).toThrow('disk full');
  await expect(waits.measureAsync('admin', Promise.resolve().then(fail))).rejects.toThrow('disk full');
  expect(waits.all().find(({ cause }) => cause === 'admin')).toMatchObject({ totalMs: 1000, currentMs: 0 });
});

test('repeated slow waits are logged every 30 seconds, and their end once', () => {
  const { waits, events, lines, pass, wait } = start();
  for (let i = 0; i < 100; i++) wait('always', 700);
  expect(lines).toEqual(new Array(3).fill(expect.stringMatching(/^warning Slow disk \(always\).*longest 700 ms/)));
  pass(10_000);
  pass(10_000);
  expect(lines.slice(3)).toEqual(['notice There are no more slow waits for the disk']);
  expect(waits.all()).toContainEqual({
    cause: 'always',
    totalMs: 70_000,
    slowWaits: 100,
    longestMs: 700,
    currentMs: 0,
    isSlow: false,
  });
  expect(events.all()).toEqual([]);
});

test('a write that hangs is reported before it returns, and its completion also ends the backlog wait', () => {
  const { memory, waits, lines, pass } = start();
  const shard = new JournalWords(memory, 1);
  waits.beginWrite(shard);
  waits.begin('backlog');
  pass(1000);
  expect(lines.join()).toMatch(/\(write\).*current 1000 ms.*\(backlog\)/);
  waits.endWrite(shard);
  pass(10_000);
  expect(waits.all().filter(({ isSlow }) => isSlow)).toEqual([]);
});
