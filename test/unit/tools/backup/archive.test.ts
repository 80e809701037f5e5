/** Writes archives without a server, damages them, and restores them. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { WRAP_PREFIX } from '../../../../src/engine/api/records/wrapped-records.ts';
import { systemPlatform } from '../../../../src/env/process-host.ts';
import { replayArchive } from '../../../../src/tools/backup/archive-choice.ts';
import { filesOf, snapshotPath, timelinesOf, timeText } from '../../../../src/tools/backup/archive-files.ts';
import { listArchive } from '../../../../src/tools/backup/archive-list.ts';
import { countKeys } from '../../../../src/tools/backup/archive-replay.ts';
import { ArchiveWriter } from '../../../../src/tools/backup/archive-writer.ts';
import { keepArchive } from '../../../../src/tools/backup/archiver.ts';
import { parseBackupOptions } from '../../../../src/tools/backup/backup-options.ts';
import { showHistory } from '../../../../src/tools/backup/key-history.ts';
import { parseRestoreOptions } from '../../../../src/tools/backup/restore-options.ts';
import { StreamBatches } from '../../../../src/tools/backup/stream-batches.ts';
import { systemToolHost } from '../../../../src/tools/backup/tool-host.ts';
import { OfflineData } from '../../../../src/tools/check/offline-data.ts';
import { frame } from '../../../support/resp-client.ts';

const START_MS = Date.parse('2027-01-01T00:00:00Z');
const at = (seconds: number): number => START_MS + 1000 * seconds;
const ID = 'a'.repeat(40);

let directory: string;
let archive: ArchiveWriter;
let nowMs: number;
/** By how much the wall clock has been stepped. */
let stepMs: number;
let logged: string[];

const timelines = () => timelinesOf(systemPlatform.files, directory);

function reopen(): void {
  archive = new ArchiveWriter(systemPlatform, directory, 2500, (text) => logged.push(text));
}

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'skein-archive-'));
  logged = [];
  vi.spyOn(Date, 'now').mockImplementation(() => nowMs);
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs - stepMs);
  [nowMs, stepMs] = [at(0), 0];
  reopen();
  await beginTimeline(0);
});
afterEach(() => {
  archive.finishSegment();
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true });
});

/** Starts a timeline with no keys, or with those of `data`. It has no key counts, like one of the first release. */
async function beginTimeline(second: number, discardedFrom: number | null = null, data?: OfflineData): Promise<void> {
  archive.finishSegment();
  const previous = archive.end && { offset: archive.end.offset, ms: archive.completeMs };
  const start = { ms: at(second), offset: 0, source: 'test', databases: 2, previous, discardedFrom };
  await archive.beginTimeline(start, { id: ID, offset: 0, redisVersion: 0 }, async (path) => {
    (data ?? new OfflineData({ shards: 1 }, 1)).saveRdb(path, { first: 0, end: 1 });
  });
}

/** Adds a key in each of these seconds. */
function write(from: number, to: number): void {
  for (let second = from; second <= to; second++) {
    nowMs = at(second);
    archive.completeMs = nowMs - 100;
    archive.append({ bytes: frame(['SET', `key:${second}`, 'value']), endDb: 0, flush: null }, nowMs);
  }
}

function addSnapshot(second: number): string {
  const path = snapshotPath(archive.timeline!.path, archive.end!.offset, at(second));
  restore(at(second)).data.saveRdb(path, { first: 0, end: 1 });
  return path;
}

const pruneUpTo = (second: number) => archive.prune(nowMs - at(second));
function parsed(...words: string[]) {
  const options = parseRestoreOptions(['archive', ...words], {});
  return [{ ...options, host: systemPlatform, timelines: timelines() }, options] as const;
}
const restoreWith = (words: string) => replayArchive(...parsed('--dir', 'data', ...words.split(' ').filter(Boolean)));
const keysWith = (words: string): number => countKeys(restoreWith(words).data);
const restore = (ms: number) => restoreWith(`--until ${timeText(ms)}`);
const list = (...words: string[]) => listArchive(parsed('--list', ...words)[0]);

