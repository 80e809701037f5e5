/**
 * Tests the replies that clients get while the disk fails, under every fsync policy. Every read gets a reply, the write
 * that hits the failure gets a prompt and accurate reply, and later writes get MISCONF. No client hangs.
 * See "If the disk fails" in docs/guide/server.md.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { decodeReply, ReplyError } from '../../support/reply-reader.ts';
import { type Command, ConnectionLost, frame, type RespClient } from '../../support/resp-client.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil, within } from '../../support/wait-until.ts';
import { batchesDuring } from '../checkers/pipeline-order.ts';
import { describeSkein } from './data-files.ts';
import { CHANGING, FailingCalls, SYNCS } from './failing-calls.ts';
import { recordChecked, recordFaults } from './fault-tally.ts';

const servers = new ServerGroup();
let failing: FailingCalls | null = null;
afterEach(async () => {
  await servers.removeAll();
  failing?.remove();
});

const PROMPT_MS = 5000;
const RULES = ['', 'lock:* always'];

/** A row gives the reply to the first write, and whether writes resume when the disk recovers. */
type Row = [disk: string, appendfsync: string, rule: string, first: string, later: 'goes on' | 'until a restart'];
const FULL: Row[] = [
  ['EIO', 'always', RULES[0], 'UNSAVED', 'goes on'],
  ...['always', 'everysec', 'no'].flatMap((appendfsync) =>
    RULES.map((rule): Row => ['ENOSPC', appendfsync, rule, 'UNSAVED', 'goes on']),
  ),
];
/**
 * Outcomes of a failed fsync. If a durability rule or the policy is `always`, the server cannot recover by rewriting
 * the AOF files, so writes stay rejected until a restart.
 */
const FAILED_SYNC: Row[] = [
  ['sync', 'everysec', RULES[0], 'OK', 'goes on'],
  ['sync', 'no', RULES[0], 'OK', 'goes on'],
  ['sync', 'no', RULES[1], 'end of the connection', 'until a restart'],
];
const FAILED_SYNC_ALWAYS: Row[] = [['sync', 'always', RULES[0], 'end of the connection', 'until a restart']];

const codeOf = (reply: unknown): unknown => (reply instanceof ReplyError ? reply.message.split(' ')[0] : reply);

/** Returns the reply, the code of an error, or a marker for a closed connection. */
async function answer(client: RespClient, ...command: string[]): Promise<unknown> {
  const reply = client.call(...command).then(codeOf, (error) => {
    if (error instanceof ConnectionLost) return 'end of the connection';
    throw error;
  });
  return within(command.join(' '), reply, PROMPT_MS);
}

/**
 * Checks that reads get prompt, correct replies. The keys cover both shards and include keys that match the durability
 * rule.
 */
async function expectReads(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  const absent = ['lock:1', 'lock:2', 'lock:3', 'x', 'y'];
  for (const key of absent) {
    expect(await answer(client, 'GET', `${key}:absent`)).toBe(null);
    expect(await answer(client, 'LLEN', `${key}:absent`)).toBe(0);
  }
  expect(await answer(client, 'DBSIZE')).toBeGreaterThan(0);
  expect(await answer(client, 'GET', 'lock:written')).toBe('new');
  client.close();
}

/** Sends one write to the failing disk, compares the outcome with the row, and repairs the disk. */
async function meet(server: ServerProcess, [disk, appendfsync, rule, first, later]: Row): Promise<void> {
  const what = `${disk}, appendfsync ${appendfsync}, ${rule}`;
  const [writer, other] = await Promise.all([server.connect(), server.connect()]);
  await other.must('CONFIG', 'SET', 'appendfsync', appendfsync, 'durability-rule', rule);
  await other.must('SET', 'lock:written', 'old');
  // Otherwise the sync of an earlier write could hit the failure first.
  await other.must('WAITAOF', 1, 0, 0);
  failing!.begin(1, disk === 'sync' ? SYNCS : CHANGING, disk === 'EIO' ? 'EIO' : 'ENOSPC');
  recordFaults('disks that refuse, with a table of what clients get');
  expect(await answer(writer, 'SET', 'lock:written', 'new'), what).toBe(first);
  await expectReads(server);
  // A policy without syncs hits the failure only when a client requests one.
  if (appendfsync === 'no' && disk === 'sync' && rule === '') void other.call('WAITAOF', '1', '0', '100');
  const refusal = async () => (await answer(other, 'SET', 'other', '1')) === 'MISCONF';
  await waitUntil(`${what}: later writes are refused`, refusal);
  await expectReads(server);
  failing!.end();
  if (later === 'goes on') {
    await waitUntil(`${what}: writes go on`, async () => (await answer(other, 'SET', 'other', '2')) === 'OK');
    expect(await answer(other, 'GET', 'lock:written')).toBe('new');
  } else {
    expect(await answer(other, 'SET', 'other', '2'), what).toBe('MISCONF');
    await expectReads(server);
  }
  for (const client of [writer, other]) client.close();
}

