import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type DecoderOptions,
  decodeReplies,
  type Reply,
  ReplyDecoder,
  type ReplyKind,
} from '../../../src/resp/reply-decoder.ts';

const MARKS: Partial<Record<ReplyKind, string>> = {
  status: '+',
  error: '-',
  integer: ':',
  double: ',',
  bool: '#',
  array: '*',
  set: '~',
  map: '%',
  push: '>',
};

function encode({ kind, text, items }: Reply): string {
  if (kind === 'nil') return '_\r\n';
  if (kind === 'string') return `$${text.length}\r\n${text}\r\n`;
  if (kind === 'verbatim') return `=${text.length + 4}\r\ntxt:${text}\r\n`;
  if (!['array', 'set', 'map', 'push'].includes(kind)) return `${MARKS[kind]}${text}\r\n`;
  const count = kind === 'map' ? items.length / 2 : items.length;
  return `${MARKS[kind]}${count}\r\n${items.map(encode).join('')}`;
}

const leaf = (kind: ReplyKind, text: fc.Arbitrary<string>) =>
  text.map((one): Reply => ({ kind, text: one, items: [] }));
const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array).toString('latin1'));
const { reply } = fc.letrec<{ reply: Reply }>((tie) => ({
  reply: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    leaf('string', bytes),
    leaf('verbatim', bytes),
    leaf('status', fc.constantFrom('OK', '')),
    leaf('error', fc.constant('ERR no')),
    leaf('integer', fc.integer().map(String)),
    leaf('double', fc.constantFrom('1.5', 'inf')),
    leaf('bool', fc.constantFrom('t', 'f')),
    leaf('nil', fc.constant('')),
    fc
      .tuple(fc.constantFrom<ReplyKind>('array', 'set', 'push'), fc.array(tie('reply'), { maxLength: 4 }))
      .map(([kind, items]): Reply => ({ kind, text: '', items })),
    fc
      .array(fc.tuple(tie('reply'), tie('reply')), { maxLength: 3 })
      .map((pairs): Reply => ({ kind: 'map', text: '', items: pairs.flat() })),
  ),
}));

/** Parses all replies in `text`, feeding it in chunks of these sizes. */
function parse(text: string, sizes: readonly number[], options?: DecoderOptions): Reply[] {
  const parser = new ReplyDecoder(options);
  const input = Buffer.from(text, 'latin1');
  const replies: Reply[] = [];
  for (let at = 0, i = 0; at < input.length; i++) {
    const end = at + sizes[i % sizes.length];
    parser.push(input.subarray(at, end));
    for (let found = parser.next(); found !== null; found = parser.next()) replies.push(found);
    at = end;
  }
  return replies;
}

test('replies are read as they were sent, whatever chunks they arrive in', async () => {
  const sizes = fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(fc.array(reply, { maxLength: 5 }), sizes, (replies, chunks) => {
      expect(parse(replies.map(encode).join(''), chunks)).toEqual(replies);
    }),
  );
});

test('attributes are skipped, and all three null forms parse as nil', () => {
  const item = { kind: 'integer', text: '1', items: [] };
  const nil = { kind: 'nil', text: '', items: [] };
  expect(parse('|1\r\n+ttl\r\n*1\r\n:5\r\n*1\r\n|1\r\n+a\r\n+b\r\n:1\r\n$-1\r\n*-1\r\n_\r\n', [7])).toEqual([
    { kind: 'array', text: '', items: [item] },
    nil,
    nil,
    nil,
  ]);
});

test('a million items and a long string are parsed within the test timeout', () => {
  const [list] = parse(`*1000000\r\n${':7\r\n'.repeat(1_000_000)}`, [65_536]);
  expect(list.items).toHaveLength(1_000_000);
  const [text] = parse(`$50000000\r\n${'x'.repeat(50_000_000)}\r\n`, [65_536]);
  expect(text.text).toHaveLength(50_000_000);
});

test('bytes that are not RESP are rejected', () => {
  expect(() => parse('HTTP/1.1 400 Bad Request\r\n', [100])).toThrow('Protocol error, got "H" as reply type byte');
});

test('a long line and a long string in tiny chunks are parsed within the test timeout', () => {
  const text = 'x'.repeat(20_000_000);
  const replies = parse(`+${text}\r\n$${text.length}\r\n${text}\r\n`, [100]);
  expect(replies.map((one) => one.text === text)).toEqual([true, true]);
});

test.each([
  ['$-2\r\n', 'a length is not valid'],
  ['*x\r\n', 'a length is not valid'],
  ['*\r\n', 'a length is not valid'],
  ['$1e3\r\n', 'a length is not valid'],
  ['$1\r\nab\r\n', 'a string is longer than its declared length'],
  ['+OK\n', 'a line does not end with CR LF'],
  ['$9999999999\r\n', 'a reply is larger than'],
])('%j is rejected', (text, reason) => {
  expect(() => parse(text, [1])).toThrow(reason);
});

test('replies that are nested too deeply are rejected', () => {
  expect(parse(`${'*1\r\n'.repeat(1024)}:1\r\n`, [100])).toHaveLength(1);
  expect(() => parse('*1\r\n'.repeat(1025), [100])).toThrow('more than 1024 levels');
});

test('a reply over the size limit is rejected before it is complete', () => {
  const options = { maxBytes: 1000 };
  expect(parse(`$900\r\n${'x'.repeat(900)}\r\n`.repeat(5), [64], options)).toHaveLength(5);
  for (const text of ['$1001\r\n', `+${'x'.repeat(1001)}`, `*99\r\n${':1\r\n'.repeat(20)}`, '|0\r\n'.repeat(20)])
    expect(() => parse(text, [64], options), text).toThrow('a reply is larger than 1000 bytes');
});

test('strings are decoded as Latin-1, unless UTF-8 is requested', () => {
  const bytes = Buffer.from('$2\r\né\r\n-é\r\n');
  expect(decodeReplies(bytes).map(({ text }) => text)).toEqual(['\xc3\xa9', '\xc3\xa9']);
  expect(decodeReplies(bytes, { encoding: 'utf8' }).map(({ text }) => text)).toEqual(['é', 'é']);
});