/** Appends one batch with these commands. */
function record(second: number, ...commands: string[]): void {
  archive.completeMs = (nowMs = at(second)) - 100;
  const bytes = Buffer.concat(commands.map((command) => frame(command.split(' '))));
  archive.append({ bytes, endDb: 0, flush: null }, nowMs);
}

/** Returns the key counts that the commands in the refusal of a restore give. */
function advisedBy(words: string): number[] {
  let message = '';
  try {
    restoreWith(words);
  } catch (error) {
    ({ message } = error as Error);
  }
  return [...message.matchAll(/^ {2}skein restore archive (.*) --dir data$/gm)].map(([, advice]) => keysWith(advice));
}

const keysAt = (ms: number): number => restore(ms).data.access.spaces[0].count(0);
const segments = (timeline = 0): string[] => filesOf(timelines()[timeline], 'stream').map(({ path }) => path);
const lastTime = (ms: number): string => `that can be restored is ${timeText(ms)}`;

function flipByte(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes[offset] ^= 1;
  writeFileSync(path, bytes);
}

test('a segment has the documented bytes', () => {
  write(1, 1);
  archive.finishSegment();
  expect(readFileSync(segments()[0], 'latin1').replaceAll('\r\n', '|')).toMatchInlineSnapshot(
    `"#SKEIN-ARCHIVE 1 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 0 0 0 573181f6|*2|$6|SELECT|$1|0|#TS:1798761601|#SKEIN-AT 1798761601000 1798761600900 35 0 - 79a09f0f|*3|$3|SET|$5|key:1|$5|value|"`,
  );
});

test('the archiver syncs the entry of each directory that it creates, and that of an existing archive', async () => {
  const syncDirectory = vi.fn();
  const host = { ...systemToolHost, files: { ...systemToolHost.files, syncDirectory }, say() {} };
  const { sources, path, follow } = parseBackupOptions(['--follow', join(directory, 'a', 'b')], {});
  for (const _ of ['new', 'existing']) await keepArchive(host, sources, path, follow!, AbortSignal.abort());
  expect(syncDirectory.mock.calls.flat()).toEqual([directory, join(directory, 'a'), join(directory, 'a')]);
});

