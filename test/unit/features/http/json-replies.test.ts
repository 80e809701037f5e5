import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { JsonReplies } from '../../../../src/features/http/json-replies.ts';

type ReplyValue = string | number | null | Error | ReplyValue[];

/** Encodes a value as a RESP reply. Strings become bulk strings. */
function resp(value: ReplyValue): Buffer {
  if (value === null) return Buffer.from('$-1\r\n');
  if (typeof value === 'number') return Buffer.from(`:${value}\r\n`);
  if (value instanceof Error) return Buffer.from(`-${value.message}\r\n`);
  if (Array.isArray(value)) return Buffer.concat([Buffer.from(`*${value.length}\r\n`), ...value.map(resp)]);
  const bytes = Buffer.from(value);
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n')]);
}

const inside = (value: ReplyValue): unknown =>
  value instanceof Error ? value.message : Array.isArray(value) ? value.map(inside) : value;
const whole = (value: ReplyValue): unknown =>
  value instanceof Error ? { error: value.message } : { result: inside(value) };

/** Returns the JSON text for replies that arrive in the given ranges, generated in chunks of `piece` characters. */
function textOf(json: JsonReplies, ranges: readonly Buffer[], piece: number): string {
  let text = '';
  for (const range of ranges) {
    // The replies do not begin at the start of the buffer.
    json.feed(Buffer.concat([Buffer.from('junk'), range]), 4, range.length + 4);
    do text += json.next(piece);
    while (!json.isDone && !json.isConsumed);
  }
  expect(json.isDone).toBe(true);
  return text;
}

const { value: anyReply } = fc.letrec<{ value: ReplyValue; list: ReplyValue[] }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.string({ unit: 'binary', maxLength: 20 }),
    fc.integer(),
    fc.constant(null),
    fc.constant(new Error('ERR "quoted"')),
    tie('list'),
  ),
  list: fc.array(tie('value'), { maxLength: 5 }),
}));

describe('replies as JSON', () => {
  test('a single reply is encoded in chunks of any length', async () => {
    await fc.assert(
      fc.property(anyReply, fc.integer({ min: 1, max: 50 }), (value, piece) => {
        expect(JSON.parse(textOf(new JsonReplies(0, 0, false), [resp(value)], piece))).toEqual(whole(value));
      }),
    );
  });

  test('several replies are encoded from any number of buffer ranges', async () => {
    const groups = fc.array(fc.array(anyReply, { minLength: 1, maxLength: 4 }), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(groups, fc.integer({ min: 1, max: 50 }), (ranges, piece) => {
        const all = ranges.flat();
        const bytes = ranges.map((range) => Buffer.concat(range.map(resp)));
        expect(JSON.parse(textOf(new JsonReplies(all.length, 1, false), bytes, piece))).toEqual(all.map(whole));
      }),
    );
  });

  test('each element of an EXEC reply becomes a result or an error', () => {
    const values = [1, 'a', new Error('ERR x'), ['b', [new Error('ERR y')]], []];
    const text = textOf(new JsonReplies(0, 1, false), [resp(values)], 10);
    expect(JSON.parse(text)).toEqual(values.map(whole));
  });

  test('multi-byte characters survive the chunk boundaries of long strings', () => {
    for (const shift of ['', 'a', 'ab', 'abc']) {
      const value = shift + 'é✓😀"\n'.repeat(30_000);
      expect(JSON.parse(textOf(new JsonReplies(0, 0, false), [resp([value, 'next'])], 1000))).toEqual({
        result: [value, 'next'],
      });
      const encoded = JSON.parse(textOf(new JsonReplies(0, 0, true), [resp(value)], 1000)) as { result: string };
      expect(Buffer.from(encoded.result, 'base64').toString()).toBe(value);
    }
  });

  test('a long array of short values is the same in one chunk and in many', () => {
    const values = Array.from({ length: 20_000 }, (_, i) => [`item ${i}`, i, i % 5000 === 0 ? 'é"' : null]);
    for (const piece of [100, 2 ** 30])
      expect(textOf(new JsonReplies(0, 0, false), [resp(values)], piece)).toBe(JSON.stringify({ result: values }));
  });

  test('base64 mode encodes all strings except the status reply OK', () => {
    const text = textOf(new JsonReplies(3, 1, true), [Buffer.from('+OK\r\n+PONG\r\n$2\r\nOK\r\n')], 1000);
    expect(JSON.parse(text)).toEqual([{ result: 'OK' }, { result: 'UE9ORw==' }, { result: 'T0s=' }]);
  });
});
