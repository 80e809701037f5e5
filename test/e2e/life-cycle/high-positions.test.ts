/**
 * Starts the byte positions of the journals, the replication stream and the event log, the client ids and the count of
 * transactions just below 2^31 and 2^32 (rule "counters outlast 32 bits").
 */
import { afterEach, describe, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { newDirectory } from '../directory/surroundings.ts';

const WRITES = 100;
const VALUE = 'v'.repeat(1000);
const KEYS = ['a', 'b'];
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function startingBelow(limit: number) {
  const values = {
    firstPosition: limit - (WRITES * VALUE.length) / 2,
    firstCount: limit - 2,
    firstEpochCount: limit - 20,
  };
  const plants = Object.entries(values).map(([name, value]) => ({
    file: 'src/thresholds.ts',
    text: `${name}: 0,`,
    replacement: `${name}: ${value},`,
  }));
  const eventVersion = {
    file: 'src/engine/pubsub/event-log.ts',
    text: 'Int32Array(memory.control);',
    replacement: `Int32Array(memory.control); this.i32[VERSION] ||= ${limit - 20};`,
  };
  return planted([...plants, eventVersion], { SKEIN_ASSERT_LATCHES: 'yes' });
}

/** Runs cross-shard transactions until every position has passed the limit. */
async function write(client: RespClient): Promise<void> {
  const script = "for _, key in ipairs(KEYS) do redis.call('RPUSH', key, ARGV[1]) end";
  for (let i = 0; i < WRITES; i++) await client.must('EVAL', script, KEYS.length, ...KEYS, VALUE);
}

async function expectWritten(client: RespClient): Promise<void> {
  for (const key of KEYS) await waitUntil(`all of ${key}`, async () => (await client.call('LLEN', key)) === WRITES);
}

describe.each([2 ** 31, 2 ** 32])('across %i', (limit) => {
  test('writes reach the replica, and survive a kill and a rewrite', async () => {
    const options = { appendonly: 'yes', appendfsync: 'always', 'repl-diskless-sync-delay': 0 };
    const common = { directory: newDirectory(), options, skeinOptions: { workers: 2, shards: 2 } };
    const master = await servers.start({ ...common, ...startingBelow(limit) });
    const client = await master.connect();
    const replica = await (await servers.start({ command: SKEIN })).connect();
    await replica.must('REPLICAOF', '127.0.0.1', master.port);
    await waitUntil('the link', async () => String(await replica.must('INFO')).includes('master_link_status:up'));
    await write(client);
    expect(await client.must('WAIT', 1, 0)).toBe(1);
    await expectWritten(replica);
    expect(await infoNumber(replica, 'master_repl_offset')).toBeGreaterThan(limit);
    expect(await infoNumber(client, 'sync_full')).toBe(1);

    const subscribers = [await master.connect(), await master.connect()];
    for (const subscriber of subscribers) await subscriber.must('SUBSCRIBE', 'news');
    for (let i = 0; i < WRITES; i++) {
      await client.must('PUBLISH', 'news', VALUE + i);
      for (const subscriber of subscribers)
        expect(decodeReply(await subscriber.nextReply())).toEqual(['message', 'news', VALUE + i]);
    }

    await master.kill();
    const second = await servers.start({ ...common, command: SKEIN });
    const rewriter = await second.connect();
    await rewriter.must('BGREWRITEAOF');
    await waitUntil('the rewrite', async () => (await infoNumber(rewriter, 'aof_rewrites')) === 1);
    await second.kill();
    await expectWritten(await (await servers.start({ ...common, command: SKEIN })).connect());
  });

  test('writes reach the Raft log', async () => {
    const skeinOptions = { workers: 1, shards: 2, raft: 'yes', 'raft-port': await freePort() };
    const common = { directory: newDirectory(), skeinOptions };
    const member = await servers.start({ ...common, ...startingBelow(limit) });
    const client = await member.connect();
    await waitUntil('a leader', async () => (await client.call('SET', 'k', 'v')) === 'OK');
    await write(client);
    await member.kill();
    await expectWritten(await (await servers.start({ ...common, command: SKEIN, port: member.port })).connect());
  });
});