describe('a restore', () => {
  test('uses nothing that was received later, and tells a gap from the end of the archive', async () => {
    write(1, 8);
    expect([at(1) - 1, at(1), at(7.5), at(99)].map(keysAt)).toEqual([0, 1, 7, 8]);
    expect(restore(at(7.5)).notes).toEqual([`The data has all writes until ${timeText(at(7.5))}.`]);
    expect(restore(at(99)).notes.slice(1)).toEqual([
      `The archive ends at ${timeText(at(8))}, before the requested time.`,
    ]);
    await beginTimeline(100);
    expect(restore(at(99)).notes[1]).toContain(`gap: writes between ${timeText(at(8) - 100)} and ${timeText(at(99))}`);
  });

  test('never joins timelines, and warns of writes that a failover has discarded', async () => {
    write(1, 2);
    const fork = archive.end!.offset;
    write(3, 4);
    await beginTimeline(10, fork);
    write(11, 13);
    expect([at(2), at(9), at(13)].map(keysAt)).toEqual([2, 4, 3]);
    const isWarned = (ms: number): boolean => restore(ms).notes.join().includes('a failover discarded');
    expect([at(2), at(3), at(13)].map(isWarned)).toEqual([false, true, false]);
    expect(list().lines).toContain(
      `  ${timeText(at(3))}  a failover has discarded the writes from here to the end of the timeline`,
    );
  });

  test('fails if any byte of a finished segment is wrong, and names a time that can be restored', () => {
    write(1, 8);
    const [, path] = segments();
    const good = readFileSync(path);
    for (let offset = 0; offset < good.length; offset += 7) {
      flipByte(path, offset);
      expect(list().isIntact, `byte ${offset}`).toBe(false);
      writeFileSync(path, good);
    }
    flipByte(path, good.length - 3);
    expect(() => restore(at(8))).toThrow(lastTime(at(7)));
    expect(keysAt(at(7))).toBe(7);
  });

  test('fails at a missing segment, but not after the next snapshot', () => {
    write(1, 13);
    addSnapshot(13);
    write(14, 14);
    rmSync(segments()[1]);
    expect(() => restore(at(12))).toThrow(lastTime(at(4)));
    expect([at(4), at(14)].map(keysAt)).toEqual([4, 14]);
  });

  test.each<[string, () => void, number]>([
    ['the last segment of a timeline', () => rmSync(segments().at(-1)!), at(4)],
    ['the next timeline', () => rmSync(timelines()[1].path, { recursive: true }), at(6)],
    ['the description of a timeline', () => rmSync(join(timelines()[1].path, 'timeline.json')), at(6)],
  ])('fails without %s', async (what, remove, lastMs) => {
    write(1, 6);
    await beginTimeline(10);
    await beginTimeline(20);
    remove();
    expect(() => restore(at(what.includes('segment') ? 6 : 15))).toThrow(lastTime(lastMs));
    expect(list().isIntact).toBe(false);
    expect(keysWith('--timeline 3')).toBe(0);
  });

  test('fails if the segments before a later snapshot are the last, and missing', () => {
    write(1, 8);
    addSnapshot(8);
    rmSync(segments()[1]);
    expect(() => restore(at(6))).toThrow(lastTime(at(4)));
    expect(list().isIntact).toBe(false);
  });

  test('finds a flush before crashes and elections, also if they have lost the few writes after it', async () => {
    write(1, 9);
    record(10, 'FLUSHALL');
    await beginTimeline(11);
    write(12, 13);
    await beginTimeline(14);
    expect(keysWith('--before-flush')).toBe(9);
    expect(restoreWith('--before-flush').notes.join()).toContain('Timeline 3 does not continue timeline 2');
    expect(() => restoreWith('--before-flush --flushes 2')).toThrow('may lie in that gap');
  });

  test('does not take an old flush for one that may lie in a gap', async () => {
    write(1, 3);
    record(4, 'FLUSHDB');
    write(5, 9);
    await beginTimeline(10);
    expect(advisedBy('--before-flush')).toEqual([5, 3]);
  });

  test('refuses an end without keys after a flush', async () => {
    write(1, 3);
    record(4, 'FLUSHDB');
    await beginTimeline(10);
    expect([advisedBy(''), advisedBy(`--until ${timeText(at(5))}`)]).toEqual([
      [3, 0],
      [3, 0],
    ]);
  });

  test('refuses the state after a lost volume until the keys are back, and gives both commands', async () => {
    write(1, 9);
    await beginTimeline(10);
    write(11, 11);
    await beginTimeline(12, null, restoreWith('--timeline 2').data);
    const sentence = /Timeline 2 does not continue timeline 1, .* with 9 keys: .* with 0 keys/;
    expect(() => restoreWith('')).toThrow(sentence);
    expect([advisedBy(''), advisedBy(`--until ${timeText(at(11))}`)]).toEqual([
      [9, 1],
      [9, 1],
    ]);
    expect(list().lines.filter((line) => line.includes('does not continue'))).toEqual([
      expect.stringMatching(sentence),
    ]);
    await beginTimeline(20, null, restoreWith('--timeline 1').data);
    expect([keysWith(''), restoreWith('').notes[0]]).toEqual([9, expect.stringMatching(sentence)]);
  });

  test('after several lost volumes advises the newest first, and none that has been made good', async () => {
    write(1, 20);
    await beginTimeline(21);
    write(22, 26);
    await beginTimeline(30);
    write(31, 34);
    await beginTimeline(40);
    expect(advisedBy('')).toEqual([4, 20, 0]);
  });

  test('takes keys that have expired in a gap for no loss, and carries nothing over from a comparison', async () => {
    record(1, `SET brief value PXAT ${at(5)}`);
    const load = frame(['FUNCTION', 'LOAD', "#!lua name=old\nredis.register_function('f', function() end)"]);
    archive.append({ bytes: load, endDb: 0, flush: null }, at(2));
    await beginTimeline(10);
    const { data, notes } = restoreWith('');
    expect([countKeys(data), [...data.store.globalPayloads()]]).toEqual([0, []]);
    expect(notes.join()).not.toContain('does not continue');
  });

  test('ignores what a replica ignores', () => {
    const node = 'b'.repeat(40);
    record(
      1,
      'SET key 1',
      `CLUSTER SETSLOT 1 NODE ${node}`,
      `CLUSTER FAILOVER FORCE REPLICAID ${node}`,
      'SCRIPT FLUSH',
    );
    expect([keysWith(''), list().isIntact]).toEqual([1, true]);
  });

  test('lists renamed commands as obstacles, and with their names finds a flush within a batch', () => {
    write(1, 1);
    record(2, 'put a 1', 'put b 1', 'MULTI', 'put half 1', 'wipe', 'EXEC', 'put c 1');
    expect([list().isIntact, list().lines.filter((line) => line.includes('CANNOT BE')).length]).toEqual([false, 2]);
    expect(() => restoreWith('')).toThrow('--rename-command COMMAND="PUT"');
    expect(() => restoreWith('--before-flush')).toThrow('may hide a flush');
    const names = '--rename-command SET=put --rename-command flushall=wipe';
    expect([keysWith(names), keysWith(`${names} --before-flush`)]).toEqual([1, 3]);
    expect(list(...names.split(' ')).isIntact).toBe(true);
  });

  test('uses an older snapshot instead of a damaged one, and fails without any', async () => {
    write(1, 3);
    flipByte(addSnapshot(3), 30);
    write(4, 4);
    expect(keysAt(at(4))).toBe(4);
    expect(restore(at(4)).notes.join()).toContain('An older snapshot was used');
    await beginTimeline(10);
    rmSync(filesOf(archive.timeline!, 'snapshot')[0].path);
    expect(() => restore(at(11))).toThrow(lastTime(at(4) - 100));
  });

  test('skips the records that a snapshot in the middle of a batch already has', () => {
    const push = frame(['RPUSH', 'list', 'element']);
    const batch = (...commands: Buffer[]) => ({ bytes: Buffer.concat(commands), endDb: 0, flush: null });
    archive.append(batch(frame(['SET', 'list', 'string']), frame(['DEL', 'list']), push), at(1));
    const empty = new OfflineData({ shards: 1 }, 1);
    empty.saveRdb(snapshotPath(archive.timeline!.path, archive.end!.offset, at(2)), { first: 0, end: 1 });
    const offset = archive.end!.offset + push.length;
    archive.append(batch(push, frame(['INCR', 'list'])), at(3));
    // INCR fails on a list, so it succeeds only if the second RPUSH is skipped.
    expect(() => restore(at(3))).toThrow('WRONGTYPE');
    empty.saveRdb(snapshotPath(archive.timeline!.path, offset, at(2.5)), { first: 0, end: 1 });
    expect(keysAt(at(3))).toBe(1);
  });
});