/**
 * Sends a mixed pipeline to a full disk. Reads and pops must return their data, because popped elements exist nowhere
 * else. A blocked client gets its element, and a caching client gets its invalidation.
 */
async function pipelineMeetsFullDisk(server: ServerProcess): Promise<void> {
  const [writer, waiter, cache] = await Promise.all([server.connect(), server.connect(), server.connect(3)]);
  await writer.must('CONFIG', 'SET', 'appendfsync', 'always', 'durability-rule', '');
  await writer.must('RPUSH', '{p}taken', 'a', 'b', 'c');
  const script = "redis.call('SET', KEYS[1], 'by a script') return {1, 2}";
  await writer.must('SET', '{p}read', 'text');
  writeFileSync(join(server.directory, NO_COMMITS), '');
  await cache.must('CLIENT', 'TRACKING', 'ON');
  await cache.must('GET', '{p}read');
  const waits = answer(waiter, 'BLPOP', '{p}waited', '0');
  await waitUntil('a client waits', async () => /blocked_clients:1/.test(String(await writer.call('INFO', 'clients'))));
  failing!.begin(1, CHANGING);
  const commands = [
    ['GET', '{p}read'],
    ['SET', '{p}read', 'new'],
    ['GET', '{p}read'],
    ['LPOP', '{p}taken'],
    ['RPUSH', '{p}waited', 'element'],
    ['MULTI'],
    ['LRANGE', '{p}taken', '0', '0'],
    ['LTRIM', '{p}taken', '1', '-1'],
    ['LPOP', '{p}taken'],
    ['EXEC'],
    ['EVAL', script, '1', '{p}read'],
    ['CLIENT', 'REPLY', 'SKIP'],
    ['SET', '{p}read', 'last'],
    ['GET', '{p}read'],
  ];
  writer.send(Buffer.concat(commands.map(frame)));
  // CLIENT REPLY SKIP and the SET after it get no reply.
  const replies = Array.from({ length: commands.length - 2 }, () => writer.nextReply());
  const got = (await within('the pipeline', Promise.all(replies), PROMPT_MS)).map(decodeReply);
  const expected = ['text', 'UNSAVED', 'new', 'a', 'UNSAVED', 'OK', 'QUEUED', 'QUEUED', 'QUEUED'];
  expect(got.slice(0, 9).map(codeOf)).toEqual(expected);
  expect((got[9] as unknown[]).map(codeOf)).toEqual([['b'], 'UNSAVED', 'c']);
  expect(got.slice(10).map(codeOf)).toEqual(['UNSAVED', 'last']);
  expect(await waits).toEqual(['{p}waited', 'element']);
  await waitUntil('the invalidation', () => cache.pushes.length > 0);
  expect(String(await writer.call('INFO', 'errorstats'))).toMatch(/errorstat_UNSAVED:count=\d/);
  rmSync(join(server.directory, NO_COMMITS));
  failing!.end();
  await waitUntil('writes go on', async () => (await answer(cache, 'SET', 'other', '1')) === 'OK');
  for (const client of [writer, waiter, cache]) client.close();
}

/**
 * Makes a whole pipeline run in one event loop turn. On a busy machine it could otherwise take several turns, and from
 * the second turn on the server would already have detected the disk failure.
 */
const ONE_TURN: Plant = {
  file: 'src/server/net/quantum-timer.ts',
  text: 'const QUANTUM_MS = 4;',
  replacement: 'const QUANTUM_MS = 10_000;',
};

/**
 * While this file exists, the journal thread starts no group commit. A group commit would detect the disk failure in
 * the middle of the pipeline.
 */
const NO_COMMITS = 'no-commits';
const PAUSED_COMMITS: Plant = {
  file: 'src/storage/journal/committer.ts',
  text: 'if (wanted || due)',
  replacement: `if ((wanted || due) && !process.getBuiltinModule('fs').existsSync('${NO_COMMITS}'))`,
};

describeSkein('each command gets the expected reply or error while the disk fails', () => {
  test.each([1, 2])('with %d workers', async (workers) => {
    failing = new FailingCalls();
    let server = await servers.start({
      ...planted([...failing.plants, ONE_TURN, PAUSED_COMMITS], failing.env),
      options: { appendonly: 'yes' },
      skeinOptions: { workers, shards: 2 },
    });
    const again = async () => {
      failing!.end();
      await server.kill();
      server = servers.add(await server.restart());
      recordChecked(1);
    };
    if (workers === 1) await pipelineMeetsFullDisk(server);
    for (const row of FULL) await meet(server, row);
    // A write that got UNSAVED is persisted once the disk recovers.
    await again();
    expect(await (await server.connect()).call('GET', 'lock:written')).toBe('new');
    for (const row of FAILED_SYNC) await meet(server, row);
    await again();
    for (const row of FAILED_SYNC_ALWAYS) await meet(server, row);
  });
});

