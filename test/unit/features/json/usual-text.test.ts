/**
 * Compares the fast path for typical JSON text with the full validator. `npm run test:long json` runs many more random
 * inputs.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { checkFully } from '../../../../src/features/json/text/check-text.ts';
import { fastPathDepth } from '../../../../src/features/json/text/usual-text.ts';

const RUNS = 10 * Number(process.env.JSON_RUNS ?? 60);
const hasher = new HalfSipHash(1, 2);
const SAMPLES = [
  '{"":0,"a":-1.5,"b":[true,false,null],"c":{"a":{},"b":[]},"abcd":1e-7,"abcde":"x","abcdf":[[10e+21]]}',
  '["","a","abc","abcdefgh","a\\n\\"b\\\\","é😀 and more",{"a":"\\t"},"z"]',
  '[{"a":1,"b":2},{"b":{"a":1},"a":20}]',
  '[null]',
];

/**
 * Returns true if the fast path accepts `text`, and throws if the full validator then disagrees. `behind` is placed
 * after the text in the buffer, and must not affect the result.
 */
function isTaken(text: Buffer | string, behind = ''): boolean {
  const buf = Buffer.concat([Buffer.from('['), Buffer.from(text), Buffer.from(behind)]);
  const end = buf.length - behind.length;
  const depth = fastPathDepth(buf, new DataView(buf.buffer, buf.byteOffset, buf.length), 1, end);
  if (depth < 0) return false;
  const full = checkFully(buf, 1, end, hasher);
  if (full.buf !== buf || full.depth !== depth) throw new Error(`the full check differs for ${text}`);
  return true;
}

const edited = (text: Buffer, at: number, removed: number, ...added: number[]): Buffer =>
  Buffer.concat([text.subarray(0, at), Buffer.from(added), text.subarray(at + removed)]);
const nested = (levels: number, before = '[', behind = ']'): string =>
  `${before.repeat(levels)}0${behind.repeat(levels)}`;
const members = (count: number): string => Array.from({ length: count }, (_, i) => `"k${i}":${i}`).join();

test('the fast path accepts typical JSON.stringify output, and leaves other text to the full validator', () => {
  const usual = [...SAMPLES, '{}', nested(128), `{${members(512)}}`, `[${'9'.repeat(200)}e99]`];
  expect(usual.filter((text) => !isTaken(text))).toEqual([]);
  const others = [
    ...['', '1', '"a"', '[1, 2]', '["\\u0041"]', '["\\/"]', '{"a":1,"a":2}', '{"abcde":1,"b":{},"abcde":[2]}'],
    ...['[1e999]', `[${'9'.repeat(400)}]`, nested(129), `{${members(513)}}`, nested(20, `{${members(40)},"a":`, '}')],
  ];
  expect(others.filter((text) => isTaken(text))).toEqual([]);
});

test('the fast path and the full validator both detect a duplicate member name in an object of any size', () => {
  for (const count of [1, 15, 16, 17, 100, 511, 512, 513])
    for (const twice of [0, count >> 1, count - 1]) {
      const text = `{"z":0,"inner":{${members(count)},"k${twice}":"last"}}`;
      expect(isTaken(text)).toBe(false);
      const { buf, start, end } = checkFully(Buffer.from(text), 0, text.length, hasher);
      expect(buf.toString('utf8', start, end)).toBe(JSON.stringify(JSON.parse(text)));
    }
});

test('the fast path accepts no truncated text, and no one-byte change that the full validator rejects', () => {
  const bytes = [...Buffer.from('"\\/,:[]{}-+.eE01abnu \n'), 0, 0x1f, 0x7f, 0x80, 0xc3, 0xff];
  for (const sample of SAMPLES) {
    const text = Buffer.from(sample);
    for (let at = 0; at < text.length; at++) {
      expect(isTaken(text.subarray(0, at), text.toString('latin1', at).replace(/[^ -~]/g, ''))).toBe(false);
      isTaken(edited(text, at, 1));
      for (const byte of bytes) for (const removed of [0, 1]) isTaken(edited(text, at, removed, byte), '"]}');
    }
  }
});

test('agrees with the full check for random values with random changes', async () => {
  const edit = fc.tuple(fc.nat(), fc.nat(3), fc.nat(), fc.nat(8));
  const property = fc.property(fc.jsonValue(), fc.array(edit, { maxLength: 2 }), (value, edits) => {
    let text: Buffer = Buffer.from(JSON.stringify([value]));
    isTaken(text);
    for (const [at, removed, from, length] of edits) {
      const copied = text.subarray(from % (text.length + 1)).subarray(0, length);
      text = edited(text, at % (text.length + 1), removed, ...copied);
      isTaken(text, '0"]');
    }
  });
  await fc.assert(property, { numRuns: RUNS });
});