describe('the archiver', () => {
  test('continues after the last whole batch of a torn segment', () => {
    write(1, 5);
    const { end } = archive;
    write(6, 6);
    const open = `${segments().at(-1)}.open`;
    truncateSync(open, readFileSync(open).length - 1);
    expect(keysAt(at(9))).toBe(5);
    reopen();
    expect(archive.end).toEqual(end);
    expect(logged).toEqual([expect.stringContaining('are incomplete')]);
    write(7, 7);
    expect([keysAt(at(9)), list().isIntact]).toEqual([6, true]);
  });

  test('deletes nothing after a forward step of the clock, and begins a timeline after a backward step', async () => {
    write(1, 2);
    addSnapshot(2);
    stepMs = 30 * 86_400_000;
    nowMs += stepMs;
    archive.now();
    await archive.prune(60_000);
    expect(keysAt(at(1))).toBe(1);
    nowMs -= stepMs;
    expect(archive.isAheadOfClock).toBe(true);
    archive.finishSegment();
    archive.followClock();
    expect([archive.end, archive.now()]).toEqual([null, at(2)]);
  });

  test('removes only its own temporary files', () => {
    for (const name of ['temp-photos', 'temp-timeline-000002']) writeFileSync(join(directory, name), '');
    reopen();
    expect(readdirSync(directory)).toEqual(['temp-photos', 'timeline-000001']);
  });

  test('makes each deletion durable before it deletes what follows', async () => {
    write(1, 2);
    await beginTimeline(3);
    write(4, 12);
    addSnapshot(12);
    const calls: string[] = [];
    for (const name of ['rename', 'removeDirectory', 'remove', 'syncDirectory'] as const) {
      const call: (...paths: string[]) => void = systemPlatform.files[name];
      vi.spyOn(systemPlatform.files, name).mockImplementation((...paths: string[]) => {
        calls.push(`${name} ${/(\w+)-[^/]*$/.exec(paths[0])![1]}`);
        call(...paths);
      });
    }
    await pruneUpTo(12);
    expect(calls.filter((call, i) => call !== calls[i - 1])).toEqual([
      'rename timeline',
      'syncDirectory skein',
      'removeDirectory temp',
      'syncDirectory skein',
      'remove snapshot',
      'syncDirectory timeline',
      'remove stream',
    ]);
  });

  test('keeps what a restore within the period needs, and everything before a damaged snapshot', async () => {
    write(1, 2);
    await beginTimeline(3);
    write(4, 12);
    const snapshot = addSnapshot(12);
    write(13, 14);
    const files = (): number => readdirSync(directory, { recursive: true }).length;
    await pruneUpTo(11);
    expect([timelines().length, keysAt(at(11))]).toEqual([1, 8]);
    const before = files();
    flipByte(snapshot, 30);
    await pruneUpTo(14);
    expect(files()).toBe(before);
    flipByte(snapshot, 30);
    await pruneUpTo(14);
    expect(files()).toBe(before - 3);
    expect([keysAt(at(12)), keysAt(at(14)), list().isIntact]).toEqual([9, 11, true]);
    expect(() => restore(at(11))).toThrow(`The first time that can be restored is ${timeText(at(12))}`);
  });
});

