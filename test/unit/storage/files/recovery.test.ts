import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { DamageError } from '../../../../src/storage/files/damage.ts';
import { createDataSet, DataSetError } from '../../../../src/storage/files/data-set.ts';
import { greatestCut, LostDurableDataError } from '../../../../src/storage/files/greatest-cut.ts';
import { TruncatedError } from '../../../../src/storage/files/recovery.ts';
import type { LinkedRange, ScanResult } from '../../../../src/storage/files/scan.ts';
import { POLICY, type Policy } from '../../../../src/storage/journal/journal-memory.ts';
import { recordFaults } from '../../../e2e/crash/fault-tally.ts';
import { MemoryFiles } from '../journal/memory-files.ts';
import { incrementPath, JournalWorld, placeIn } from './journal-world.ts';
import { replaceDataSet, type StateSource } from './record-bases.ts';

/** Returns a world with a small AOF file of five batches, one of which contains two records. */
function smallWorld(): JournalWorld {
  const world = new JournalWorld(new MemoryFiles(), 1);
  for (let i = 0; i < 5; i++) {
    world.unit([0], `k${i}`, 'v'.repeat(i));
    if (i === 2) world.unit([0], 'second', 'x');
    world.journals[0].drain();
    if (i === 3) world.tick();
  }
  return world;
}

const ALL = ['0 SET k0 ', '0 SET k1 v', '0 SET k2 vv', '0 SET second x', '0 SET k3 vvv', '0 SET k4 vvvv'];

test.each([1, 2, 3, 5, 13, 257])('journals are scanned and replayed through buffers of %i bytes', (bytes) => {
  const world = new JournalWorld(new MemoryFiles(), 2);
  const expected: string[][] = [[], []];
  for (let i = 0; i < 40; i++) {
    const [shards, value] = [[[0], [1], [0, 1]][i % 3], '#*$\r\n'.repeat(i * i)];
    world.unit(shards, `k${i}`, value);
    for (const shard of shards) expected[shard].push(`0 SET k${i} ${value}`);
    if (i % 4 === 3) for (const journal of world.journals) journal.drain();
  }
  const files = world.files.clone();
  files.readAheadBytes = () => bytes;
  expect(new JournalWorld(files, 2).replayed).toEqual(expected);
});

