/**
 * Tests the files of a Redis server: which ones are used, where they end, and that importing them never changes them.
 */
import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { DamageError } from '../../../../src/storage/files/damage.ts';
import { createDataSet, readDataSet } from '../../../../src/storage/files/data-set.ts';
import { RdbFileReader } from '../../../../src/storage/files/rdb/rdb-file-reader.ts';
import { surveyRecords } from '../../../../src/storage/files/record-survey.ts';
import { areRedisFilesUnchanged, findRedisJournal } from '../../../../src/storage/files/redis-files.ts';
import { withoutGuardLine, writeRedisGuard } from '../../../../src/storage/files/redis-guard.ts';
import { MemoryFiles } from '../journal/memory-files.ts';
import { JournalWorld, placeIn } from './journal-world.ts';
import { replaceDataSet, type StateSource } from './record-bases.ts';

const MANIFEST = '/data/aof/appendonly.aof.manifest';
const BASE = '/data/aof/appendonly.aof.2.base.aof';
const INCREMENT = '/data/aof/appendonly.aof.2.incr.aof';

const record = (...args: string[]): string =>
  `*${args.length}\r\n${args.map((arg) => `$${Buffer.byteLength(arg)}\r\n${arg}\r\n`).join('')}`;

/** Whole units of an append-only file, in order. */
const UNITS = [
  record('SELECT', '0'),
  '#TS:1628217470\r\n',
  record('SET', 'a', '1'),
  record('MULTI') + record('SET', 'b', '*3\r\n') + record('DEL', 'a') + record('EXEC'),
  record('RPUSH', 'l', 'x', ''),
];

function redisDirectory(increment = UNITS.join('')): MemoryFiles {
  const files = new MemoryFiles();
  files.setContent(BASE, Buffer.from(record('SET', 'base', '1')));
  files.setContent(INCREMENT, Buffer.from(increment));
  files.setContent(
    MANIFEST,
    Buffer.from(
      'file appendonly.aof.2.base.aof seq 2 type b\nfile appendonly.aof.1.incr.aof seq 1 type h\n' +
        'file appendonly.aof.2.incr.aof seq 2 type i\n',
    ),
  );
  return files;
}