test('however the stream is split, batches are whole transactions of the same length, and a flush is alone', async () => {
  const inner = frame(['HPERSIST', 'hash', 'FIELDS', '1', 'field']);
  const wrapped = frame(['PING', Buffer.concat([WRAP_PREFIX, inner])]);
  const command = fc.constantFrom(frame(['SET', 'key', 'MULTI']), frame(['SELECT', '3']), frame(['FLUSHDB']), wrapped);
  const transaction = fc.array(command).map((all) => Buffer.concat([frame(['MULTI']), ...all, frame(['EXEC'])]));
  const property = fc.property(
    fc.array(fc.oneof(command, transaction)),
    fc.integer({ min: 1, max: 99 }),
    (units, step) => {
      const batches: { text: string; flush: string | null }[] = [];
      const stream = new StreamBatches(
        0,
        ({ bytes, flush }) => batches.push({ text: bytes.toString('latin1'), flush }),
        () => {},
      );
      const input = Buffer.concat(units);
      for (let start = 0; start < input.length; start += step) {
        stream.push(input.subarray(start, start + step));
        stream.take();
      }
      const filler = `${'#UNWRAPPED'.padEnd(wrapped.length - inner.length - 2)}\r\n`;
      const left = units.map((unit) => String(unit).replaceAll(String(wrapped), () => inner + filler));
      for (const { text, flush } of batches) {
        const taken: string[] = [];
        while (taken.join('').length < text.length) taken.push(left.shift()!);
        expect(text).toBe(taken.join(''));
        expect(flush !== null && taken.length === 1).toBe(text.includes('FLUSHDB'));
      }
      expect(left).toEqual([]);
    },
  );
  await fc.assert(property, { numRuns: 30 });
});

