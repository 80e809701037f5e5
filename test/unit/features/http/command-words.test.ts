import { expect, test } from 'vitest';
import { writeFrames } from '../../../../src/features/http/command-frames.ts';
import { checkAvailableOverHttp, readBatch, validateCommand } from '../../../../src/features/http/command-words.ts';
import { readCredentials } from '../../../../src/features/http/credentials.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';

test('commands of any length are encoded as RESP frames', () => {
  const frames = new ReplyWriter(64);
  const long = 'é'.repeat(100_000);
  writeFrames(frames, [['SET', 'é', Buffer.from([0, 255])], ['GET', long], Array(12).fill(7)]);
  const text = frames.buf.toString('latin1', 0, frames.pos);
  const bytes = (value: string) => Buffer.from(value).toString('latin1');
  expect(text).toBe(
    `*3\r\n$3\r\nSET\r\n$2\r\n${bytes('é')}\r\n$2\r\n\u0000\u00ff\r\n` +
      `*2\r\n$3\r\nGET\r\n$200000\r\n${bytes(long)}\r\n*12\r\n${'$1\r\n7\r\n'.repeat(12)}`,
  );
  writeFrames(frames, [['PING']]);
  expect(frames.buf.toString('latin1', 0, frames.pos)).toBe('*1\r\n$4\r\nPING\r\n');
});

test('JSON values are converted to arguments, and invalid ones are rejected', () => {
  const words = ['SET', true, 1.5, { base64: 'AP8=' }];
  expect(validateCommand(words)).toBeNull();
  expect(words).toEqual(['SET', 'true', 1.5, Buffer.from([0, 255])]);
  for (const bad of [null, {}, [], [[]], ['GET', null], ['GET', { text: 'a' }]])
    expect(validateCommand(bad)).toMatch(/^ERR /);
});

test('commands without exactly one reply are rejected, in any letter case', () => {
  for (const words of [['subscribe', 'a'], ['SSUBSCRIBE', 'a'], ['Monitor'], ['client', 'REPLY', 'off'], ['hello']])
    expect(checkAvailableOverHttp(words, COMMANDS)).toContain('is not available');
  for (const words of [['client', 'list'], ['client'], ['get', 'reply'], ['nonsense'], ['publish', 'a', 'b']])
    expect(checkAvailableOverHttp(words, COMMANDS)).toBeNull();
  expect(
    readBatch(
      [
        ['GET', 'a'],
        ['subscribe', 'a'],
      ],
      COMMANDS,
    ),
  ).toContain('is not available');
});

test('credentials are parsed from Bearer and Basic headers', () => {
  const isUser = (name: string): boolean => name === 'ann';
  const read = (header: string) => readCredentials(header, isUser);
  expect(read('Bearer ann:pass:word')).toEqual({ name: 'ann', password: 'pass:word' });
  expect(read('bearer nobody:pass')).toEqual({ name: 'default', password: 'nobody:pass' });
  expect(read('BEARER  secret ')).toEqual({ name: 'default', password: 'secret' });
  expect(read(`Basic ${btoa('ann:a:b')}`)).toEqual({ name: 'ann', password: 'a:b' });
  expect(read(`Basic ${btoa('none')}`)).toBeNull();
  expect(read('Digest ann:pass')).toBeNull();
  expect(read('secret')).toBeNull();
});
