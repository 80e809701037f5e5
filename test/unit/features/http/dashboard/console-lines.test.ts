/** Tests how the console reads lines and replies. */
import { expect, test } from 'vitest';
import { isDestructive } from '../../../../../src/features/http/dashboard/page/console/destructive-commands.ts';
import { CommandError, parseReplies } from '../../../../../src/features/http/dashboard/page/reply-parser.ts';

const parse = (text: string) => parseReplies(Uint8Array.from(Buffer.from(text, 'latin1')).buffer);

test.each([
  'flushdb',
  '\t"FlushAll"  ASYNC',
  String.raw`"\x66lu\shdb"`,
  "'shutdown' nosave",
  'function "flush"',
  'CLUSTER FLUSHSLOT 7',
  'replicaof localhost 6380',
  'FT.DROPINDEX index DD',
  String.raw`EVAL "local a\nreturn redis.call('flushall')" 0`,
])('%s needs a confirmation', (line) => expect(isDestructive(line)).toBe(true));

test.each(['GET flushdb', 'FLUSHDBX', 'replicaof no one', 'FUNCTION LIST', 'EVAL "return 1" 0', '"FLUSHDB'])(
  '%s needs no confirmation',
  (line) => expect(isDestructive(line)).toBe(false),
);

test('replies keep their bytes, large integers and nested errors', () => {
  expect(
    parse('+OK\r\n$4\r\n\x80\r\n\xff\r\n$-1\r\n*-1\r\n*3\r\n:-7\r\n:9007199254740993\r\n*1\r\n-ERR \xc3\xa4\r\n'),
  ).toEqual(['OK', '\x80\r\n\xff', null, null, [-7, '9007199254740993', [new CommandError('ERR ä')]]]);
});

test.each(['+OK', '$5\r\nab\r\n', '*2\r\n:1\r\n', '<html>\r\n'])('%j is not a reply', (text) =>
  expect(() => parse(text)).toThrow(SyntaxError),
);
