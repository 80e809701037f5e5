/**
 * A server that replays the feed ends up with the master's data, even while the reader switches connections and
 * servers.
 *
 *   FEED_RUNS=500 PROPERTY_SEED=random npx vitest run test/e2e/replication/feed-replay --testTimeout=3600000        longer, with other commands
 */
import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { runs, type Step } from '../differential/command-arbitraries.ts';
import { codeOf, currentPosition, linesOf, moved, type Page, readFeed } from './feed-pages.ts';

const RUNS = Number(process.env['FEED_RUNS'] ?? 8);
const CLIENTS = 3;
const STEPS = 300;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

interface Member {
  readonly server: ServerProcess;
  readonly client: RespClient;
}

async function start(command = SKEIN): Promise<Member> {
  const server = await servers.start({
    command,
    options: { 'enable-debug-command': 'yes', 'repl-diskless-sync-delay': 0 },
    skeinOptions: { workers: 2, shards: 4, 'feed-backlog-size': '256mb' },
  });
  return { server, client: await server.connect() };
}

const shows = ({ client }: Member, line: string) =>
  waitUntil(line, async () => String(await client.call('INFO', 'replication')).includes(line), 30_000);

async function replicaOf({ server }: Member): Promise<Member> {
  const replica = await start();
  await replica.client.must('REPLICAOF', '127.0.0.1', server.port);
  await shows(replica, 'master_link_status:up');
  return replica;
}

/**
 * Sends the steps of client `own`. Client 0 wraps its commands in transactions. The others add long values, which
 * spread the commands over many of the backlog's position marks.
 */
async function send(server: ServerProcess, steps: readonly Step[], own: number): Promise<void> {
  const commands = steps.flatMap((step, n): Command[] => {
    if (step.kind !== 'command' || step.client !== own) return [];
    if (n % 7 !== 0) return [step.words];
    if (own === 0) return [['EXEC'], ['MULTI'], ['SELECT', n % 3], step.words];
    return [['SET', 'long', 'x'.repeat(n * 20)], ['SWAPDB', 0, own], step.words];
  });
  const client = await server.connect();
  await client.pipelineRaw(commands);
  client.close();
}

test('replaying the feed gives the digest of the master, across reconnects and failovers', async () => {
  const group = [await start()];
  group.push(await replicaOf(group[0]));
  const copy = (await start()).client;
  let position = await currentPosition(group[0].client);
  let turn = 0;
  const replayPage = async (count: number): Promise<void> => {
    const reader = await group[turn++ % 2].server.connect();
    const reply = await reader.call('FEED', 'READ', position, 'COUNT', count);
    reader.close();
    if (codeOf(reply) === 'FEEDAHEAD') return;
    expect(codeOf(reply)).toBe('no error');
    const [next, entries] = reply as Page;
    const commands = entries.flatMap(([, changes]) => changes.flatMap(([db, , words]) => [['SELECT', db], words]));
    expect((await copy.pipeline(commands)).filter((one) => codeOf(one) !== 'no error')).toEqual([]);
    position = next;
  };
  let round = 0;
  const check = async (steps: Step[], count: number): Promise<void> => {
    const writers = Array.from({ length: CLIENTS }, (_, own) => send(group[0].server, steps, own));
    await Promise.all([...writers, replayPage(count)]);
    if (round++ % 4 === 1) {
      await shows(group[0], 'state=online');
      await group[0].client.must('FAILOVER');
      await shows(group[0], 'master_link_status:up');
      await shows(group[0], 'no-failover');
      group.reverse();
    }
    const master = group[0].client;
    while (position !== (await currentPosition(master))) await replayPage(count);
    expect(await copy.must('DEBUG', 'DIGEST')).toBe(await master.must('DEBUG', 'DIGEST'));
  };
  const property = fc.property(runs(STEPS, CLIENTS), fc.integer({ min: 1, max: 20 }), check);
  await fc.assert(property, { numRuns: RUNS, endOnFailure: true });
});

test('a reader that has seen a change which the new master lacks gets an error', async () => {
  const old = await start();
  const { client } = await replicaOf(old);
  await old.client.pipeline([
    ['INCR', 'both'],
    ['WAIT', 1, 0],
  ]);
  const shared = await currentPosition(client);
  expect(codeOf(await client.call('FEED', 'READ', moved(shared, 10_000)))).toBe('FEEDAHEAD');
  await client.must('REPLICAOF', 'NO', 'ONE');
  await old.client.must('INCR', 'lost');
  await client.must('INCR', 'kept');
  expect(codeOf(await client.call('FEED', 'READ', await currentPosition(old.client)))).toBe('FEEDUNKNOWN');
  expect(linesOf(await readFeed(client, shared))).toEqual([['INCR kept']]);
});

test('after a restart from a snapshot, only the saved position is valid, and expired keys appear as DEL', async () => {
  const { server, client } = await start();
  const before = await currentPosition(client);
  await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  await client.must('SET', 'short', 1, 'PX', 1);
  await client.must('SAVE');
  const saved = await currentPosition(client);
  await client.must('INCR', 'lost');
  const after = await currentPosition(client);
  await server.kill();
  const again = await servers.add(await server.restart()).connect();
  expect(codeOf(await again.call('FEED', 'READ', before))).toBe('FEEDGONE');
  expect(codeOf(await again.call('FEED', 'READ', after))).toBe('FEEDUNKNOWN');
  expect(linesOf(await readFeed(again, saved, 'BLOCK', 30_000))).toEqual([['DEL short']]);
});

describeWith(['redis-server'], 'a replica of Redis', () => {
  test('has the feed of its master, with the right database at each position', async () => {
    const master = await start(STOCK);
    const { client } = await replicaOf(master);
    let position = await currentPosition(client);
    const databases = Array.from({ length: 200 }, (_, i) => Math.floor(i / 7) % 16);
    const written = master.client.pipeline(
      databases.flatMap((db) => [
        ['SELECT', db],
        ['SET', db, 'x'.repeat(3000)],
      ]),
    );
    for (const db of databases) {
      const [next, [[, [change]]]] = await readFeed(client, position, 'COUNT', 1, 'BLOCK', 0);
      expect(change.slice(0, 2)).toEqual([db, [String(db)]]);
      position = next;
    }
    await written;
  });
});
