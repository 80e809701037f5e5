/**
 * Earlier versions wrote journal records that failed on replay. Checks that replay now accepts such records, while the
 * same commands from a client still fail.
 */
import { expect, test } from 'vitest';
import { InProcess } from './in-process.ts';

const ROUNDED = '9223372036854776000';

test('a replayed expiry time that was rounded beyond 64 bits is clamped, but rejected from a client', () => {
  const server = new InProcess();
  server.run('SET', 'k', 'v');
  const payload = server
    .run('DUMP', 'k')
    .replace(/^\$\d+\r\n/, '')
    .slice(0, -2);
  const records = [
    ['RESTORE', 'a', ROUNDED, payload, 'REPLACE', 'ABSTTL'],
    ['SET', 'b', 'v', 'PXAT', ROUNDED],
  ];
  const replay = new InProcess({ replays: true });
  for (const words of records) {
    expect(server.run(...words)).toMatch(/^-ERR value is not an integer/);
    expect(replay.run(...words)).toBe('+OK\r\n');
    expect(replay.run('PEXPIRETIME', words[1])).toBe(`:${Number.MAX_SAFE_INTEGER}\r\n`);
  }
});

test('FUNCTION DELETE of a missing library succeeds in a replay, but fails for a client', () => {
  expect(new InProcess().run('FUNCTION', 'DELETE', 'lost')).toBe('-ERR Library not found\r\n');
  expect(new InProcess({ replays: true }).run('FUNCTION', 'DELETE', 'lost')).toBe('+OK\r\n');
});