describe('recovery of one shard', () => {
  test('an empty directory becomes a data set, drained records are recovered, and positions continue', () => {
    const world = smallWorld();
    const again = new JournalWorld(world.files.clone(), 1);
    expect(again.replayed[0]).toEqual(ALL);
    expect(again.warnings).toEqual([]);
    expect(again.dataSet).toEqual(world.dataSet);
    expect(again.journals[0].head()).toBe(world.journals[0].head());
    again.unit([0], 'more', 'y');
    again.journals[0].drain();
    expect(new JournalWorld(again.files.clone(), 1).replayed[0]).toEqual([...ALL, '0 SET more y']);
  });

  test('truncation at any byte keeps whole batches, and drops the rest with a warning that names the file and sizes', () => {
    const world = smallWorld();
    const path = incrementPath(0);
    const content = world.files.content(path);
    let lastKept = 0;
    for (let length = 0; length < content.length; length++) {
      const files = world.files.clone();
      files.setContent(path, content.subarray(0, length));
      recordFaults('files torn at every byte, in memory');
      if (length < content.indexOf('\n') + 1) {
        expect(() => new JournalWorld(files, 1)).toThrow(DamageError);
        continue;
      }
      const again = new JournalWorld(files, 1);
      const kept = again.replayed[0].length;
      expect(again.replayed[0]).toEqual(ALL.slice(0, kept));
      expect([0, 1, 2, 4, 5]).toContain(kept);
      expect(kept).toBeGreaterThanOrEqual(lastKept);
      lastKept = kept;
      const left = files.content(path).length;
      expect(content.subarray(0, left)).toEqual(files.content(path));
      if (left === length) expect(again.warnings).toEqual([]);
      else
        expect(again.warnings).toEqual([expect.stringContaining(`${path}: truncated from ${length} to ${left} bytes`)]);
      expect(new JournalWorld(files.clone(), 1).warnings).toEqual([]);
    }
    expect(lastKept).toBe(5);
  });

  test('any flipped bit is rejected with the file name or drops the last batch, and never changes data', () => {
    const world = smallWorld();
    const path = incrementPath(0);
    const content = world.files.content(path);
    const lastBatch = content.lastIndexOf('#SKEIN ');
    for (let at = 0; at < content.length; at++) {
      for (let bit = 0; bit < 8; bit++) {
        const files = world.files.clone();
        const flipped = Buffer.from(content);
        flipped[at] ^= 1 << bit;
        files.setContent(path, flipped);
        recordFaults('bits flipped one by one, in memory');
        try {
          const again = new JournalWorld(files, 1);
          expect(at).toBeGreaterThanOrEqual(lastBatch);
          expect(again.replayed[0]).toEqual(ALL.slice(0, 5));
          expect(again.warnings.length).toBe(1);
        } catch (error) {
          if (!(error instanceof DamageError)) throw error;
          expect(at).toBeLessThan(lastBatch);
          expect(error.path).toBe(path);
          expect(error.offset).toBeLessThanOrEqual(at);
          expect(files.content(path)).toEqual(flipped);
        }
      }
    }
  });

  test('after a clean shutdown, a flipped bit in any batch is rejected', () => {
    const world = smallWorld();
    expect(world.committer.finish()).toBe(true);
    const path = incrementPath(0);
    const content = world.files.content(path);
    const seal = content.lastIndexOf('#SKEIN ');
    for (let at = 0; at < seal; at++) {
      const files = world.files.clone();
      const flipped = Buffer.from(content);
      flipped[at] ^= 4;
      files.setContent(path, flipped);
      expect(() => new JournalWorld(files, 1)).toThrow(DamageError);
    }
    expect(new JournalWorld(world.files.clone(), 1).replayed[0]).toEqual(ALL);
  });

  test('pages lost after the last durable position count as a torn tail, and before it as damage', () => {
    const world = new JournalWorld(new MemoryFiles(), 1);
    const value = 'x'.repeat(3000);
    for (let i = 0; i < 4; i++) {
      world.unit([0], `k${i}`, value);
      world.journals[0].drain();
      if (i === 0) world.tick();
    }
    const path = incrementPath(0);
    const lose = (page: number): MemoryFiles => {
      const files = world.files.clone();
      const content = files.content(path);
      content.fill(0, page * 1024, page * 1024 + 1024);
      files.setContent(path, content);
      return files;
    };
    const kept = new JournalWorld(lose(5), 1);
    expect(kept.replayed[0]).toEqual([`0 SET k0 ${value}`]);
    expect(kept.warnings.length).toBe(1);
    expect(() => new JournalWorld(lose(1), 1)).toThrow(DamageError);
  });

  test('damage in the middle is rejected even if nothing was ever synced', () => {
    const world = new JournalWorld(new MemoryFiles(), 1, POLICY.no);
    for (let i = 0; i < 4; i++) {
      world.unit([0], `k${i}`, 'v');
      world.journals[0].drain();
    }
    const path = incrementPath(0);
    const content = world.files.content(path);
    content[content.indexOf('k1')] ^= 1;
    world.files.setContent(path, content);
    expect(() => new JournalWorld(world.files, 1)).toThrow(/checksum of a batch/);
  });

  test('a torn value that contains a journal file is still treated as torn', () => {
    const world = smallWorld();
    world.unit([0], 'file', world.files.content(incrementPath(0)).toString('latin1'));
    world.journals[0].drain();
    const path = incrementPath(0);
    const content = world.files.content(path);
    world.files.setContent(path, content.subarray(0, content.length - 1));
    expect(new JournalWorld(world.files, 1).replayed[0]).toEqual(ALL);
  });

  test('with aof-load-truncated no, a torn file is rejected and left unchanged', () => {
    const world = smallWorld();
    const path = incrementPath(0);
    const torn = world.files.content(path).subarray(0, -1);
    world.files.setContent(path, torn);
    expect(() => new JournalWorld(world.files, 1, POLICY.everysec, false)).toThrow(TruncatedError);
    expect(world.files.content(path)).toEqual(torn);
  });

  test('if the unsynced tail of the previous increment is torn at any byte, the next increment is dropped too', () => {
    const world = smallWorld();
    const old = world.files.content(incrementPath(0));
    let atCut: MemoryFiles | null = null;
    world.files.onSync = (path) => {
      if (world.inRotation || atCut !== null || path !== incrementPath(0)) return;
      world.unit([0], 'behind', 'z');
      world.journals[0].drain();
      atCut = world.files.clone();
    };
    world.rotate();
    const safe = old.indexOf('#SKEIN 0', old.indexOf('k3'));
    for (let length = old.length; length > safe; length--) {
      const files = atCut!.clone();
      files.setContent(incrementPath(0), old.subarray(0, length));
      const again = new JournalWorld(files, 1);
      const isWhole = length === old.length;
      expect(again.replayed[0]).toEqual(isWhole ? [...ALL, '0 SET behind z'] : ALL.slice(0, 5));
      expect(again.warnings.length).toBe(isWhole ? 0 : 1);
      again.unit([0], 'more', 'y');
      again.journals[0].drain();
      const third = new JournalWorld(files.clone(), 1);
      expect(third.replayed[0]).toEqual([...again.replayed[0], '0 SET more y']);
    }
    // Once the rotation has ended, every earlier position is durable.
    world.unit([0], 'later', 'y');
    world.journals[0].drain();
    const late = world.files.clone();
    late.setContent(incrementPath(0), old.subarray(0, -1));
    expect(() => new JournalWorld(late, 1)).toThrow(
      /1\.incr\.aof.*it ends at position \d+, but \d+ was on stable storage/,
    );
  });

  test('after a kill before the old increment is synced, the next start syncs it, so a power loss loses nothing', () => {
    const world = smallWorld();
    world.files.onSync = () => {
      if (!world.inRotation) throw new Error('killed');
    };
    expect(() => world.rotate()).toThrow('killed');
    world.unit([0], 'behind', 'z');
    world.journals[0].drain();
    world.files.onSync = () => {};
    const syncDirectory = vi.spyOn(world.files, 'syncDirectory');
    const again = new JournalWorld(world.files, 1);
    expect(again.replayed[0]).toEqual([...ALL, '0 SET behind z']);
    // The rename of the manifest may not be durable either.
    expect(syncDirectory).toHaveBeenCalledWith(expect.stringMatching(/shard-0$/));
    const third = new JournalWorld(
      world.files.afterPowerLoss(() => 0),
      1,
    );
    expect(third.replayed[0]).toEqual(again.replayed[0]);
  });

  test('a missing manifest, a missing increment and a file of another shard are rejected', () => {
    const world = smallWorld();
    const without = (path: string): MemoryFiles => {
      const files = world.files.clone();
      files.remove(path);
      return files;
    };
    expect(() => new JournalWorld(without('/data/aof/skein.manifest'), 1)).toThrow(DataSetError);
    expect(() => new JournalWorld(without(incrementPath(0)), 1)).toThrow(/missing/);
    expect(() => new JournalWorld(without('/data/aof/shard-0/appendonly.aof.manifest'), 1)).toThrow(/missing/);
    const two = new JournalWorld(new MemoryFiles(), 2);
    const swapped = two.files.clone();
    swapped.setContent(incrementPath(0), two.files.content(incrementPath(1)));
    expect(() => new JournalWorld(swapped, 2)).toThrow(/it belongs to shard 1 of 2, expected shard 0/);
  });

  test('a creation that was interrupted at any sync is redone', () => {
    const source: StateSource = (_shard, writer) => {
      writer.journal.command(0, 3);
      for (const text of ['SET', 'k', 'v']) writer.journal.argText(text);
      writer.next();
    };
    for (let crashAt = 0; ; crashAt++) {
      const files = new MemoryFiles();
      let syncs = 0;
      files.onSync = () => {
        if (syncs++ === crashAt) throw new Error('crash');
      };
      try {
        replaceDataSet(placeIn(files), { shards: 2 }, source);
        files.onSync = () => {};
        expect(crashAt).toBeGreaterThan(8);
        expect(new JournalWorld(files, 2).replayed).toEqual([['0 SET k v'], ['0 SET k v']]);
        return;
      } catch (error) {
        expect((error as Error).message).toBe('crash');
      }
      const world = new JournalWorld(
        files.afterPowerLoss(() => 0),
        3,
      );
      // The guard for Redis's files is synced after the data set is in place, so an interruption there leaves the
      // complete data set.
      expect(world.replayed).toEqual(world.dataSet.shards === 2 ? [['0 SET k v'], ['0 SET k v']] : [[], [], []]);
    }
  });

  test('a replacement that was interrupted at any sync or rename leaves the old data set or the new one', () => {
    const before = new JournalWorld(new MemoryFiles(), 1);
    before.unit([0], 'old', 'x');
    before.tick();
    const source: StateSource = (_shard, writer) => {
      writer.journal.command(0, 2);
      for (const text of ['DEL', 'new']) writer.journal.argText(text);
      writer.next();
    };
    const seen = new Set<string>();
    for (let crashAt = 0; ; crashAt++) {
      const files = before.files.clone();
      let steps = 0;
      files.onSync = files.onRename = () => {
        if (steps++ === crashAt) throw new Error('crash');
      };
      let done = true;
      try {
        replaceDataSet(placeIn(files), { shards: 2 }, source, [7, 8]);
      } catch (error) {
        expect((error as Error).message).toBe('crash');
        done = false;
      }
      const world = new JournalWorld(
        files.afterPowerLoss(() => 0),
        5,
      );
      const state = `${world.dataSet.shards} ${world.replayed.join(' ')}`;
      expect(['1 0 SET old x', '2 0 DEL new 0 DEL new']).toContain(state);
      seen.add(state);
      if (world.dataSet.shards === 2) expect(world.journals.map((journal) => journal.head())).toEqual([7, 8]);
      if (!done) continue;
      expect(world.dataSet.shards).toBe(2);
      expect(seen.size).toBe(2);
      expect(files.paths().filter((path) => path.includes('-old-'))).toEqual([]);
      return;
    }
  });

  test('a data set built from a state replays its bases before its increments, and a truncated base is rejected', () => {
    const files = new MemoryFiles();
    const place = placeIn(files);
    const dataSet = replaceDataSet(place, { shards: 2 }, (shard, writer) => {
      for (let i = 0; i < 3000; i++) {
        writer.journal.command(shard, 3);
        writer.journal.argText('SET');
        writer.journal.argText(`k${i}`);
        writer.journal.argText('v'.repeat(i));
        writer.next();
      }
    });
    expect(() => createDataSet(place, 2)).toThrow();
    const world = new JournalWorld(files.clone(), 2);
    expect(world.dataSet).toEqual(dataSet);
    expect(world.replayed[1].length).toBe(3000);
    expect(world.replayed[1][2999]).toBe(`1 SET k2999 ${'v'.repeat(2999)}`);
    world.unit([0, 1], 'new', 'x');
    for (const journal of world.journals) journal.drain();
    const again = new JournalWorld(world.files.clone(), 2);
    expect(again.replayed.map((records) => records.length)).toEqual([3001, 3001]);
    const base = '/data/aof/shard-1/appendonly.aof.1.base.aof';
    const cut = world.files.clone();
    cut.setContent(base, cut.content(base).subarray(0, cut.content(base).lastIndexOf('#SKEIN ')));
    expect(() => new JournalWorld(cut, 2)).toThrow(/the end of the base file is missing/);
  });
});

