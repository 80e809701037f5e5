/** Joint flushes through the flush log, and recovery from it after a kill or a loss of power. */

import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { ERRNO } from '../../../../src/env/files.ts';
import { applyCommitLog, commitLogPath, readFlushLog } from '../../../../src/storage/files/commit-log-file.ts';
import { readFileLine } from '../../../../src/storage/files/journal-file.ts';
import { GLOBAL, JOURNAL_STATE, POLICY, type Policy } from '../../../../src/storage/journal/journal-memory.ts';
import { BLOCK_BYTES } from '../../../../src/storage/journal/log-blocks.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';
import { MemoryFiles } from '../journal/memory-files.ts';
import { incrementPath, JournalWorld, placeIn } from './journal-world.ts';

const SHARDS = 3;
const ALL = [0, 1, 2];
const LOG = commitLogPath(placeIn(new MemoryFiles()));

const withLog = (policy: Policy = POLICY.everysec) => new JournalWorld(new MemoryFiles(), SHARDS, policy).withLogs();
const increments = (files: MemoryFiles) => ALL.map((shard) => files.content(incrementPath(shard)).toString('latin1'));
const keysIn = (files: MemoryFiles) =>
  new JournalWorld(files, SHARDS).replayed.map((records) => records.map((record) => record.split(' ')[2]).join(''));
const afterKill = ({ files }: JournalWorld) => keysIn(files.clone());

/** Writes a key to these shards as a worker does before it replies. Returns the number of write calls. */
function flush(world: JournalWorld, shards: readonly number[], key: string, value = 'v'): number {
  const before = world.files.writes;
  world.unit(shards, key, value);
  expect(world.journals[shards[0]].drain()).toBe(true);
  return world.files.writes - before;
}

/** Returns the states in which a kill can leave the files during `run`, with whole writes and half of their data. */
function killsDuring(files: MemoryFiles, run: () => void): MemoryFiles[] {
  const states: MemoryFiles[] = [];
  const { writeAt } = files;
  files.writeAt = (fd, buf, offset, length, position) => {
    states.push(files.clone());
    writeAt.call(files, fd, buf, offset, buf.subarray(offset, offset + length).findLastIndex(Boolean) >> 1, position);
    states.push(files.clone());
    return writeAt.call(files, fd, buf, offset, length, position);
  };
  run();
  files.writeAt = writeAt;
  return [...states, files.clone()];
}

test('many flushes of several shards request the log, and flushes of one shard do not', () => {
  const world = new JournalWorld(new MemoryFiles(), SHARDS);
  for (let i = 0; i < THRESHOLDS.flushesWithoutLog; i++) flush(world, [1], 'a');
  expect(world.control.wantsCommitLog).toBe(false);
  for (let i = 0; i < THRESHOLDS.flushesWithoutLog; i++) expect(flush(world, ALL, 'a')).toBe(SHARDS);
  expect(world.control.wantsCommitLog).toBe(true);
});

test.each([POLICY.everysec, POLICY.no])('a flush is one write, which survives a kill (policy %i)', (policy) => {
  const world = withLog(policy);
  const empty = increments(world.files);
  expect([flush(world, ALL, 'a'), flush(world, [1], 'b'), flush(world, [0, 2], 'c')]).toEqual([1, 1, 1]);
  expect(increments(world.files)).toEqual(empty);
  const killed = world.files.clone();
  applyCommitLog(placeIn(killed), world.dataSet);
  world.tick();
  expect(increments(killed)).toEqual(increments(world.files));
  const again = new JournalWorld(killed, SHARDS, policy, false);
  expect([again.replayed.map(({ length }) => length), again.warnings]).toEqual([[2, 2, 2], []]);
  world.files.remove(LOG);
  expect(afterKill(world)).toEqual(['ac', 'ab', 'ac']);
});

test('a flush of one shard, a large one and one with `always` go to the files', () => {
  const [world, always] = [withLog(), withLog(POLICY.always)];
  flush(world, [1], 'a');
  flush(world, [0, 2], 'b', 'x'.repeat(THRESHOLDS.loggedBytesPerWrite));
  flush(always, ALL, 'c');
  for (const { files } of [world, always]) expect(files.content(LOG).some(Boolean)).toBe(false);
});