/** A command, and the reply or error code that it must get. */
type Exchange = readonly [command: Command, reply: unknown];

const LARGE_VALUE = 'large'.repeat(20_000);
const TEXTS = Array.from({ length: 12 }, (_, n) => 'text'.repeat(1 + n));

/** The replies differ in length, so their offsets change when they are put back in order. */
const SINGLE_KEY_PIPELINE: Exchange[] = [
  ...TEXTS.flatMap((text, n): Exchange[] => [
    [['GET', `text:${n}`], text],
    [['SET', `new:${n}`, n], 'UNSAVED'],
    [['SETNX', `new:${n}`, 'no change'], 0],
    [['LPOP', `list:${n}`], text],
    [['INCR', `text:${n}`], 'ERR'],
    [['INCRBY', `counter:${n}`, 10 ** n], 'UNSAVED'],
    [['GET', `new:${n}`], String(n)],
  ]),
  [['HGET', 'large', 'field'], LARGE_VALUE],
];
const MULTI_KEY_PIPELINE = TEXTS.slice(0, 6).flatMap((text, n): Exchange[] => [
  [['MSET', `left:${n}`, text, `right:${n}`, text], 'UNSAVED'],
  [['DEL', `absent:${n}`, `missing:${n}`], 0],
  [['MGET', `left:${n}`, `right:${n}`], Array(2).fill(text)],
  [['DEL', `left:${n}`, `absent:${n}`], 'UNSAVED'],
]);

/**
 * Writes the journals after each run of a sorted batch, as the maintenance of another worker may. So the server detects
 * the disk failure after the first run.
 */
const WRITES_BETWEEN_RUNS: Plant = {
  file: 'src/engine/dispatch/pipeline/pipeline-batch.ts',
  text: 'this.executor.latched.release();',
  replacement: 'this.executor.latched.release(); for (const journal of this.executor.shown.journals) journal.drain();',
};

describeSkein('a full disk replaces exactly the replies of the writes', () => {
  /** Sends a pipeline to a full disk, and returns the replies. The INFO counter `batches_<kind>` must rise. */
  async function repliesOf(exchanges: Exchange[], appendfsync: string, kind: string, ...plants: Plant[]) {
    failing = new FailingCalls();
    // A second worker could detect the failure at any time, because its maintenance writes the journals.
    const server = await servers.start({
      ...planted([...failing.plants, ONE_TURN, PAUSED_COMMITS, ...plants], failing.env),
      options: { appendonly: 'yes', appendfsync },
      skeinOptions: { workers: 1, shards: 16 },
    });
    const client = await server.connect();
    // A large string would make the batch keep program order.
    await client.must('HSET', 'large', 'field', LARGE_VALUE);
    await client.pipeline(TEXTS.map((text, n) => ['SET', `text:${n}`, text]));
    await client.pipeline(TEXTS.map((text, n) => ['RPUSH', `list:${n}`, text]));
    await client.must('WAITAOF', 1, 0, 0);
    writeFileSync(join(server.directory, NO_COMMITS), '');
    failing.begin(1, CHANGING);
    let replies: unknown[] = [];
    const batches = await batchesDuring(server.port, async () => {
      replies = await client.pipeline(exchanges.map(([command]) => command));
    });
    expect(batches[kind]).toBeGreaterThan(0);
    return replies.map(codeOf);
  }

  test.each([
    ['a sorted batch', 'everysec', 'sorted', SINGLE_KEY_PIPELINE],
    ['a sorted batch', 'always', 'sorted', SINGLE_KEY_PIPELINE],
    ['a batch of MSET, MGET and DEL', 'always', 'in_order_cross_shard', MULTI_KEY_PIPELINE],
  ])('in %s, with appendfsync %s', async (_, appendfsync, kind, exchanges) => {
    expect(await repliesOf(exchanges, appendfsync, kind)).toEqual(exchanges.map(([, reply]) => reply));
  });

  test('in a sorted batch that is running when the failure is detected, and later writes are rejected', async () => {
    // The batch ends before ECHO at the latest, and earlier if its commands are slow.
    const exchanges: Exchange[] = [
      ...SINGLE_KEY_PIPELINE.slice(0, -1),
      [['ECHO', 'end'], 'end'],
      [['SET', 'last', 1], 'MISCONF'],
    ];
    const replies = await repliesOf(exchanges, 'everysec', 'sorted', WRITES_BETWEEN_RUNS);
    const cut = replies.indexOf('MISCONF');
    expect(replies.slice(0, cut)).toContain('UNSAVED');
    const isRejected = (key: unknown) => exchanges.slice(cut).some(([one]) => one[0] === 'SET' && one[1] === key);
    const expected = exchanges.map(([[name, key], reply], i) => {
      if (i < cut || name === 'ECHO') return reply;
      if (name !== 'GET' && name !== 'HGET') return 'MISCONF';
      return isRejected(key) ? null : reply;
    });
    expect(replies).toEqual(expected);
  });
});
