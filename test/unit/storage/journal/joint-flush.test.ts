import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { enterEpoch, leaveEpoch } from '../../../../src/storage/journal/epochs.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import { JournalControl } from '../../../../src/storage/journal/journal-control.ts';
import { GLOBAL, JournalWords, POLICY, releaseWord } from '../../../../src/storage/journal/journal-memory.ts';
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

const syncs = ({ journals }: JournalWorld): number[] => journals.map((journal) => journal.syncs());
const recovered = (files: MemoryFiles): string[] => newWorld(files).replayed.flat().sort();

test('a thousand operations take one write per shard, and a shard without records is neither written nor synced', () => {
  const world = new JournalWorld(new MemoryFiles(), SHARDS, POLICY.always);
  for (let i = 0; i < 1000; i++) world.unit(i % 3 === 0 ? [0, 2] : [i % 3], `k${i}`, 'v');
  world.files.writes = 0;
  expect(world.journals[0].drain()).toBe(true);
  expect(world.files.writes).toBe(3);
  expect(undrained(world)).not.toContain(true);
  world.sync();
  expect(syncs(world)).toEqual([1, 1, 1, 0]);
});

test('with one policy, a sync of one shard includes the earlier epochs of the other shards', () => {
  const world = newWorld();
  for (const shard of [1, 2, 0]) {
    world.unit([shard], 'k', 'v');
    world.journals[shard].drain();
  }
  world.control.requestSyncOf(0);
  world.sync();
  expect(syncs(world)).toEqual([1, 1, 1, 0]);
});

test('a shard with a weaker policy is synced only for a transaction', () => {
  const world = newWorld();
  world.control.setPolicy(0, POLICY.always);
  for (const shards of [[1], [0], [2]]) world.unit(shards, 'k', 'v');
  world.sync();
  expect(syncs(world)).toEqual([1, 0, 0, 0]);
  world.unit([0, 3], 'k', 'v');
  world.sync();
  expect([syncs(world)[0], syncs(world)[3]]).toEqual([2, 1]);
});

test('a lost batch takes all later epochs with it, also beyond the first summary of a scan', () => {
  const world = newWorld();
  let beforeLoss: Buffer = Buffer.alloc(0);
  for (let i = 0; i < 2000; i++) {
    if (i === 1200) beforeLoss = world.files.content(incrementPath(0));
    world.unit([i % 3], `k${i}`, 'v');
    world.journals[i % 3].drain();
  }
  world.files.setContent(incrementPath(0), beforeLoss);
  expect(recovered(world.files)).toEqual(Array.from({ length: 1200 }, (_, i) => `0 SET k${i} v`).sort());
});

test('a thread that needs a flush writes the batches that the running flush has not begun', () => {
  const files = new InterruptedFiles();
  const world = newWorld(files);
  for (let shard = 0; shard < SHARDS; shard++) world.unit([shard], 'k', 'v');
  files.writes = 0;
  files.afterWrite = () => {
    files.afterWrite = () => {};
    expect(new Journal({ ...world.memory }, 1, files).drain()).toBe(false);
    expect([files.writes, world.journals[1].written()]).toEqual([SHARDS, 0]);
  };
  expect(world.journals[0].drain()).toBe(true);
  expect([files.writes, undrained(world).includes(true)]).toEqual([SHARDS, false]);
});