describe('recovery of several shards to a consistent cut', () => {
  const unitArbitrary = fc.uniqueArray(fc.integer({ min: 0, max: 2 }), { minLength: 1, maxLength: 3 });

  test('property: after any truncation, recovery keeps the longest prefix of complete flushes', async () => {
    await fc.assert(
      fc.property(
        fc.array(unitArbitrary, { maxLength: 12 }),
        fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { minLength: 3, maxLength: 3 }),
        fc.array(fc.boolean(), { minLength: 12, maxLength: 12 }),
        (units, kept, drains) => {
          const world = new JournalWorld(new MemoryFiles(), 3, POLICY.no);
          const records: { text: string; end: number }[][] = [[], [], []];
          const cuts = [[0, 0, 0]];
          const flush = (shard: number): void => {
            world.journals[shard].drain();
            cuts.push(world.journals.map((journal) => journal.written()));
          };
          units.forEach((shards, id) => {
            world.unit(shards, `k${id}`, 'v');
            for (const shard of shards)
              records[shard].push({ text: `0 SET k${id} v`, end: world.journals[shard].head() });
            if (drains[id]) flush(shards[0]);
          });
          [0, 1, 2].forEach(flush);
          const files = world.files.clone();
          const available = kept.map((share, shard) => {
            const content = files.content(incrementPath(shard));
            const first = content.indexOf('\n') + 1;
            const length = first + Math.round(share * (content.length - first));
            files.setContent(incrementPath(shard), content.subarray(0, length));
            return positionAt(content, length);
          });
          const expected = cuts.findLast((cut) => cut.every((position, shard) => position <= available[shard]))!;
          const truncated = files.clone();
          const again = new JournalWorld(files, 3);
          expect(again.journals.map((journal) => journal.head())).toEqual(expected);
          again.replayed.forEach((replayed, shard) => {
            expect(replayed).toEqual(
              records[shard].filter(({ end }) => end <= expected[shard]).map(({ text }) => text),
            );
          });
          expect(new JournalWorld(files.clone(), 3).warnings).toEqual([]);
          // A recovery that was interrupted after truncating some of the files reaches the same cut.
          for (const [shard, isCut] of drains.slice(0, 3).entries())
            if (isCut) truncated.setContent(incrementPath(shard), files.content(incrementPath(shard)));
          const twice = new JournalWorld(truncated, 3);
          expect(twice.journals.map((journal) => journal.head())).toEqual(expected);
        },
      ),
      { numRuns: 150 },
    );
  });

  test('property: a power loss at any moment loses nothing durable, and transactions stay atomic', async () => {
    const policies = fc.constantFrom<Policy>(POLICY.no, POLICY.everysec, POLICY.always);
    const step = fc.oneof(
      { weight: 6, arbitrary: unitArbitrary.map((shards) => ({ shards })) },
      { weight: 1, arbitrary: fc.constant('tick' as const) },
      { weight: 1, arbitrary: fc.constant('rotate' as const) },
      { weight: 2, arbitrary: fc.constant('sync' as const) },
      { weight: 2, arbitrary: fc.integer({ min: 0, max: 2 }).map((drain) => ({ drain })) },
    );
    await fc.assert(
      fc.property(
        fc.tuple(policies, policies, fc.constant(POLICY.always)),
        fc.array(step, { maxLength: 25 }),
        fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { minLength: 3, maxLength: 3 }),
        fc.integer({ min: 0, max: 30 }),
        fc.array(fc.option(unitArbitrary), { minLength: 30, maxLength: 30 }),
        (shardPolicies, steps, survive, crashAtSync, duringSync) => {
          const world = new JournalWorld(new MemoryFiles(), 3);
          for (const shard of [0, 1, 2]) world.control.setPolicy(shard, shardPolicies[shard]);
          const crash = (): MemoryFiles =>
            world.files.afterPowerLoss((path, unsynced) => {
              const [, shard, sequence] = /shard-(\d).*\.(\d+)\./.exec(path) ?? ['', '0', '0'];
              return Math.round(unsynced * survive[(Number(shard) + Number(sequence)) % 3]);
            });
          let crashed: MemoryFiles | null = null;
          let safe: number[] = [];
          const take = (): void => {
            safe = world.journals.map((journal) => journal.durable());
            crashed = crash();
          };
          let syncs = 0;
          let id = 0;
          const members = new Map<string, number[]>();
          const append = (shards: number[]): void => {
            members.set(`0 SET k${id} v`, shards);
            world.unit(shards, `k${id++}`, 'v');
          };
          // While the journal thread syncs, others append and drain, and the power may fail.
          world.files.onSync = () => {
            if (crashed !== null) return;
            if (syncs === crashAtSync) take();
            if (world.inRotation) return;
            const shards = duringSync[syncs++ % 30];
            if (crashed !== null || shards === null) return;
            append(shards);
            for (const shard of shards) world.journals[shard].drain();
          };
          for (const one of steps) {
            if (one === 'tick') world.tick();
            else if (one === 'rotate') world.rotate();
            else if (one === 'sync') world.sync();
            else if ('drain' in one) world.journals[one.drain].drain();
            else append(one.shards);
            if (crashed !== null) break;
          }
          if (crashed === null) take();
          const again = new JournalWorld(crashed!, 3);
          for (const journal of again.journals) expect(journal.head()).toBeGreaterThanOrEqual(safe[journal.shard]);
          for (const [record, shards] of members) {
            const present = shards.map((shard) => again.replayed[shard].includes(record));
            expect(new Set(present).size).toBe(1);
          }
          again.replayed.forEach((records, shard) => {
            const all = [...members].filter(([, shards]) => shards.includes(shard)).map(([record]) => record);
            expect(records).toEqual(all.slice(0, records.length));
          });
        },
      ),
      { numRuns: 300 },
    );
  });

  test('a cut before a recorded durable position is rejected, and no file is changed', () => {
    const world = new JournalWorld(new MemoryFiles(), 2);
    world.unit([0, 1], 'a', '1');
    for (const journal of world.journals) journal.drain();
    world.tick();
    world.unit([0], 'b', '2');
    world.journals[0].drain();
    const files = world.files.clone();
    const content = files.content(incrementPath(1));
    files.setContent(incrementPath(1), content.subarray(0, content.indexOf('\n') + 1));
    const before = files.content(incrementPath(0));
    expect(() => new JournalWorld(files, 2)).toThrow(LostDurableDataError);
    expect(files.content(incrementPath(0))).toEqual(before);
  });

  test('a lost transaction rolls back the transactions that depend on it, shard by shard', () => {
    const scan = (shard: number, end: number, ranges: LinkedRange[]): ScanResult => ({
      shard,
      files: [{ path: `f${shard}`, isBase: false }],
      end,
      endFile: 0,
      endOffset: end,
      salt: 0,
      safe: 0,
      required: [0, 0, 0],
      ranges,
      syncedBytes: [],
      tornBytes: 0,
      fileBytes: [end],
      unbegun: false,
    });
    const first = [10, 10, 0];
    const second = [0, 20, 10];
    const third = [20, 0, 20];
    const part = (start: number, required: number[]): LinkedRange => ({
      start,
      end: start + 10,
      file: 0,
      offset: start,
      required,
    });
    const scans = [
      scan(0, 0, []),
      scan(1, 20, [part(0, first), part(10, second)]),
      scan(2, 20, [part(0, second), part(10, third)]),
    ];
    expect(greatestCut(scans, (_, range) => [range]).positions).toEqual([0, 0, 0]);
  });
});

/** Returns the position after the last whole batch in the first `length` bytes. */
function positionAt(content: Buffer, length: number): number {
  let position = 0;
  let at = content.indexOf('\n') + 1;
  for (;;) {
    const match = /^#SKEIN \d+ (\d+) (\d+) .*\r\n/.exec(content.toString('latin1', at, at + 128));
    if (match === null) return position;
    at += match[0].length + Number(match[2]);
    if (at > length) return position;
    position = Number(match[1]);
  }
}
