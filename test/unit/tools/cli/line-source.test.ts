import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { PipedLines } from '../../../../src/tools/cli/line-source.ts';

test('piped files may begin with a byte order mark, and a value keeps one', async () => {
  const lines = new PipedLines(new PassThrough().end('\ufeffSELECT 2\r\n\ufeffSET k \ufeff'));
  expect([await lines.next(), await lines.next(), await lines.next()]).toEqual([
    'SELECT 2\r',
    'SET k \xef\xbb\xbf',
    null,
  ]);
});