test('--history shows what each record did to the key, and the command that undoes its last deletion', async () => {
  const lines: string[] = [];
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => lines.push(String(text)) > 0);
  record(1, 'RPUSH k* a', 'SET other k*', 'COPY k* copy', 'DEL absent');
  record(2, 'RPUSH k* b', `PEXPIREAT k* ${at(3)}`);
  record(4, 'DEL k*', 'DEL k*');
  record(5, 'RENAME copy k*', 'MOVE k* 1', 'SWAPDB 0 1');
  record(6, 'LPOP k*', 'SET k* 1');
  await beginTimeline(7, null, restoreWith('').data);
  record(8, 'FLUSHALL');
  const [source, options] = parsed('--history', 'k*');
  showHistory(source, options, 'k*', null);
  expect(lines.join('').replaceAll('2027-01-01T00:00:', '').split('\n')).toEqual([
    '01.000Z  db 0  created by RPUSH',
    '02.000Z  db 0  written by RPUSH',
    '02.000Z  db 0  written by PEXPIREAT, expires at 03.000Z',
    '04.000Z  db 0  expired at 03.000Z',
    '05.000Z  db 0  created by RENAME',
    '05.000Z  db 0  deleted by MOVE',
    '05.000Z  db 1  created by MOVE',
    '05.000Z  db 1  deleted by SWAPDB',
    '05.000Z  db 0  created by SWAPDB',
    '06.000Z  db 0  deleted by LPOP',
    '06.000Z  db 0  created by SET',
    '07.000Z  db 0  exists in the snapshot of timeline 2',
    '08.000Z  db 0  deleted by FLUSHALL',
    'To bring back the key as it was before it was last deleted:',
    "  skein restore archive --timeline 2 --until 07.999Z --match 'k\\*' --db 0 --into redis://HOST:PORT",
    '',
  ]);
  expect(() => showHistory(source, options, 'absent', null)).toThrow('has no key "absent"');
  expect(() => showHistory(source, options, 'k*', 15)).toThrow('in the part that --db');
});

describe('the command lines', () => {
  const until = (time: string): number => parsed('--dir', 'data', '--until', time)[1].untilMs;
  const keep = (text: string) => parseBackupOptions(['--follow', 'archive', '--keep', text], {}).follow!.keepMs;

  test.each([
    '2027-01-04T09:30Z',
    '2027-01-04t09:30:00z',
    '2027-01-04T10:30:00+0100',
    '2027-01-04 10:30:00,000000000+01:00',
    '2027-01-04 04:30:00-05',
    '2027-01-04 09:30:00 UTC',
    '2027-01-04 15:00:00 +0530 IST',
    '2027-01-04 10:30 GMT+0100',
  ])('--until reads %s', (time) => expect(timeText(until(time))).toBe('2027-01-04T09:30:00.000Z'));

  test.each([
    ['2027-01-04T09:30', 'has no zone'],
    ['2027-01-04 09:30 CST', 'The zone CST'],
    ['2027-02-30T00:00Z', 'no such time'],
    ['yesterday', 'a time with its zone'],
    ['1798761600', 'a time with its zone'],
  ])('--until rejects %s', (time, cause) => expect(() => until(time)).toThrow(cause));

  test('--keep takes no unit that may mean months', () => {
    expect(['6min', '2w', '7D'].map(keep)).toEqual([360_000, 14 * 86_400_000, 7 * 86_400_000]);
    for (const text of ['6m', '6M']) expect(() => keep(text)).toThrow('186d for months, or 6min');
    expect(parseBackupOptions(['--follow', 'archive', '--segment-every', '2m'], {}).follow!.segmentMs).toBe(120_000);
  });

  test('an option that would be ignored is refused, and advice shows no password', () => {
    expect(() => parsed('--dir', 'data', '--match', 'a*')).toThrow('--match cannot be used with --dir');
    expect(() => parsed('--dir', 'data', '--dry-run')).toThrow('--dry-run cannot be used with --dir');
    expect(() => parsed('--into', 'redis://host')).toThrow('--match');
    expect(parsed('--into', 'redis://ada:secret@host', '--match', 'a*')[1].commandFor({ timeline: 1 })).toBe(
      "skein restore archive --timeline 1 --into redis://ada:PASSWORD@host --match 'a*'",
    );
  });
});
