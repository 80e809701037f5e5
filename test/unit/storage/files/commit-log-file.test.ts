/** Group commits through the commit log, and recovery from it after a loss of power. */

import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { systemClock } from '../../../../src/env/clock.ts';
import { ERRNO } from '../../../../src/env/files.ts';
import { sleep } from '../../../../src/env/pauses.ts';
import { applyCommitLog, commitLogPath } from '../../../../src/storage/files/commit-log-file.ts';
import { readFileLine } from '../../../../src/storage/files/journal-file.ts';
import { GroupCommit } from '../../../../src/storage/journal/group-commit.ts';
import { JournalControl } from '../../../../src/storage/journal/journal-control.ts';
import { POLICY, type Policy } from '../../../../src/storage/journal/journal-memory.ts';
import { BLOCK_BYTES } from '../../../../src/storage/journal/log-blocks.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';
import { MemoryFiles } from '../journal/memory-files.ts';
import { incrementPath, JournalWorld, placeIn } from './journal-world.ts';

const SHARDS = 3;
const ALL = [0, 1, 2];

function withLog(files = new MemoryFiles(), policy: Policy = POLICY.always): JournalWorld {
  return new JournalWorld(files, SHARDS, policy).withLogs();
}

/** Returns the paths that `run` syncs. */
function syncedBy({ files }: JournalWorld, run: () => void): string[] {
  const paths: string[] = [];
  files.onSync = (path) => paths.push(path);
  run();
  files.onSync = () => {};
  return paths;
}

function commit(world: JournalWorld, shards: readonly number[], key: string, value = 'v'): string[] {
  for (const shard of shards) world.unit([shard], key, value);
  return syncedBy(world, () => world.sync());
}

const afterPowerLoss = ({ files }: JournalWorld): JournalWorld =>
  new JournalWorld(
    files.afterPowerLoss(() => 0),
    SHARDS,
  );
const keysOf = ({ replayed }: JournalWorld): string[][] => replayed.map((all) => all.map((one) => one.split(' ')[2]));

test('a commit of several shards requests a commit log, and later commits sync only that log', () => {
  const world = new JournalWorld(new MemoryFiles(), SHARDS, POLICY.always);
  commit(world, [1], 'a');
  expect(world.control.wantsCommitLog).toBe(false);
  expect(commit(world, ALL, 'b')).toHaveLength(SHARDS);
  expect(world.control.wantsCommitLog).toBe(true);
  world.withLogs();
  expect(commit(world, ALL, 'c')).toEqual([commitLogPath(world.place)]);
  expect(world.journals.every((journal) => journal.durable() === journal.head())).toBe(true);
  const again = afterPowerLoss(world);
  expect(keysOf(again)).toEqual([
    ['b', 'c'],
    ['a', 'b', 'c'],
    ['b', 'c'],
  ]);
  expect(again.warnings).toEqual([expect.stringContaining('restored from')]);
  expect(again.files.exists(commitLogPath(world.place))).toBe(false);
});

test('the first commit writes a whole block, so that the kernel need not read it', () => {
  const world = withLog();
  const writes = vi.spyOn(world.files, 'writeAt');
  commit(world, ALL, 'a');
  expect(writes.mock.lastCall?.slice(3)).toEqual([BLOCK_BYTES, THRESHOLDS.flushLogBytes]);
});

test('many commits of a single shard also request a commit log', () => {
  const world = new JournalWorld(new MemoryFiles(), SHARDS, POLICY.always);
  for (let i = 0; i < 300; i++) commit(world, [1], `k${i}`);
  expect(world.control.wantsCommitLog).toBe(true);
});

test('the AOF files are synced after a second, for a large commit, and when the commit log is full', () => {
  const world = withLog();
  commit(world, [0, 2], 'a');
  expect(syncedBy(world, () => world.tick())).toEqual([incrementPath(0), incrementPath(2)]);
  expect(syncedBy(world, () => world.tick())).toEqual([]);
  commit(world, [0], 'b');
  for (let i = 0; i < 2; i++) world.unit([1 + i], 'long', 'x'.repeat(140_000));
  expect(syncedBy(world, () => world.sync()).sort()).toEqual(ALL.map((shard) => incrementPath(shard)));
  const paths = Array.from({ length: 12 }, (_, n) => commit(world, [0], `k${n}`, 'y'.repeat(100_000)));
  expect(paths.map(([path]) => path === incrementPath(0)).indexOf(true)).toBe(10);
  expect(keysOf(afterPowerLoss(world))[0]).toHaveLength(14);
});

