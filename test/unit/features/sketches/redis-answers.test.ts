/** Compares the sketches with replies, payloads and files recorded from RedisBloom. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { Args } from '../../../../src/resp/args.ts';
import { RequestReader } from '../../../../src/resp/request-reader.ts';
import { outsideData } from '../../../support/outside-data.ts';
import { BloomServer } from '../bloom/bloom-server.ts';
import { type Part, partsOf } from './module-parts.ts';

const DATA = outsideData('module-answers');

interface Line {
  readonly set?: string;
  readonly setup?: string[][];
  readonly command: string[];
  readonly reply?: unknown;
  readonly resp2?: string;
  readonly resp3?: string;
  readonly propagated?: true;
}

function linesOf(name: string): Line[] {
  const text = gunzipSync(readFileSync(join(DATA.directory, `${name}.jsonl.gz`))).toString();
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
}

/** Returns the words of a reply without the encodings of strings, and without what the guide lists as differences. */
function comparable(reply: string): string[] {
  return reply
    .replace(/\+(Size|Memory usage|(M|Unm)erged \w+|Total compressions)\r\n:\d+/g, '$1')
    .replace(/^\$\d+\r\n|^\+/gm, '+\r\n')
    .replace(/ {2,}/g, ' ')
    .replace(/^,/gm, ',\r\n')
    .split('\r\n');
}

/** Compares two replies. Only numbers with a fraction may differ, in their last digits. */
function expectReply(actual: string, recorded: string, title: string): void {
  const expected = comparable(recorded);
  const rounded = comparable(actual).map((word, i) =>
    /\./.test(word + expected[i]) && Math.abs(Number(word) / Number(expected[i]) - 1) < 1e-9 ? expected[i] : word,
  );
  expect.soft(rounded, title.slice(0, 100)).toEqual(expected);
}

/** Returns the bytes of a recorded reply. The lines about payloads have only the decoded reply of RESP2. */
function recordedReply({ reply, resp2, resp3 }: Line, resp: 2 | 3): string {
  const encode = (value: unknown): string => {
    if (Array.isArray(value)) return `*${value.length}\r\n${value.map(encode).join('')}`;
    return typeof value === 'number' ? `:${value}\r\n` : `+${value}\r\n`;
  };
  return (resp === 3 ? resp3 : resp2) ?? encode(reply);
}

/** COPY works here, and Redis's estimates for a single observation are wrong. */
const DIFFERENT = /^COPY |^TDIGEST\.(QUANTILE|CDF|RANK|REVRANK|TRIMMED_MEAN) one /;
/** This merge yields centroids with equal means and different weights, which Redis sorts in another order. */
const SELF_MERGE = 'TDIGEST.MERGE m 2 m m';
const ESTIMATES_OF_M = /^TDIGEST\.(QUANTILE|CDF|\w*RANK|TRIMMED_MEAN) m /;

/** Runs the recorded lines, and compares their replies. Returns how many it has compared. */
function compareLines(server: BloomServer, lines: Line[], resp: 2 | 3): number {
  let [compared, isSelfMerged] = [0, false];
  for (const line of lines) {
    const title = line.command?.join(' ');
    isSelfMerged ||= title === SELF_MERGE;
    if (line.setup !== undefined) for (const words of [['FLUSHALL'], ...line.setup]) server.run(...words);
    else if (!DIFFERENT.test(title) && !(isSelfMerged && ESTIMATES_OF_M.test(title))) {
      expectReply(server.run(...line.command), recordedReply(line, resp), title);
      compared++;
    }
  }
  return compared;
}

/** Returns the recorded payloads of the keys that the set `use` leaves. */
function payloadsOf(name: string): [key: string, parts: Part[]][] {
  return linesOf(`${name}-payloads`).flatMap(({ set, setup }) =>
    setup === undefined ? [] : [[set!, partsOf(Buffer.from(setup[0][3], 'latin1'))] as [string, Part[]]],
  );
}

