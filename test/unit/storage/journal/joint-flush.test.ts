import fc from 'fast-check';
import { expect, test } from 'vitest';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import { JournalWords, POLICY, releaseWord } from '../../../../src/storage/journal/journal-memory.ts';
import { enterEpoch, leaveEpoch } from '../../../../src/storage/journal/transaction-epochs.ts';
import { incrementPath, JournalWorld } from '../files/journal-world.ts';
import { MemoryFiles } from './memory-files.ts';

const SHARDS = 4;

/** Lets a test act as another thread in the middle of a flush. */
class InterruptedFiles extends MemoryFiles {
  afterWrite = (): void => {};

  override writeAt(...args: Parameters<MemoryFiles['writeAt']>): number {
    const bytes = super.writeAt(...args);
    this.afterWrite();
    return bytes;
  }
}

const newWorld = (files = new MemoryFiles()): JournalWorld => new JournalWorld(files, SHARDS, POLICY.no);
const undrained = ({ journals }: JournalWorld): boolean[] => journals.map((journal) => journal.undrained());

test('a thousand transactions take one write per shard, and an unrelated shard is neither written nor synced', () => {
  const world = newWorld();
  for (let i = 0; i < 1000; i++) world.unit([i % 2, 2], `k${i}`, 'v');
  world.unit([3], 'unrelated', 'v');
  world.files.writes = 0;
  expect(world.journals[0].drain()).toBe(true);
  expect(world.files.writes).toBe(3);
  expect(undrained(world)).toEqual([false, false, false, true]);
  world.control.setPolicy(0, POLICY.always);
  world.sync();
  expect(world.journals.map((journal) => journal.syncs())).toEqual([1, 1, 1, 0]);
});

test('a flush does not begin while a transaction of its epoch is being published', () => {
  const world = newWorld();
  const [journal] = world.journals;
  world.unit([0, 1], 'first', 'v');
  const firstEnd = journal.head();
  const epoch = enterEpoch(journal.i32);
  expect(journal.drain()).toBe(false);
  expect(journal.written()).toBe(0);
  world.unit([0, 2], 'of the next epoch', 'v');
  leaveEpoch(journal.i32, epoch);
  expect(world.journals[1].drain()).toBe(true);
  expect(journal.written()).toBe(firstEnd);
  expect(undrained(world)).toEqual([true, false, true, false]);
});

test("a flush that finds another shard's lock busy is woken by its release", async () => {
  const world = newWorld();
  const { i32, drain } = new JournalWords(world.memory, 2);
  world.unit([0, 2], 'k', 'v');
  i32[drain] = 1;
  expect(world.journals[0].drain()).toBe(false);
  const free = world.journals[0].whenDrainFree(systemScheduler);
  releaseWord(i32, drain);
  expect(await free).toBe('ok');
  expect(world.journals[0].drain()).toBe(true);
});

test('a full disk rolls back all batches, fails every shard with parts, and is retried', () => {
  const world = newWorld();
  const before = world.files.content(incrementPath(0));
  world.unit([0, 1], 'a', 'v');
  world.files.capacity = 100;
  world.journals[0].drain();
  world.unit([2, 3], 'b', 'v');
  for (const journal of world.journals) expect([journal.drain(), journal.isRefused()]).toEqual([false, true]);
  expect(world.files.content(incrementPath(0))).toEqual(before);
  world.files.capacity = Infinity;
  world.tick();
  expect(world.control.state).toBe(0);
  expect(newWorld(world.files.clone()).replayed.flat()).toHaveLength(4);
});

test('after a full disk, a shard rejects writes until the retry has written the closed and the open epoch', () => {
  const files = new InterruptedFiles();
  const world = newWorld(files);
  const [journal] = world.journals;
  world.unit([0, 1], 'of the closed epoch', 'v');
  files.capacity = 0;
  journal.drain();
  world.unit([0, 1], 'of the open epoch', 'v');
  files.capacity = Infinity;
  const refused: boolean[] = [];
  files.afterWrite = () => refused.push(journal.isRefused());
  world.tick();
  expect(refused).toEqual([true, true, true, true]);
  expect([journal.isRefused(), world.control.state]).toEqual([false, 0]);
});

test('if a durable batch of a joint flush is missing, the error names the file that lacks it', () => {
  const world = newWorld();
  const empty = world.files.content(incrementPath(3));
  world.control.setPolicy(0, POLICY.always);
  for (const shards of [[0, 1, 2, 3], [0]]) {
    world.unit(shards, 'k', 'v');
    world.sync();
  }
  world.files.setContent(incrementPath(3), empty);
  expect(() => newWorld(world.files)).toThrow(incrementPath(3));
});

test('property: a kill after any write keeps all written positions and tears no transaction', () => {
  const shard = fc.nat(SHARDS - 1);
  const step = fc.record({
    shards: fc.uniqueArray(shard, { minLength: 1 }),
    drained: fc.option(shard, { freq: 2 }),
    capacity: fc.option(fc.nat(400), { freq: 2, nil: Infinity }),
  });
  const property = fc.property(fc.array(step, { minLength: 4, maxLength: 12 }), (steps) => {
    const files = new InterruptedFiles();
    const world = newWorld(files);
    const kills: { files: MemoryFiles; written: number[] }[] = [];
    const kill = () => kills.push({ files: files.clone(), written: world.journals.map((one) => one.written()) });
    let next = 0;
    const runStep = (): void => {
      if (next === steps.length) return;
      const { shards, drained, capacity } = steps[next];
      world.unit(shards, `k${next++}`, 'v');
      // A shallow copy of the memory descriptor gets its own JointFlush, just as another thread would.
      if (drained !== null) new Journal({ ...world.memory }, drained, files).retryDrain();
      files.capacity = capacity;
      kill();
    };
    files.afterWrite = runStep;
    while (next < steps.length) runStep();
    files.capacity = Infinity;
    world.tick();
    expect(undrained(world)).not.toContain(true);
    kill();
    for (const { files, written } of kills) {
      const { journals, replayed } = newWorld(files);
      for (const journal of journals) expect(journal.head()).toBeGreaterThanOrEqual(written[journal.shard]);
      for (const [i, { shards }] of steps.entries())
        expect(new Set(shards.map((one) => replayed[one].includes(`0 SET k${i} v`))).size).toBe(1);
    }
  });
  fc.assert(property, { numRuns: 40 });
});