test('a flush does not begin while an operation of its epoch is being published', () => {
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

test('a thread that waits for a publisher is woken when the publisher leaves the epoch', async () => {
  const world = newWorld();
  const [journal] = world.journals;
  world.unit([0], 'k', 'v');
  const epoch = enterEpoch(journal.i32);
  expect(journal.drain()).toBe(false);
  const free = journal.whenDrainFree(systemScheduler);
  leaveEpoch(journal.i32, epoch);
  expect(await free).toBe('ok');
  expect(journal.drain()).toBe(true);
});

test('a thread that finds the lock busy is woken by its release', async () => {
  const world = newWorld();
  const { i32 } = new JournalWords(world.memory, 2);
  world.unit([0, 2], 'k', 'v');
  i32[GLOBAL.flush] = 1;
  expect(world.journals[0].drain()).toBe(false);
  const free = world.journals[0].whenDrainFree(systemScheduler);
  releaseWord(i32, GLOBAL.flush);
  expect(await free).toBe('ok');
  expect(world.journals[0].drain()).toBe(true);
});

test('a full disk rolls back all batches, fails every shard with records, and is retried', () => {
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

test('the retry after a full disk waits for a batch that is running', () => {
  const world = newWorld();
  const [journal] = world.journals;
  world.unit([0], 'of the closed epoch', 'v');
  world.files.capacity = 0;
  journal.drain();
  world.unit([0], 'of the open epoch', 'v');
  world.files.capacity = Infinity;
  const epoch = enterEpoch(journal.i32);
  const nap = vi.spyOn(JournalControl.prototype, 'nap').mockImplementationOnce(() => leaveEpoch(journal.i32, epoch));
  onTestFinished(() => nap.mockRestore());
  world.tick();
  expect(world.control.state).toBe(0);
});

test('records that a stalled batch keeps unwritten do not keep the age of records that are durable', () => {
  const world = new JournalWorld(new MemoryFiles(), SHARDS, POLICY.everysec);
  const words = new JournalWords(world.memory, 0);
  const ages = new Set<number>();
  for (let second = 0; second < 3; second++) {
    world.unit([0], 'acknowledged', 'v');
    world.journals[0].drain();
    const epoch = enterEpoch(words.i32);
    world.unit([0], 'unwritten', 'v');
    world.tick();
    ages.add(words.f64[words.syncingSince]);
    leaveEpoch(words.i32, epoch);
  }
  expect(ages.size).toBe(3);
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

const shard = fc.nat(SHARDS - 1);
const policy = fc.constantFrom(POLICY.no, POLICY.everysec, POLICY.always);
const operation = fc.oneof(fc.array(shard, { minLength: 1, maxLength: 1 }), fc.uniqueArray(shard, { minLength: 1 }));

/** Returns for each operation whether recovery keeps it, and asserts that no operation is torn. */
function keptOperations(files: MemoryFiles, steps: readonly { shards: number[] }[]): boolean[] {
  const { replayed } = newWorld(files);
  return steps.map(({ shards }, i) => {
    const parts = new Set(shards.map((one) => replayed[one].includes(`0 SET k${i} v`)));
    expect(parts.size).toBe(1);
    return parts.has(true);
  });
}

const isPrefix = (kept: readonly boolean[]): boolean => kept.every((isKept, i) => !isKept || i === 0 || kept[i - 1]);

test('property: with any policies, a kill after any write keeps a prefix that includes all written positions', async () => {
  const step = fc.record({
    shards: operation,
    drained: fc.option(shard, { freq: 2 }),
    capacity: fc.option(fc.nat(400), { freq: 2, nil: Infinity }),
    newPolicy: fc.option(fc.tuple(shard, policy), { freq: 2 }),
  });
  const property = fc.property(fc.array(step, { minLength: 4, maxLength: 12 }), (steps) => {
    const files = new InterruptedFiles();
    const world = newWorld(files);
    const kills: { files: MemoryFiles; written: number[] }[] = [];
    const kill = () => kills.push({ files: files.clone(), written: world.journals.map((one) => one.written()) });
    let next = 0;
    const runStep = (): void => {
      if (next === steps.length) return void kill();
      const { shards, drained, capacity, newPolicy } = steps[next];
      if (newPolicy !== null) world.control.setPolicy(...newPolicy);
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
      for (const journal of newWorld(files.clone()).journals)
        expect(journal.head()).toBeGreaterThanOrEqual(written[journal.shard]);
      expect(isPrefix(keptOperations(files, steps))).toBe(true);
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

test('property: a power loss keeps all durable positions, and a prefix if all shards have one policy', async () => {
  const step = fc.record({
    shards: operation,
    action: fc.constantFrom('nothing', 'drain', 'drain', 'sync', 'request', 'tick'),
  });
  const policies = fc.oneof(fc.array(policy, { minLength: SHARDS, maxLength: SHARDS }), fc.tuple(policy));
  const keptShares = fc.array(fc.nat(4), { minLength: SHARDS, maxLength: SHARDS });
  const property = fc.property(policies, fc.array(step, { maxLength: 20 }), keptShares, (chosen, steps, shares) => {
    const world = newWorld();
    for (let one = 0; one < SHARDS; one++) world.control.setPolicy(one, chosen[one % chosen.length]);
    const sizes = () => world.journals.map((journal) => journal.fileBytes());
    let syncedSizes = sizes();
    for (const [i, { shards, action }] of steps.entries()) {
      const before = syncs(world);
      world.unit(shards, `k${i}`, 'v');
      if (action === 'request') world.control.requestSyncOf(shards[0]);
      if (action === 'drain') world.journals[shards[0]].drain();
      else if (action === 'tick') world.tick();
      else if (action !== 'nothing') world.sync();
      syncedSizes = sizes().map((size, one) => (syncs(world)[one] > before[one] ? size : syncedSizes[one]));
    }
    const files = world.files.clone();
    for (const [one, size] of sizes().entries()) {
      const keptBytes = syncedSizes[one] + Math.floor(((size - syncedSizes[one]) * shares[one]) / 4);
      files.setContent(incrementPath(one), files.content(incrementPath(one)).subarray(0, keptBytes));
    }
    for (const journal of newWorld(files.clone()).journals)
      expect(journal.head()).toBeGreaterThanOrEqual(world.journals[journal.shard].durable());
    const kept = keptOperations(files, steps);
    if (chosen.length === 1) expect(isPrefix(kept)).toBe(true);
  });
  await fc.assert(property, { numRuns: 500 });
});