function serverAfterUse(name: string): BloomServer {
  const server = new BloomServer({ journalled: false });
  const lines = linesOf(name).slice(1);
  for (const { command } of lines.slice(
    0,
    lines.findIndex(({ setup }) => setup !== undefined),
  ))
    server.run(...command);
  return server;
}

describe.runIf(DATA.isThere)(`RedisBloom${DATA.note}`, () => {
  describe.each(['cuckoo', 'count-min', 'top-k', 't-digest'])('%s', (name) => {
    test.each([2, 3] as const)('all commands get the recorded replies in RESP%i', (resp) => {
      const server = new BloomServer({ shards: 4 });
      server.session.resp = resp;
      expect(compareLines(server, linesOf(name), resp)).toBeGreaterThan(200);
    });

    test('restored payloads give the recorded replies', () => {
      expect(compareLines(new BloomServer(), linesOf(`${name}-payloads`), 2)).toBeGreaterThan(5);
    });

    test('each command that Redis propagated is replayed without an error', () => {
      const server = new BloomServer({ replays: true });
      const records = linesOf(name).flatMap(({ setup, command, propagated }) =>
        setup !== undefined ? [['FLUSHALL'], ...setup] : propagated ? [command] : [],
      );
      expect(records.length).toBeGreaterThan(200);
      expect(records.filter((words) => server.run(...words).startsWith('-'))).toEqual([]);
    });

    test('the rewritten append-only file gives the same values as the payloads', () => {
      const server = new BloomServer({ journalled: false });
      const file = readFileSync(join(DATA.directory, `${name}-rewritten.aof`));
      const args = new Args();
      for (let at = 0; at < file.length;) {
        at = new RequestReader().read(file, at, file.length, args);
        expect(server.run(...Array.from({ length: args.count }, (_, i) => args.text(i)))).toBe('+OK\r\n');
      }
      const digest = server.digest();
      server.run('FLUSHALL');
      for (const { setup } of linesOf(`${name}-payloads`)) if (setup !== undefined) server.run(...setup[0]);
      expect(server.digest()).toBe(digest);
    });
  });

  test.each(['cuckoo', 'count-min'])('the same commands give the recorded bytes: %s', (name) => {
    const server = serverAfterUse(name);
    for (const [key, parts] of payloadsOf(name)) expect(partsOf(server.dump(key)), key).toEqual(parts);
  });

  test('the same commands give the recorded bytes of top-k sketches, apart from addresses', () => {
    const server = serverAfterUse('top-k');
    const withoutAddresses = (parts: Part[]) => parts.with(6, String(parts[6]).replace(/(.{16}).{16}(.{16})/g, '$1$2'));
    for (const [key, parts] of payloadsOf('top-k'))
      expect(withoutAddresses(partsOf(server.dump(key))), key).toEqual(withoutAddresses(parts));
  });

  test('the same commands give the recorded centroids, once the digests are compressed', () => {
    const server = serverAfterUse('t-digest');
    const withoutCompressions = (parts: Part[]) => parts.with(7, 0);
    for (const [key, parts] of payloadsOf('t-digest').filter(([key]) => key !== 'one' && key !== 'm')) {
      server.call(`TDIGEST.MERGE compressed 1 ${key} OVERRIDE`);
      expect.soft(withoutCompressions(partsOf(server.dump('compressed'))), key).toEqual(withoutCompressions(parts));
    }
  });

  test('CF.SCANDUMP returns the chunks of the rewritten append-only file', () => {
    const server = serverAfterUse('cuckoo');
    const file = readFileSync(join(DATA.directory, 'cuckoo-rewritten.aof'), 'latin1');
    let chunks = 0;
    for (const [key] of payloadsOf('cuckoo'))
      for (let iterator = 0; ; chunks++) {
        const [next, chunk] = server.call(`CF.SCANDUMP ${key} ${iterator}`) as [number, string];
        if (next === 0) break;
        expect(file).toContain([key, String(next), chunk].map((word) => `$${word.length}\r\n${word}\r\n`).join(''));
        iterator = next;
      }
    expect(chunks).toBe(48);
  });
});