function survey(files: MemoryFiles, path: string) {
  const steps = surveyRecords(files, path, 0);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

function contentOf(files: MemoryFiles): Map<string, string> {
  return new Map(
    [MANIFEST, BASE, INCREMENT].map((path) => [path, withoutGuardLine(files.content(path)).toString('latin1')]),
  );
}

const SOURCE: StateSource = (_shard, writer) => {
  writer.journal.command(0, 3);
  for (const text of ['SET', 'k', 'v']) writer.journal.argText(text);
  writer.next();
};

describe('an append-only file of Redis', () => {
  test('truncated at any byte ends after its last whole record or transaction', () => {
    const whole = UNITS.join('');
    for (let cut = 0; cut <= whole.length; cut++) {
      let end = 0;
      for (const unit of UNITS)
        if (end + unit.length <= cut) end += unit.length;
        else break;
      const { wholeTo, size, damage } = survey(redisDirectory(whole.slice(0, cut)), INCREMENT);
      expect([cut, wholeTo, size, damage]).toEqual([cut, end, cut, null]);
    }
  });

  test('with invalid bytes is reported as damaged at that offset', () => {
    const good = UNITS.join('');
    for (const bad of ['!!!', '\0\0\0\0', '*1\r\n#4\r\nPING\r\n', 'SET a b\r\n']) {
      const { damage, wholeTo } = survey(redisDirectory(good + bad + good), INCREMENT);
      expect(damage, bad).toBeInstanceOf(DamageError);
      expect(wholeTo, bad).toBe(good.length);
    }
  });

  test('with a misplaced MULTI or EXEC is not damaged, because Redis logs these errors and continues', () => {
    const open = survey(redisDirectory(record('MULTI') + record('MULTI')), INCREMENT);
    expect([open.wholeTo, open.damage]).toEqual([0, null]);
    const stray = record('EXEC') + record('MULTI') + record('MULTI') + record('EXEC') + record('SET', 'a', '1');
    const whole = survey(redisDirectory(stray), INCREMENT);
    expect([whole.wholeTo, whole.damage]).toEqual([stray.length, null]);
  });
});

describe('the manifest of Redis', () => {
  test('lists the base and increments, ignores history files, and allows only the last file to be torn', () => {
    expect(findRedisJournal(placeIn(redisDirectory()))?.files).toEqual([
      { path: BASE, mayBeTorn: false, inJournal: true },
      { path: INCREMENT, mayBeTorn: true, inJournal: true },
    ]);
    expect(findRedisJournal(placeIn(new MemoryFiles()))).toBe(null);
  });

  test('the single file of older servers is used if there is no manifest, or after an interrupted upgrade', () => {
    const files = new MemoryFiles();
    files.setContent('/data/appendonly.aof', Buffer.from(record('SET', 'a', '1')));
    expect(findRedisJournal(placeIn(files))?.files[0].path).toBe('/data/appendonly.aof');
    files.setContent(MANIFEST, Buffer.from('file appendonly.aof seq 1 type b\n'));
    expect(findRedisJournal(placeIn(files))?.files[0].path).toBe('/data/appendonly.aof');
  });

  test('a flipped bit is rejected or yields no wrong file name', () => {
    const found = findRedisJournal(placeIn(redisDirectory()));
    const bytes = redisDirectory().content(MANIFEST);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const files = redisDirectory();
      const flipped = Buffer.from(bytes);
      flipped[bit >> 3] ^= 1 << (bit & 7);
      files.setContent(MANIFEST, flipped);
      try {
        const paths = findRedisJournal(placeIn(files))?.files.map(({ path }) => path);
        // A flip that turns a base into history, or history into an increment, cannot be detected.
        if (paths?.length === found?.files.length) expect(paths).toEqual(found?.files.map(({ path }) => path));
      } catch (error) {
        expect(error).toBeInstanceOf(DamageError);
      }
    }
  });
});

