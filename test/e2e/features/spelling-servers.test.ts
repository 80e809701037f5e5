/** Checks on real servers that spelling dictionaries and synonyms are data. */

import { afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { RaftGroup } from '../raft/raft-group.ts';
import { untilApplied } from '../replication/info-waits.ts';

const OPTIONS = { workers: 2, shards: 4, 'enable-debug-command': 'yes', 'repl-diskless-sync-delay': 0 };
const REWRITTEN = /^(?=.*aof_rewrite_in_progress:0)(?=.*aof_rewrites:1)/s;
const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

function untilShown(client: RespClient, pattern: RegExp): Promise<void> {
  return waitUntil(`INFO shows ${pattern}`, async () => pattern.test(String(await client.must('INFO', 'all'))));
}

/** Makes the changes of a round. Round 0 also creates the index. */
async function change(client: RespClient, round: number): Promise<void> {
  const first = round === 0 ? ['FT.CREATE i SCHEMA t TEXT', 'HSET k t boot', 'FT.SYNUPDATE i g boot'] : [];
  const lists = [`FT.DICTADD d kept${round} gone`, 'FT.DICTDEL d gone', `FT.SYNUPDATE i g shoe${round}`];
  for (const line of [...first, ...lists, `FT.ALIASADD a${round} i`]) await client.must(...line.split(' '));
}

async function expectRounds(client: RespClient, count: number): Promise<void> {
  const rounds = Array.from({ length: count }, (_, round) => round);
  expect(await client.must('FT.DICTDUMP', 'd')).toEqual(rounds.map((round) => `kept${round}`));
  const query = rounds.map((round) => `shoe${round}`).join(' ');
  expect(await client.must('FT.SEARCH', 'a0', query, 'NOCONTENT')).toEqual([1, 'k']);
}

test('they survive a kill, a rewrite, a reload and an RDB file', async () => {
  let server = await servers.start({ command: SKEIN, skeinOptions: { ...OPTIONS, appendonly: 'yes' } });
  let client = await server.connect();
  const restart = async (appendonly: string): Promise<void> => {
    await server.kill();
    server = servers.add(await server.restart({ skeinOptions: { ...OPTIONS, appendonly } }));
    client = await server.connect();
  };
  await change(client, 0);
  await restart('yes');
  await expectRounds(client, 1);
  await client.must('BGREWRITEAOF');
  await untilShown(client, REWRITTEN);
  await change(client, 1);
  await restart('yes');
  await expectRounds(client, 2);
  await client.must('DEBUG', 'RELOAD');
  await expectRounds(client, 2);
  await client.must('CONFIG', 'SET', 'appendonly', 'no');
  await change(client, 2);
  await client.must('SAVE');
  await restart('no');
  await expectRounds(client, 3);
});

test('a replica gets them from the snapshot and the stream, and a Redis replica ignores them', async () => {
  const master = await servers.start({ command: SKEIN, skeinOptions: OPTIONS });
  const client = await master.connect();
  const own = await (await servers.start({ command: SKEIN, skeinOptions: OPTIONS })).connect();
  const redis = await (await servers.start({ command: STOCK })).connect();
  await own.must('FT.DICTADD', 'd', 'local');
  await change(client, 0);
  for (const replica of [own, redis]) await replica.must('REPLICAOF', '127.0.0.1', master.port);
  for (const replica of [own, redis]) await untilShown(replica, /master_link_status:up/);
  await change(client, 1);
  await untilApplied(client, own, redis);
  await expectRounds(own, 2);
  expect(await redis.must('INFO', 'stats')).toMatch(/unexpected_error_replies:0/);
});

test('a Raft member gets them from a snapshot and the log, and has them as the next leader', async () => {
  const first = await group.add({ workers: 1 });
  const client = await first.connect();
  await change(client, 0);
  await client.must('BGREWRITEAOF');
  await untilShown(client, REWRITTEN);
  const second = await group.add({ workers: 1 });
  await group.untilVoters(2);
  await change(client, 1);
  await group.takeOver(second);
  await expectRounds(await second.connect(), 2);
});