test('a full log is filed, and so is a log that a large flush would overtake', () => {
  const world = withLog();
  const writes = Array.from({ length: 400 }, () => flush(world, ALL, 'a', 'x'.repeat(1000)));
  expect(writes.filter((count) => count > 1)).toHaveLength(2);
  flush(world, [1], 'b', 'x'.repeat(100_000));
  expect(afterKill(world)).toEqual(['', 'b', ''].map((last) => 'a'.repeat(400) + last));
});

test('a write completes each block that it begins, so that the kernel need not read the block', () => {
  const world = withLog();
  const writes = vi.spyOn(world.files, 'writeAt');
  for (const [n, bytes] of [1, 1, 1000, 1, 1000, 1300, 1300, 1].entries()) flush(world, ALL, `${n}`, 'x'.repeat(bytes));
  let begunBytes = 0;
  for (const [, , , length, position] of writes.mock.calls) {
    const end = position! + length;
    if (end > begunBytes) expect((begunBytes = end) % BLOCK_BYTES).toBe(0);
  }
  expect([writes.mock.calls.length, begunBytes]).toEqual([8, 4 * BLOCK_BYTES]);
  expect(afterKill(world)).toEqual(ALL.map(() => '01234567'));
});

test('a kill at any point of a filing, or of the recovery after it, loses nothing', () => {
  const world = withLog();
  flush(world, [0], 'a');
  flush(world, [1, 2], 'b');
  flush(world, [2], 'c');
  for (const files of killsDuring(world.files, () => world.tick())) {
    const recover = () => void applyCommitLog(placeIn(files), world.dataSet);
    for (const again of killsDuring(files, recover)) expect(keysIn(again)).toEqual(['a', 'b', 'bc']);
  }
});

test('a torn entry is dropped as a whole, also over an earlier pass with entries of the same length', () => {
  const world = withLog();
  for (const key of 'abc') flush(world, ALL, key);
  world.tick();
  const first = killsDuring(world.files, () => flush(world, ALL, 'd'));
  const second = killsDuring(world.files, () => flush(world, ALL, 'e'));
  expect([...first, ...second].map((files) => [...new Set(keysIn(files))].join())).toEqual([
    ...['abc', 'abc', 'abcd'],
    ...['abcd', 'abcd', 'abcde'],
  ]);
});

test.each([false, true])('after a failed write to the log, the files are used (its bytes arrive: %s)', (arrives) => {
  const world = withLog();
  const { files } = world;
  flush(world, ALL, 'a');
  const { writeAt } = files;
  const states: MemoryFiles[] = [];
  files.writeAt = (...args) => {
    const isFirst = states.length === 0;
    const written = isFirst && !arrives ? 0 : writeAt.apply(files, args);
    states.push(files.clone());
    if (isFirst) throw Object.assign(new Error('failed'), { errno: ERRNO.EIO });
    return written;
  };
  world.unit(ALL, 'b', 'v');
  expect(world.journals[0].drain()).toBe(true);
  expect([world.control.takeCommitLogErrno(), world.control.state]).toEqual([ERRNO.EIO, 0]);
  expect(states.length).toBeGreaterThan(SHARDS);
  for (const state of states) expect(keysIn(state).join()).toMatch(/^(a,a,a|ab,ab,ab)$/);
  expect(afterKill(world)).toEqual(['ab', 'ab', 'ab']);
});

test('records that a full disk keeps in the log are recovered on that disk, or filed once there is space', () => {
  const world = withLog();
  world.files.capacity = 100;
  for (const key of 'ab') flush(world, ALL, key);
  world.tick();
  expect(world.control.state).toBe(JOURNAL_STATE.writeFailed);
  world.unit(ALL, 'c', 'v');
  expect(world.journals[0].drain()).toBe(false);
  expect(keysIn(Object.assign(world.files.clone(), { capacity: 0 }))).toEqual(['ab', 'ab', 'ab']);
  world.files.capacity = Number.POSITIVE_INFINITY;
  world.tick();
  expect(world.control.state).toBe(0);
  expect(keysIn(world.files.afterPowerLoss(() => 0))).toEqual(['abc', 'abc', 'abc']);
});

test('a full disk on which the truncation frees nothing is reported, and the log stays', () => {
  const world = withLog();
  flush(world, ALL, 'a');
  const files = world.files.clone();
  const stuck = vi.spyOn(files, 'truncate').mockImplementation(() => void (files.capacity = 10));
  expect(() => keysIn(files)).toThrow(/Free 1 MB, but do not delete/);
  stuck.mockRestore();
  files.capacity = Number.POSITIVE_INFINITY;
  expect(keysIn(files)).toEqual(['a', 'a', 'a']);
});

