/**
 * Options that Raft or cluster mode rejects at startup must also be rejected at run time: in CONFIG SET, as commands,
 * and inside transactions.
 */
import { afterAll, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { RaftGroup } from './raft-group.ts';

const group = new RaftGroup();
const servers = new ServerGroup();
afterAll(() => Promise.all([group.removeAll(), servers.removeAll()]));

/** Sends each line alone and in a transaction. Both must fail, and no setting may change. */
async function expectRejected(client: RespClient, lines: string[], error: RegExp): Promise<void> {
  const before = await client.must('CONFIG', 'GET', '*');
  for (const words of lines.map((line) => line.split(' ').map((word) => word.replaceAll('_', ' ')))) {
    const [alone, , , executed] = await client.pipeline([words, ['MULTI'], words, ['EXEC']]);
    const replies: Reply[] = [alone, ...(executed as Reply[])];
    expect(replies, words.join(' ')).toEqual(replies.map(() => new ReplyError(expect.stringMatching(error))));
  }
  expect(await client.must('CONFIG', 'GET', '*')).toEqual(before);
}

test('a Raft member rejects commands and settings that conflict with Raft', async () => {
  const [member] = await group.start(1, { 'enable-protected-configs': 'yes' });
  const client = await member.connect();
  const commands = ['REPLICAOF 127.0.0.1 1', 'SLAVEOF 127.0.0.1 1', 'REPLICAOF NO ONE', 'FAILOVER'];
  const settings = [
    ...['durability-rule *_none', 'appendfsync no', 'shard-appendfsync 0_no', 'appendonly yes', 'port 0'],
    ...['min-replicas-to-write 1', 'min-slaves-to-write 1', 'cross-shard ring', 'dir ..'],
  ];
  await expectRejected(client, [...commands, ...settings.map((pair) => `CONFIG SET ${pair}`)], /Raft/);
  await expectRejected(client, ['CONFIG SET replicaof 127.0.0.1_1'], /immutable/);
  await expectRejected(client, ['CONFIG SET raft-regions 64'], /more regions than/);
  expect(await client.call('SET', 'k', 'v')).toBe('OK');
});

test('a cluster node rejects commands and settings that conflict with cluster mode', async () => {
  const skeinOptions = { workers: 1, 'cluster-enabled': 'yes', 'cluster-port': await freePort() };
  const client = await (await servers.start({ command: SKEIN, skeinOptions })).connect();
  const lines = ['REPLICAOF 127.0.0.1 1', 'FAILOVER', 'CONFIG SET port 0', 'CONFIG SET tls-cluster yes'];
  await expectRejected(client, lines, /cluster mode/i);
  await client.must('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
  await expectRejected(client, ['CONFIG SET memory-rule a*_1mb_allkeys-lfu'], /cannot be used together/);
});