test('without the log, the files are a valid data set that lacks only the newest commits', () => {
  const world = withLog();
  commit(world, ALL, 'a');
  world.tick();
  for (const key of 'bcd') commit(world, ALL, key);
  const files = world.files.afterPowerLoss((_, unsynced) => unsynced - 5);
  files.remove(commitLogPath(world.place));
  expect(keysOf(new JournalWorld(files, SHARDS))[1]).toEqual(['a', 'b', 'c']);
});

test('a commit survives a power loss if the previous commit had already copied its bytes to the log', () => {
  const world = withLog();
  const { captureFiled } = JournalControl.prototype;
  vi.spyOn(JournalControl.prototype, 'captureFiled').mockImplementationOnce(function (this: JournalControl, cut) {
    captureFiled.call(this, cut);
    world.unit([0], 'late', 'v');
    world.journals[0].drain();
  });
  commit(world, [0], 'a');
  world.sync();
  vi.restoreAllMocks();
  expect(world.journals[0].durable()).toBe(world.journals[0].head());
  expect(keysOf(afterPowerLoss(world))[0]).toEqual(['a', 'late']);
});

test('a failed write to the log is reported, and the files are synced instead', () => {
  const world = withLog();
  commit(world, [0], 'a');
  const { files } = world;
  const { writeAt } = files;
  files.writeAt = (fd, buf, ...rest) => {
    if (Buffer.from(buf.subarray(0, 4)).toString() === 'SKC1')
      throw Object.assign(new Error('full'), { errno: ERRNO.ENOSPC });
    return writeAt.call(files, fd, buf, ...rest);
  };
  expect(commit(world, [1], 'b').sort()).toEqual([incrementPath(0), incrementPath(1)]);
  expect([world.control.takeCommitLogErrno(), world.control.state]).toEqual([ERRNO.ENOSPC, 0]);
});

test('after a failed sync of the log nothing becomes durable', () => {
  const world = withLog();
  world.files.failSyncs = 1;
  expect(commit(world, ALL, 'a')).toEqual([commitLogPath(world.place)]);
  // Simulate another thread that was waiting for the group commit lock during the failed sync.
  const { memory, files } = world;
  expect(new GroupCommit({ memory, files, clock: systemClock, sleep, ring() {} }).run(false, false)).toBe(false);
  expect(world.journals.map((journal) => journal.durable())).toEqual([0, 0, 0]);
});

test('records that have been unsynced for long are synced in their file', () => {
  const world = withLog(new MemoryFiles(), POLICY.no);
  world.unit([1], 'a', 'v');
  world.nowMs += 5000;
  world.tick();
  world.control.requestSyncOf(1);
  expect(syncedBy(world, () => world.sync())).toEqual([incrementPath(1)]);
});

test('recovery ignores a torn log entry and the zeroed rest of its sector in the AOF, at any offset', () => {
  for (let bytes = 1; bytes < 520; bytes += 37) {
    const world = withLog();
    commit(world, [0], 'a', 'x'.repeat(bytes));
    const durableBytes = world.files.content(incrementPath(0)).length;
    commit(world, [0], 'torn', 'y'.repeat(600));
    world.unit([0], 'later', 'v');
    world.journals[0].drain();
    const files = world.files.clone();
    const log = files.content(commitLogPath(world.place));
    files.setContent(commitLogPath(world.place), log.fill(0, log.indexOf('yyy')));
    const increment = files.content(incrementPath(0));
    files.setContent(incrementPath(0), increment.fill(0, increment.indexOf('#SKEIN 0'), (durableBytes | 511) + 1));
    expect(keysOf(new JournalWorld(files, SHARDS))[0]).toEqual(['a']);
  }
});

test('a batch that a failed fsync has dropped is a torn tail, also if the next one is in the same sector', () => {
  const world = withLog();
  commit(world, [0], 'a');
  const start = world.files.content(incrementPath(0)).length;
  world.unit([0], 'dropped', 'v');
  world.journals[0].drain();
  const end = world.files.content(incrementPath(0)).length;
  world.unit([0], 'later', 'v');
  world.journals[0].drain();
  expect(end >> 9).toBe(start >> 9);
  const recovered = (zeroedTo: number) => {
    const files = world.files.clone();
    files.setContent(incrementPath(0), files.content(incrementPath(0)).fill(0, start, zeroedTo));
    return keysOf(new JournalWorld(files, SHARDS))[0];
  };
  expect(recovered(end)).toEqual(['a']);
  expect(() => recovered(end - 1)).toThrow(/damaged/);
});

test('the files are synced before the log is removed, and its removal is synced, too', () => {
  const world = withLog();
  commit(world, [0, 2], 'a');
  const files = world.files.afterPowerLoss(() => 0);
  const calls: string[] = [];
  files.onSync = (path) => calls.push(path);
  vi.spyOn(files, 'remove').mockImplementation(() => void calls.push('remove'));
  vi.spyOn(files, 'syncDirectory').mockImplementation((path) => void calls.push(path));
  applyCommitLog(placeIn(files), world.dataSet);
  expect(calls).toEqual([incrementPath(0), incrementPath(2), 'remove', world.place.directory]);
});

