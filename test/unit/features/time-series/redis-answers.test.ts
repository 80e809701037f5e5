/** Compares the TS commands with the replies, records and payloads that were recorded from RedisTimeSeries. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { MODULE_PART } from '../../../../src/storage/keyspace/rdb/rdb-foreign-values.ts';
import { RdbReader } from '../../../../src/storage/types/encodings/rdb-reader.ts';
import { outsideData } from '../../../support/outside-data.ts';
import { SeriesServer } from './series-server.ts';

const DATA = outsideData('module-answers');

interface Line {
  readonly set?: string;
  readonly setup?: string[][];
  readonly command: string[];
  readonly reply?: unknown;
  /** The payload files have only `reply`. */
  readonly resp2?: string;
  readonly resp3?: string;
  readonly propagated?: true | string[][];
  readonly varies?: true;
}

/** The calls that deliberately get another reply. docs/guide/time-series.md lists the reasons. */
const DIFFERENT = [
  /^TS.READ .* BLOCK/,
  /^TS.(INCR|DECR)BY .* TIMESTAMP -1$/,
  // After a late sample or a deletion, Redis counts all samples of the bucket instead of those that are NaN.
  /^TS.\w+ by:countnan/,
  // After a late sample, Redis keeps the old `twa` of the neighbouring buckets.
  /^TS.RANGE by:twa - \+$/,
  / DEBUG$/,
  // Redis omits the empty buckets next to a bucket that would begin before the timestamp 0.
  /^TS.RANGE b 200 875 COUNT 2 ALIGN \S+ AGGREGATION avg 1000 EMPTY$/,
  /^TS.MRANGE 35 875 ALIGN \+ AGGREGATION range 133 EMPTY/,
  // Next to a NaN, Redis's `twa` has another result in reverse than forward.
  /^TS.REVRANGE c 0 (875|600) AGGREGATION \S*twa\S* 100 EMPTY$/,
  /^TS.MREVRANGE 0 \+ LATEST AGGREGATION twa 100 FILTER kind=heat$/,
  // In reverse, Redis loses samples if the bucket of LATEST is after the range, and carries `last` backwards.
  /^TS.MREVRANGE 450 875 LATEST AGGREGATION twa/,
  /^TS.NREVRANGE 2 d b 0 875 LATEST FILTER_BY_TS/,
  /^TS.NREVRANGE 2 d c 200 600 AGGREGATION min,std.p,range last,/,
];

function linesOf(name: string): Line[] {
  const text = gunzipSync(readFileSync(join(DATA.directory, name))).toString();
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
}

const run = (server: SeriesServer, words: string[]): string =>
  server.run(...words.map((word) => Buffer.from(word, 'latin1')));

/** Splits a reply into lines, without the sizes in TS.INFO. */
const linesIn = (reply: string): string[] => reply.replace(/(memoryUsage|chunkCount)\r\n:\d+/g, '$1').split('\r\n');

/** Returns `actual`, with the recorded text in place of each number that differs only by rounding. */
function withTolerance(actual: string[], recorded: string[]): string[] {
  return actual.map((line, i) => {
    const [a, b] = [line, recorded[i] ?? ''].map((text) => (/^[+,]/.test(text) ? Number(text.slice(1)) : Number.NaN));
    const isSameNotation = a !== b || line[0] === ',';
    return isSameNotation && Math.abs(a - b) <= 1e-9 * Math.max(Math.abs(b), 1) ? recorded[i] : line;
  });
}

/** Runs the recorded commands, and returns the number of compared replies. */
function compare(file: string, resp: 2 | 3, shards: number): number {
  const server = new SeriesServer({ shards, journalled: false });
  server.run('HELLO', resp);
  let [set, compared] = ['', 0];
  for (const line of linesOf(file)) {
    if (line.setup !== undefined) {
      set = line.set!;
      for (const words of [['FLUSHALL'], ...line.setup]) expect(run(server, words), set).not.toMatch(/^-/);
      continue;
    }
    const title = line.command.join(' ');
    const actual = linesIn(run(server, line.command));
    if (line.varies || set.startsWith('the clock') || DIFFERENT.some((pattern) => pattern.test(title))) continue;
    const recorded = linesIn((resp === 2 ? line.resp2 : line.resp3)!);
    expect.soft(withTolerance(actual, recorded).join(' '), title.slice(0, 300)).toBe(recorded.join(' '));
    compared++;
  }
  return compared;
}

describe.runIf(DATA.isThere)(`RedisTimeSeries${DATA.note}`, () => {
  test.each([
    [2, 1],
    [3, 4],
  ] as const)('gives the recorded replies in RESP%i with %i shards', (resp, shards) => {
    expect(compare('time-series.jsonl.gz', resp, shards)).toBeGreaterThan(2500);
  });

  test('restores the recorded payloads', () => {
    const server = new SeriesServer({ journalled: false });
    const withoutSizes = (reply: unknown): string =>
      JSON.stringify(reply).replace(/"(memoryUsage|chunkCount)",\d+/g, '');
    let compared = 0;
    for (const { setup, command, reply } of linesOf('time-series-payloads.jsonl.gz')) {
      if (setup !== undefined) expect(run(server, setup[0])).toBe('+OK\r\n');
      else if (command[1] !== 'by:countnan') {
        expect.soft(withoutSizes(server.call(command.join(' '))), command.join(' ')).toBe(withoutSizes(reply));
        compared++;
      }
    }
    expect(compared).toBeGreaterThan(50);
  });

  test('writes the same fields and bit streams as Redis', () => {
    const server = new SeriesServer({ journalled: false });
    let compared = 0;
    for (const { set, setup } of linesOf('time-series-payloads.jsonl.gz')) {
      // In `by:countnan`, the field for the last sample does not match the samples.
      if (setup === undefined || set === 'packed' || set === 'by:countnan') continue;
      run(server, setup[0]);
      expect.soft(partsOf(server.dump(set!)), set).toEqual(partsOf(Buffer.from(setup[0][3], 'latin1')));
      compared++;
    }
    expect(compared).toBeGreaterThan(25);
  });

  test('replays each command that Redis propagated without an error', () => {
    const server = new SeriesServer({ shards: 1, replays: true });
    const failed: string[] = [];
    for (const { setup, command, propagated } of linesOf('time-series.jsonl.gz')) {
      const records = setup !== undefined ? [['FLUSHALL'], ...setup] : propagated === true ? [command] : propagated;
      for (const words of records ?? []) if (/^-/m.test(run(server, words))) failed.push(words.join(' '));
    }
    expect(failed).toEqual([]);
  });
});

/** Returns the parts of a module value, with strings decompressed. */
function partsOf(payload: Buffer): unknown[] {
  const from = new RdbReader(payload, 1, payload.length);
  const parts: unknown[] = [from.bigLength()];
  for (let kind = from.length(); kind !== MODULE_PART.end; kind = from.length())
    parts.push(
      kind === MODULE_PART.string ? from.stringText() : kind === MODULE_PART.double ? from.double() : from.bigLength(),
    );
  return parts;
}
