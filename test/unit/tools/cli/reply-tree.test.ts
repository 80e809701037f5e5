import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Reply, type ReplyKind, ReplyParser } from '../../../../src/tools/cli/reply-tree.ts';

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
function parse(text: string, sizes: readonly number[]): Reply[] {
  const parser = new ReplyParser();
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

test('replies are read as they were sent, whatever chunks they arrive in', () => {
  const sizes = fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1, maxLength: 5 });
  fc.assert(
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