describe('a data set next to Redis files', () => {
  test('prepends one guard line to the Redis manifest, and recognizes the files with and without it', () => {
    const files = redisDirectory();
    const [lines, found] = [files.content(MANIFEST).toString(), findRedisJournal(placeIn(files))];
    replaceDataSet(placeIn(files), { shards: 2 }, SOURCE);
    writeRedisGuard(placeIn(files));
    expect(
      files
        .content(MANIFEST)
        .toString()
        .replace(/^SKEIN: .*\n/, 'fence\n'),
    ).toBe(`fence\n${lines}`);
    expect(findRedisJournal(placeIn(files))).toEqual(found);
    files.setContent(MANIFEST, Buffer.from(lines));
    expect(areRedisFilesUnchanged(placeIn(files))).toBe(true);
  });

  test('a manifest with only the guard line is not detected as a Redis AOF', () => {
    const files = new MemoryFiles();
    createDataSet(placeIn(files), 2);
    expect(files.content(MANIFEST).toString()).toMatch(/^SKEIN: .*\n$/);
    expect(findRedisJournal(placeIn(files))).toBe(null);
  });

  test('recognizes the files that it imported, also in a copy, and detects changes to them', () => {
    const files = redisDirectory();
    replaceDataSet(placeIn(files), { shards: 2 }, SOURCE);
    expect(areRedisFilesUnchanged(placeIn(files.clone()))).toBe(true);
    files.setContent(INCREMENT, Buffer.concat([files.content(INCREMENT), Buffer.from(record('SET', 'a', '2'))]));
    expect(areRedisFilesUnchanged(placeIn(files))).toBe(false);
    replaceDataSet(placeIn(files), { shards: 2 }, SOURCE);
    expect(areRedisFilesUnchanged(placeIn(files))).toBe(true);
    const alone = new MemoryFiles();
    replaceDataSet(placeIn(alone), { shards: 2 }, SOURCE);
    expect(areRedisFilesUnchanged(placeIn(alone))).toBe(true);
    for (const [path, content] of contentOf(files)) alone.setContent(path, Buffer.from(content, 'latin1'));
    expect(areRedisFilesUnchanged(placeIn(alone))).toBe(false);
  });

  test.each([0, 1, 3])(
    'replacing %d shards, interrupted at any sync or rename, leaves the old set, the new set or only the Redis files',
    (old) => {
      const before = redisDirectory();
      if (old > 0) createDataSet(placeIn(before), old);
      const untouched = contentOf(before);
      const seen = new Set<string>();
      for (let crashAt = 0; ; crashAt++) {
        const files = before.clone();
        let steps = 0;
        files.onSync = files.onRename = () => {
          if (steps++ === crashAt) throw new Error('crash');
        };
        let done = true;
        try {
          replaceDataSet(placeIn(files), { shards: 2 }, SOURCE);
        } catch (error) {
          expect((error as Error).message).toBe('crash');
          done = false;
        }
        const after = files.afterPowerLoss(() => 0);
        const dataSet = readDataSet(placeIn(after));
        expect(contentOf(after)).toEqual(untouched);
        seen.add(String(dataSet?.shards));
        if (dataSet?.shards === 2) {
          expect(areRedisFilesUnchanged(placeIn(after))).toBe(true);
          expect(new JournalWorld(after, 2).replayed).toEqual([['0 SET k v'], ['0 SET k v']]);
          // Reading the data set again, as after an interrupted start, gives the same result.
          expect(readDataSet(placeIn(after))).toEqual(dataSet);
        } else expect(dataSet?.shards).toBe(old === 0 ? undefined : old);
        if (!done) continue;
        expect(seen).toEqual(new Set([old === 0 ? 'undefined' : String(old), '2']));
        return;
      }
    },
  );

  test('a planted fault is detected: directories are never synced', () => {
    const files = redisDirectory();
    files.syncDirectory = () => {};
    replaceDataSet(placeIn(files), { shards: 2 }, SOURCE);
    const after = files.afterPowerLoss(() => 0);
    expect(() => new JournalWorld(after, 2).replayed).toThrow(/missing/);
  });
});

describe('a file of another format is named, and nothing advises cutting it', () => {
  const PATH = '/data/dump.rdb';
  const holding = (content: string): MemoryFiles => {
    const files = new MemoryFiles();
    files.setContent(PATH, Buffer.from(content, 'latin1'));
    return files;
  };

  test.each([
    ['gzip', gzipSync('REDIS0011').toString('latin1')],
    ['Zstandard', '\x28\xb5\x2f\xfd\x24\x58\xc1\x02\0REDIS'],
    ['xz', '\xfd7zXZ\0\0\x04\xe6\xd6'],
    ['bzip2', 'BZh91AY&SY'],
    ['LZ4', '\x04\x22\x4d\x18\x64\x40\xa7\x58\0\0'],
    ['ZIP', 'PK\x03\x04\x14\0\0\0\x08\0'],
    ["Valkey's compressed envelope", 'VCS\x01\x01\0\0\x04\x22\x4d\x18'],
    ['tar', `${'dump.rdb'.padEnd(257, '\0')}ustar\0`],
  ])('%s', (name, content) => {
    const files = holding(content);
    const named = new RegExp(`cannot be loaded at byte 0: it is [^.]*${name}(?!.*truncate)`);
    expect(survey(files, PATH).damage?.message).toMatch(named);
    expect(() => new RdbFileReader(files, PATH)).toThrow(named);
  });

  test('an AOF where an RDB file is expected', () => {
    expect(() => new RdbFileReader(holding(UNITS.join('')), PATH)).toThrow('it is an append-only file');
  });

  test.each(['hello', '<html>\n</html>\n', '# A comment\r\nport 6379\r\n', '# no line end', '* a list\n', '\0\0\0\0'])(
    'unknown: %j',
    (content) => {
      expect(survey(holding(content), PATH).damage?.message).toMatch(/neither like an AOF(?!.*truncate)/);
    },
  );
});