test('the beginning of a pass is ignored once there are later files, whose batches would follow a gap', () => {
  const world = withLog();
  const before = increments(world.files);
  flush(world, [0, 1], 'a');
  const log = world.files.content(LOG);
  flush(world, [1], 'b');
  world.rotate();
  flush(world, [0], 'c');
  const files = world.files.clone();
  files.setContent(LOG, log);
  for (const shard of ALL) files.setContent(incrementPath(shard), Buffer.from(before[shard], 'latin1'));
  expect(readFlushLog(placeIn(files), world.dataSet)).toEqual([]);
});

test('an abandoned log is filed before another file is requested', () => {
  const world = withLog();
  flush(world, ALL, 'a');
  world.control.abandonCommitLog();
  world.files.remove(LOG);
  new Int32Array(world.memory.control)[GLOBAL.commitLogWanted] = 1;
  expect(world.control.wantsCommitLog).toBe(false);
  world.committer.tick();
  expect([world.control.wantsCommitLog, afterKill(world)]).toEqual([true, ['a', 'a', 'a']]);
});

test('a pass matches the bytes specified in docs/internals/formats.md', () => {
  const world = withLog();
  flush(world, [1], 'a');
  const word = (value: number) => Buffer.from(Uint32Array.of(value).buffer);
  const double = (value: number) => Buffer.from(Float64Array.of(value).buffer);
  const origin = [word(1), double(world.journals[1].head())];
  for (const journal of world.journals) {
    const { salt } = readFileLine(world.files, incrementPath(journal.shard))!;
    origin.push(word(salt), double(journal.fileBytes()), double(journal.head()), double(0));
  }
  flush(world, [0, 2], 'b');
  const records = Buffer.from('*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\nv\r\n');
  const entry = [0, 2].flatMap((shard) => [Buffer.of(shard), word(records.length), records]);
  let crc = 0;
  const sections = [origin, entry].flatMap((fields) => {
    const covered = Buffer.concat([word(Buffer.concat(fields).length), ...fields]);
    return [covered, word((crc = crc32(covered, crc)))];
  });
  expect(world.files.content(LOG).subarray(0, 400)).toEqual(Buffer.concat([Buffer.from('SKF1'), ...sections], 400));
});

const shardsOfUnit = fc.uniqueArray(fc.nat(SHARDS - 1), { minLength: 1 }).map((shards) => shards.sort());
const steps = fc.oneof(
  { weight: 8, arbitrary: fc.record({ shards: shardsOfUnit, bytes: fc.constantFrom(1, 1, 300, 5000) }) },
  { weight: 1, arbitrary: fc.constantFrom('tick' as const, 'sync' as const, 'rotate' as const) },
);

test('a kill keeps all, and a power loss a prefix with all durable records, whichever pass is on disk', async () => {
  const shares = fc.array(fc.constantFrom(0, 0, 0.3, 0.9, 1), { minLength: SHARDS, maxLength: SHARDS });
  const property = fc.property(fc.array(steps, { minLength: 5, maxLength: 30 }), shares, fc.nat(), (all, kept, age) => {
    const world = withLog();
    const prefixes = [ALL.map(() => '')];
    const logs = [world.files.content(LOG)];
    let durableCount = 0;
    for (const [n, step] of all.entries()) {
      if (typeof step === 'string') {
        world[step]();
        if (step !== 'sync') durableCount = prefixes.length - 1;
        continue;
      }
      flush(world, step.shards, `${n},`, 'v'.repeat(step.bytes));
      prefixes.push(prefixes.at(-1)!.map((keys, shard) => (step.shards.includes(shard) ? `${keys}${n},` : keys)));
      logs.push(world.files.content(LOG));
    }
    expect(afterKill(world)).toEqual(prefixes.at(-1));
    let file = 0;
    const files = world.files.afterPowerLoss((_, unsynced) => Math.floor(unsynced * kept[file++ % SHARDS]));
    files.setContent(LOG, logs[age % logs.length]);
    expect(prefixes.slice(durableCount)).toContainEqual(keysIn(files));
  });
  await fc.assert(property, { numRuns: 60 });
});
