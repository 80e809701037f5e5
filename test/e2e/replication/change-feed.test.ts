/** FEED on one server (docs/guide/feed.md). */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { planted } from '../../support/planted-server.ts';
import { type Argument, ConnectionLost, frame, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { codeOf, currentPosition, linesOf, moved, offsetOf, type Page, readFeed } from './feed-pages.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let client: RespClient;
let start: string;

beforeAll(async () => {
  server = await servers.start({ command: SKEIN, options: { workers: 2, shards: 4 } });
  client = await server.connect();
});
beforeEach(async () => {
  await client.pipeline([['CONFIG', 'SET', 'feed-backlog-size', '32mb'], ['SELECT', 0], ['FLUSHALL']]);
  start = await currentPosition(client);
});
afterAll(() => servers.removeAll());

const errorOf = async (...words: Argument[]): Promise<string> => codeOf(await client.call('FEED', 'READ', ...words));
const fill = (count: number, bytes: number) =>
  client.pipelineRaw(Array.from({ length: count }, (_, i) => ['SET', `filler:${i}`, 'x'.repeat(bytes)]));

describe('entries', () => {
  test.each([2, 3] as const)('have database, keys and command: RESP%i', async (resp) => {
    await client.pipeline([
      ['set', '{a}1', '\xff\r\n'],
      ['PUBLISH', 'c', 'm'],
      ['SELECT', 3],
      ['MSET', '{a}1', 1, '{a}2', 2],
    ]);
    const end = await currentPosition(client);
    expect(await readFeed(await server.connect(resp), start)).toEqual([
      end,
      [
        [expect.any(String), [[0, ['{a}1'], ['SET', '{a}1', '\xff\r\n']]]],
        [end, [[3, ['{a}1', '{a}2'], ['MSET', '{a}1', '1', '{a}2', '2']]]],
      ],
      0,
    ]);
  });

  test('report the right database long after the SELECT', async () => {
    await client.must('SELECT', 5);
    await fill(1000, 200);
    const position = await currentPosition(client);
    await client.pipeline([
      ['INCR', 'a'],
      ['SELECT', 6],
      ['INCR', 'a'],
    ]);
    expect((await readFeed(client, position))[1].map(([, [[db]]]) => db)).toEqual([5, 6]);
  });

  test('COUNT splits no transaction and no script', async () => {
    await client.pipeline([['MULTI'], ['INCR', 'a'], ['INCR', 'b'], ['EXEC']]);
    await client.must('EVAL', "for i = 1, 1000 do redis.call('SET', i, ('x'):rep(1000)) end", 0);
    const first = await readFeed(client, start, 'COUNT', 1);
    expect(linesOf(first)).toEqual([['INCR a', 'INCR b']]);
    const second = await readFeed(client, first[0], 'COUNT', 1);
    expect(linesOf(second).map((lines) => lines.length)).toEqual([1000]);
    expect(first[2]).toBe(offsetOf(second[0]) - offsetOf(first[0]));
  });

  test('MATCH checks all keys of a change, and includes changes without keys', async () => {
    const sent = ['SET {a}x {a}y', 'RENAME {a}x {a}y', 'SWAPDB 0 1', 'INCR b', 'FLUSHDB', 'INCR b', 'FLUSHALL'];
    await client.pipeline(sent.map((line) => line.split(' ')));
    const page = await readFeed(client, start, 'MATCH', '*y');
    expect(linesOf(page).flat()).toEqual(['RENAME {a}x {a}y', 'SWAPDB 0 1', 'FLUSHDB', 'FLUSHALL']);
  });

  test('a call that matches nothing reads only a part of a long backlog, also with BLOCK', async () => {
    await fill(2000, 1000);
    const [next, entries, behind] = await readFeed(client, start, 'MATCH', 'none', 'BLOCK', 0);
    expect(entries).toEqual([]);
    expect(offsetOf(next)).toBeGreaterThan(offsetOf(start));
    expect(behind).toBeGreaterThan(1_000_000);
  });

  test('a long value arrives intact, and MATCH skips a command with a million arguments', async () => {
    const value = 'abcdefg'.repeat(500_000);
    await client.must('SET', 'long', value);
    client.send(`*1000002\r\n$5\r\nRPUSH\r\n$4\r\nmany\r\n${'$1\r\nx\r\n'.repeat(1_000_000)}`);
    await client.nextReply();
    const page = await readFeed(client, start);
    expect(linesOf(page).join() === `SET long ${value}`).toBe(true);
    expect(await readFeed(client, page[0], 'MATCH', 'long')).toEqual([await currentPosition(client), [], 0]);
  });

  test('commands that Redis 7.0 does not know appear unchanged', async () => {
    await client.pipeline([
      ['HSET', 'h', 'f', 'v'],
      ['HPEXPIREAT', 'h', 4e12, 'FIELDS', 1, 'f'],
    ]);
    const page = await readFeed(client, start, 'MATCH', 'h');
    expect(linesOf(page).flat()).toEqual(['HSET h f v', `HPEXPIREAT h ${4e12} FIELDS 1 f`]);
  });
});

describe('positions', () => {
  test('a position inside a value or a transaction is invalid, even if the value looks like commands', async () => {
    const forged = Buffer.concat([frame(['EXEC']), frame(['DEL', 'victim']), frame(['DEL', 'victim'])]);
    await client.pipeline([['SET', 'a', forged], ['MULTI'], ['SET', 'b', forged], ['INCR', 'c'], ['EXEC']]);
    const [end, [[middle]]] = await readFeed(client, start);
    const all = Array.from({ length: offsetOf(end) - offsetOf(start) + 5 }, (_, i) => moved(start, i));
    const replies = await client.pipeline(all.map((position) => ['FEED', 'READ', position]));
    expect(all.filter((_, i) => codeOf(replies[i]) !== 'FEEDINVALID')).toEqual([start, middle, end]);
  });

  test('invalid positions and options are rejected', async () => {
    expect(await errorOf(`${'f'.repeat(40)}-0`)).toBe('FEEDUNKNOWN');
    expect(await errorOf(`${'0'.repeat(40)}-0`)).toBe('FEEDUNKNOWN');
    for (const text of ['', '0', `${start}.5`, start + '9'.repeat(30)]) expect(await errorOf(text)).toBe('FEEDINVALID');
    for (const options of ['COUNT', 'COUNT 0', 'COUNT x', 'BLOCK -1', 'LIMIT 1'])
      expect(await errorOf('$', ...options.split(' '))).toBe('ERR');
  });

  test('entries beyond feed-backlog-size are dropped, and disabling the feed invalidates positions', async () => {
    const own = await (await servers.start({ command: SKEIN, options: { workers: 1 } })).connect();
    const isRecording = async () => String(await own.call('INFO', 'replication')).includes('repl_backlog_active:1');
    const write = (count: number) => own.pipelineRaw(Array(count).fill(['SET', 'k', 'x'.repeat(10_000)]));
    expect([codeOf(await own.call('FEED', 'INFO')), await isRecording()]).toEqual(['FEEDOFF', false]);
    await own.must('CONFIG', 'SET', 'feed-backlog-size', '3mb', 'repl-backlog-ttl', 1);
    const first = await currentPosition(own);
    await write(200);
    const second = await currentPosition(own);
    await write(313);
    expect(codeOf(await own.call('FEED', 'READ', first))).toBe('FEEDGONE');
    expect((await readFeed(own, second, 'COUNT', 1))[1]).toHaveLength(1);
    const [, oldest, , current] = (await own.must('FEED', 'INFO')) as string[];
    expect(await readFeed(own, '-', 'COUNT', 1)).toEqual(await readFeed(own, oldest, 'COUNT', 1));
    await own.must('CONFIG', 'SET', 'feed-backlog-size', 0);
    await waitUntil('the recording ends', async () => !(await isRecording()));
    await write(1);
    await own.must('CONFIG', 'SET', 'feed-backlog-size', '3mb');
    expect(codeOf(await own.call('FEED', 'READ', current))).toBe('FEEDUNKNOWN');
  });
});

describe('BLOCK', () => {
  async function blocked(user = 'default') {
    const reader = await server.connect();
    await reader.must('AUTH', user, 'any');
    const id = Number(await reader.must('CLIENT', 'ID'));
    const reply = reader.call('FEED', 'READ', '$', 'BLOCK', 0, 'MATCH', 'wanted');
    await waitUntil('it waits', async () => /flags=b/.test(String(await client.call('CLIENT', 'LIST', 'ID', id))));
    return { id, reply };
  }

  test('readers of all workers wait for a change that matches', async () => {
    const readers = [await blocked(), await blocked(), await blocked()];
    await client.must('INCR', 'other');
    await client.must('INCR', 'wanted');
    for (const { reply } of readers) expect(linesOf((await reply) as Page)).toEqual([['INCR wanted']]);
  });

  test('a key that expires wakes a reader', async () => {
    await client.must('SET', 'a', 1, 'PX', 50);
    const [next] = await readFeed(client, start, 'COUNT', 1);
    expect(linesOf(await readFeed(client, next, 'BLOCK', 0))).toEqual([['DEL a']]);
  });

  test('a timeout returns the position after the entries that did not match', async () => {
    await client.must('INCR', 'other');
    expect(await readFeed(client, start, 'BLOCK', 10, 'MATCH', 'x')).toEqual([await currentPosition(client), [], 0]);
  });

  test('CLIENT UNBLOCK, CLIENT KILL and disabling the feed end the wait', async () => {
    const [quiet, loud, killed, last] = [await blocked(), await blocked(), await blocked(), await blocked()];
    await client.pipeline([
      ['CLIENT', 'UNBLOCK', quiet.id],
      ['CLIENT', 'UNBLOCK', loud.id, 'ERROR'],
    ]);
    expect([await quiet.reply, codeOf(await loud.reply)]).toEqual([[start, [], 0], 'UNBLOCKED']);
    await Promise.all([
      expect(killed.reply).rejects.toThrow(ConnectionLost),
      client.must('CLIENT', 'KILL', 'ID', killed.id),
    ]);
    await client.must('CONFIG', 'SET', 'feed-backlog-size', 0);
    expect(codeOf(await last.reply)).toBe('FEEDOFF');
  });

  test('does not block in MULTI, and scripts cannot call FEED READ', async () => {
    const replies = await client.pipeline([['MULTI'], ['INCR', 'a'], ['FEED', 'READ', '$', 'BLOCK', 0], ['EXEC']]);
    expect(replies[3]).toEqual([1, [start, [], 0]]);
    await expect(client.must('EVAL', "return redis.call('FEED', 'READ', '$')", 0)).rejects.toThrow(/not allowed/);
  });

  test('a user needs read permission for all keys, which is checked again after the wait', async () => {
    await client.must('ACL', 'SETUSER', 'indexer', 'on', 'nopass', '%R~*', '+feed', '+client');
    const { reply } = await blocked('indexer');
    await client.must('ACL', 'SETUSER', 'indexer', 'resetkeys', '~public:*', '%W~*');
    await client.must('SET', 'wanted', 'secret');
    expect(codeOf(await reply)).toBe('NOPERM');
    const replies = await (await server.connect()).pipeline([
      ['AUTH', 'indexer', 'any'],
      ['FEED', 'READ', start],
    ]);
    expect(codeOf(replies[1])).toBe('NOPERM');
  });
});

test('with appendfsync always, a reader gets a change only after its fsync', async () => {
  const gate = join(server.directory, 'no-sync');
  const text = 'fs.fdatasyncSync(fd);';
  const nap = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)';
  // Every fsync is slow, so the journal thread performs them and the worker keeps running.
  const replacement = `do ${nap}; while (fs.existsSync(process.env['GATE'])); ${text}`;
  const slow = await servers.start({
    ...planted([{ file: 'src/env/files.ts', text, replacement }], { GATE: gate }),
    options: { appendonly: 'yes', appendfsync: 'always', 'feed-backlog-size': '1mb', workers: 1, shards: 2 },
    readyWithinMs: 50_000,
  });
  const [writer, early, late, watcher] = await Promise.all([1, 2, 3, 4].map(() => slow.connect()));
  const shows = (line: string) => async () =>
    String(await watcher.call('INFO', 'clients', 'commandstats')).includes(line);
  for (let i = 0; i < 5; i++) await writer.must('INCR', 'a');
  const position = await currentPosition(writer);
  const pages: Page[] = [];
  const read = async (reader: RespClient) => pages.push(await readFeed(reader, position, 'BLOCK', 0));
  const replies: Promise<unknown>[] = [read(early)];
  await waitUntil('the first reader waits', shows('blocked_clients:1'));
  writeFileSync(gate, '');
  replies.push(writer.must('INCR', 'a'));
  await waitUntil('the write has run', shows('incr:calls=6'));
  replies.push(read(late));
  await waitUntil('both have read', shows('feed|read:calls=3'));
  await watcher.must('PING');
  expect(pages).toEqual([]);
  rmSync(gate);
  await Promise.all(replies);
  expect(pages.map(linesOf)).toEqual([[['INCR a']], [['INCR a']]]);
});

test('the feed of an embedded server includes changes made through its API', async () => {
  const embedded = await createServer({ 'feed-backlog-size': '1mb' });
  try {
    const reader = await RespClient.connect(embedded.port);
    await reader.must('INCR', 'a');
    const page = readFeed(reader, await currentPosition(reader), 'BLOCK', 0);
    await embedded.flush();
    expect(linesOf(await page)).toEqual([[expect.stringMatching(/^FLUSHALL/)]]);
  } finally {
    await embedded.close();
  }
});
