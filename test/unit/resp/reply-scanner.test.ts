import { expect, test } from 'vitest';
import { ReplyScanner } from '../../../src/resp/reply-end.ts';
import { ReplySplitter } from '../../../src/resp/reply-splitter.ts';

const REPLIES = [
  ...['+OK', '-ERR 12', ':-3', '_', '$-1', '*-1', '*0', '$0\r\n', '$6\r\n\r\n*1\r\n', '=5\r\ntxt:a'],
  ...['*2\r\n*1\r\n$1\r\na\r\n:2', '%1\r\n+k\r\n~1\r\n,1.5', '>1\r\n#t', '|1\r\n+a\r\n+b\r\n:1'],
].map((reply) => `${reply}\r\n`);

test('finds the same replies in pieces of any size', () => {
  const buf = Buffer.from(REPLIES.join(''));
  for (let piece = 1; piece <= buf.length; piece++) {
    const scanner = new ReplyScanner();
    const found: string[] = [];
    for (let pos = 0, end = 0; end < buf.length;) {
      end = Math.min(end + piece, buf.length);
      for (let next = scanner.scan(buf, pos, end); next >= 0; next = scanner.scan(buf, pos, end)) {
        found.push(buf.toString('latin1', pos, Math.min(next, end)));
        pos = next;
      }
    }
    expect(found).toEqual(REPLIES);
  }
});

test('ReplySplitter returns replies that stay valid, for chunks of any size', () => {
  const buf = Buffer.from(REPLIES.join(''));
  for (let size = 1; size <= buf.length; size++) {
    const splitter = new ReplySplitter();
    const found: Buffer[] = [];
    for (let pos = 0; pos < buf.length; pos += size) {
      splitter.add(buf.subarray(pos, pos + size));
      while (splitter.next()) found.push(splitter.current());
    }
    expect(found.map(String)).toEqual(REPLIES);
    expect(splitter.buf).toHaveLength(0);
  }
});