test('an entry matches the bytes specified in docs/internals/formats.md', () => {
  const world = withLog();
  const offset = world.files.content(incrementPath(2)).length;
  commit(world, [2], 'a');
  const copied = world.files.content(incrementPath(2)).subarray(offset);
  const covered = Buffer.concat([Buffer.from([2, 0, 0, 0, copied.length, 0, 0, 0]), Buffer.alloc(8), copied]);
  covered.writeDoubleLE(offset, 8);
  const head = Buffer.from('SKC1....');
  head.writeUInt32LE(crc32(covered, readFileLine(world.files, incrementPath(2))!.salt >>> 0), 4);
  const expected = Buffer.concat([Buffer.alloc(2 ** 19), head, covered], 3 * 2 ** 19);
  expect(world.files.content(commitLogPath(world.place)).equals(expected)).toBe(true);
});

test('recovery restores zeroed pages from the log, and fails without writing if bytes differ or are missing', () => {
  const world = withLog();
  commit(world, ALL, 'a', 'x'.repeat(2000));
  world.tick();
  commit(world, ALL, 'b', 'y'.repeat(2000));
  commit(world, ALL, 'c', 'z'.repeat(2000));
  const changed = (change: (bytes: Buffer) => Buffer): MemoryFiles => {
    const files = world.files.clone();
    files.setContent(incrementPath(1), change(files.content(incrementPath(1))));
    return files;
  };
  const withHole = changed((bytes) => bytes.fill(0, 3072, 4608));
  expect(keysOf(new JournalWorld(withHole, SHARDS))[1]).toEqual(['a', 'b', 'c']);
  for (const [files, reason] of [
    [changed((bytes) => bytes.fill('!', 3000, 3001)), /at byte 3000: it differs from its copy/],
    [changed((bytes) => bytes.subarray(0, 1000)), /at byte 1000: it ends here/],
  ] as const) {
    files.setContent(incrementPath(0), files.content(incrementPath(0)).subarray(0, -10));
    expect(() => new JournalWorld(files, SHARDS)).toThrow(reason);
    expect([files.writes, files.exists(commitLogPath(world.place))]).toEqual([0, true]);
  }
});

const shardsOfUnit = fc.uniqueArray(fc.nat(SHARDS - 1), { minLength: 1 }).map((shards) => shards.sort());
const steps = fc.oneof(
  { weight: 6, arbitrary: fc.record({ shards: shardsOfUnit, bytes: fc.constantFrom(1, 300, 30_000) }) },
  { weight: 4, arbitrary: fc.constant('sync' as const) },
  { weight: 2, arbitrary: fc.constantFrom('tick' as const, 'rotate' as const, 'drain' as const, 'policy' as const) },
  {
    weight: 1,
    arbitrary: fc.record({ survives: fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { minLength: 4 }) }),
  },
);

test('every durable record survives any loss of power, and transactions stay whole', async () => {
  const property = fc.property(fc.array(steps, { minLength: 10, maxLength: 40 }), (all) => {
    let world = withLog();
    let units: { key: string; ends: [shard: number, end: number][] }[] = [];
    for (const [n, step] of [...all, { survives: [0] }].entries()) {
      if (step === 'drain') world.journals[n % SHARDS].drain();
      else if (step === 'policy') world.control.setPolicy(n % SHARDS, n % 2 === 0 ? POLICY.no : POLICY.always);
      else if (typeof step === 'string') world[step]();
      else if ('shards' in step) {
        for (const journal of world.journals) if (journal.head() - journal.written() > 100_000) journal.drain();
        world.unit(step.shards, `k${n}`, 'v'.repeat(step.bytes));
        units.push({ key: `k${n}`, ends: step.shards.map((shard) => [shard, world.journals[shard].head()]) });
      } else {
        const before = world;
        let file = 0;
        const survive = (_: string, unsynced: number) =>
          Math.floor(unsynced * step.survives[file++ % step.survives.length]);
        world = withLog(before.files.afterPowerLoss(survive));
        const keys = keysOf(world);
        for (const { key, ends } of units) {
          const present = ends.filter(([shard]) => keys[shard].includes(key)).length;
          const isDurable = ends.some(([shard, end]) => before.journals[shard].durable() >= end);
          expect(isDurable ? [ends.length] : [0, ends.length], key).toContain(present);
        }
        units = units.filter(({ key, ends }) => keys[ends[0][0]].includes(key));
      }
    }
  });
  await fc.assert(property, { numRuns: 40 });
});
