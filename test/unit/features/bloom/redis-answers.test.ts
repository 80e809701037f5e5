/**
 * Compares the BF commands with replies and files recorded from RedisBloom, and tests BF.SCANDUMP with BF.LOADCHUNK.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { Args } from '../../../../src/resp/args.ts';
import { RequestReader } from '../../../../src/resp/request-reader.ts';
import { joined } from '../../../support/module-payloads.ts';
import { outsideData } from '../../../support/outside-data.ts';
import { BloomServer, items, ones } from './bloom-server.ts';

const DATA = outsideData('module-answers');

interface Line {
  readonly set?: string;
  readonly setup?: string[][];
  readonly command: string[];
  readonly reply?: unknown;
  readonly error?: true;
  readonly propagated?: true;
}

function linesOf(name: string): Line[] {
  const text = gunzipSync(readFileSync(join(DATA.directory, name))).toString();
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
}

const run = (server: BloomServer, [name, ...words]: string[]): unknown =>
  server.call(name, ...words.map((word) => Buffer.from(word, 'latin1')));
const isError = (reply: unknown): boolean => typeof reply === 'string' && reply.startsWith('-');

/** Copies the filter `from` chunk by chunk, and returns the number of chunks. */
function copyInChunks(server: BloomServer, from: string, to: string): number {
  for (let [iterator, chunks] = [0, 0]; ; chunks++) {
    const [next, chunk] = server.call(`BF.SCANDUMP ${from} ${iterator}`) as [number, string];
    if (next === 0) return chunks;
    expect(run(server, ['BF.LOADCHUNK', to, String(next), chunk])).toBe('OK');
    iterator = next;
  }
}

describe.runIf(DATA.isThere)(`RedisBloom${DATA.note}`, () => {
  test('odd and surplus arguments get the same replies, apart from the texts of errors and the sizes', () => {
    const server = new BloomServer({ journalled: false });
    let [set, compared] = ['', 0];
    for (const line of linesOf('bloom.jsonl.gz')) {
      if (line.setup !== undefined) {
        set = line.set!;
        for (const words of [['FLUSHALL'], ...line.setup]) run(server, words);
      } else if (set.startsWith('arguments') && !/debug/i.test(line.command[0])) {
        const reply = run(server, line.command);
        const title = line.command.join(' ');
        expect.soft(isError(reply), title).toBe(line.error === true);
        if (!line.error && !/scandump|info/i.test(title)) expect.soft(reply, title).toEqual(line.reply);
        compared++;
      }
    }
    expect(compared).toBeGreaterThan(200);
  });

  test('each command that RedisBloom propagated is replayed without an error', () => {
    const server = new BloomServer({ replays: true });
    const failed: string[] = [];
    for (const { setup, command, propagated } of linesOf('bloom.jsonl.gz')) {
      const records = setup !== undefined ? [['FLUSHALL'], ...setup] : propagated ? [command] : [];
      for (const words of records) if ([run(server, words)].flat().some(isError)) failed.push(words.join(' '));
    }
    expect(failed).toEqual([]);
  });

  test('filters from payloads and from chunks give the recorded answers', () => {
    const server = new BloomServer({ journalled: false });
    const file = readFileSync(join(DATA.directory, 'bloom-rewritten.aof'));
    const args = new Args();
    for (let at = 0; at < file.length;) {
      at = new RequestReader().read(file, at, file.length, args);
      expect(
        run(
          server,
          Array.from({ length: args.count }, (_, i) => args.text(i)),
        ),
      ).toBe('OK');
    }
    let compared = 0;
    for (const { set, setup, command, reply } of linesOf('bloom-payloads.jsonl.gz')) {
      if (setup !== undefined) {
        expect(run(server, setup[0].with(1, 'restored').concat('REPLACE'))).toBe('OK');
        copyInChunks(server, set!, `copy of ${set}`);
        for (const key of [set!, `copy of ${set}`])
          expect(run(server, ['DUMP', key])).toBe(server.call('DUMP restored'));
      } else if (command[0] === 'BF.MEXISTS') {
        expect(run(server, command)).toEqual(reply);
        compared++;
      }
    }
    expect(compared).toBeGreaterThan(5);
  });
});

test.each([false, true])('NONSCALING overrides EXPANSION in BF.INSERT (as a record: %s)', (replays) => {
  const server = new BloomServer({ replays });
  expect(server.call('BF.INSERT b NONSCALING EXPANSION 2 ITEMS a')).toEqual([1]);
  expect(server.call('BF.INFO b EXPANSION')).toEqual([null]);
});

test('a replay accepts abbreviated options and sizes beyond the limits', () => {
  const server = new BloomServer({ replays: true });
  const lines = ['BF.INSERT a CAP 7 ERR 0.1 EXP 3 I x', 'BF.RESERVE b 1e-30 5', 'BF.RESERVE c 0.001 1073741824'];
  expect(lines.map((line) => server.call(line))).toEqual([[1], 'OK', 'OK']);
  expect([server.call('BF.INFO a CAPACITY'), server.call('BF.INFO a EXPANSION')]).toEqual([[7], [3]]);
  for (const key of 'bc') expect(server.call(`RESTORE ${key}2 0`, server.dump(key))).toBe('OK');
});

test('a filter of several layers and chunks is copied exactly', () => {
  const server = new BloomServer({ journalled: false });
  server.call('BF.RESERVE f 0.01 100 EXPANSION 20000');
  const all = items(3000);
  server.call('BF.MADD f', ...all);
  expect(copyInChunks(server, 'f', 'g')).toBeGreaterThan(3);
  expect(server.dump('g').equals(server.dump('f'))).toBe(true);
  expect(ones(server.call('BF.MEXISTS g', ...all))).toBe(all.length);
  expect(server.call('BF.LOADCHUNK g 99999999 x')).toBe('-ERR received bad data');
});

test('a damaged header is refused or gives a filter that works, and no memory is lost', () => {
  const server = new BloomServer({ journalled: false });
  server.call('BF.ADD f a');
  const own = Buffer.from((server.call('BF.SCANDUMP f 0') as string[])[1], 'latin1');
  // Redis's header of a filter with the default sizes and 5 items.
  const layer =
    '9000000000000000 8004000000000000 0500000000000000 7b14ae47e17a743f e9862fb2350e2640 08000000 6400000000000000 00';
  const ofRedis = joined('0500000000000000 01000000 05000000 02000000', layer);
  const before = server.liveBytes();
  const outcomes = new Set<unknown>();
  for (const header of [own, ofRedis])
    for (let at = 0; at < header.length; at++)
      for (const damaged of [
        header.subarray(0, at),
        ...[0, 1, 0xff].map((n) => Buffer.from(header).fill(n, at, at + 1)),
      ]) {
        const reply = server.call('BF.LOADCHUNK g 1', damaged);
        outcomes.add(reply);
        if (reply === 'OK' && server.call('BF.ADD g a') === 1) expect(server.call('BF.EXISTS g a')).toBe(1);
        if (reply === 'OK') expect(server.call('RESTORE g 0', server.dump('g'), 'REPLACE')).toBe('OK');
        server.call('DEL g');
      }
  expect(outcomes).toEqual(new Set(['OK', '-ERR received bad data']));
  expect(server.liveBytes()).toBe(before);
});
