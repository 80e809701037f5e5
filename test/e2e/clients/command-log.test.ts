/** Tests COMMANDLOG entries for large requests and replies, for single commands and within pipelines. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const LIMIT = 1000;
const long = 'x'.repeat(LIMIT);
let client: RespClient;

beforeAll(async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 2 } });
  client = await server.connect();
});

beforeEach(async () => {
  for (const what of ['request', 'reply']) {
    await client.must('CONFIG', 'SET', `commandlog-${what}-larger-than`, String(LIMIT));
    await client.must('COMMANDLOG', 'RESET', `large-${what}`);
  }
});

/** Returns the first two arguments and the size in bytes of each log entry, oldest first. */
async function entries(type: string): Promise<[string, number][]> {
  const found = (await client.must('COMMANDLOG', 'GET', '-1', type)) as [number, number, number, string[]][];
  return found.map(([, , bytes, args]): [string, number] => [args.slice(0, 2).join(' '), bytes]).reverse();
}

test('large requests and replies are found within pipelines', async () => {
  const sent: Promise<unknown>[] = [];
  for (let i = 0; i < 50; i++) {
    sent.push(client.must('SET', `k${i}`, i % 25 === 7 ? long : 'short'));
    sent.push(client.must('GET', `k${i}`));
  }
  await Promise.all(sent);
  expect(await entries('large-request')).toEqual([
    ['SET k7', `*3\r\n$3\r\nSET\r\n$2\r\nk7\r\n$1000\r\n${long}\r\n`.length],
    ['SET k32', `*3\r\n$3\r\nSET\r\n$3\r\nk32\r\n$1000\r\n${long}\r\n`.length],
  ]);
  expect(await entries('large-reply')).toEqual([
    ['GET k7', LIMIT + 9],
    ['GET k32', LIMIT + 9],
  ]);
});

test('many small replies do not count as a large one', async () => {
  await client.must('SET', 'small', 'x'.repeat(LIMIT / 2));
  await Promise.all(Array.from({ length: 100 }, () => client.must('GET', 'small')));
  expect(await entries('large-reply')).toEqual([]);
});

test('a value that is copied outside the latch counts as a large reply', async () => {
  await client.must('SET', 'huge', 'x'.repeat(300_000));
  await client.must('GET', 'huge');
  expect((await entries('large-reply')).map(([name]) => name)).toEqual(['GET huge']);
});

test('large requests are logged with secrets redacted, and a threshold of -1 disables a log', async () => {
  await client.call('AUTH', 'x'.repeat(LIMIT));
  expect(JSON.stringify(await client.must('COMMANDLOG', 'GET', '1', 'large-request'))).toContain('redacted');
  await client.must('CONFIG', 'SET', 'commandlog-request-larger-than', '-1', 'commandlog-reply-larger-than', '-1');
  await client.must('COMMANDLOG', 'RESET', 'large-request');
  await client.must('ECHO', long);
  expect([await entries('large-request'), await entries('large-reply')]).toEqual([[], []]);
});
