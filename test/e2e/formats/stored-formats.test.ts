/** The files of each version of each stored format open whole (fixtures.ts). */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { HEADER } from '../../../src/features/vectors/cache/graph-file.ts';
import { freePort } from '../../support/free-port.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { scratchDirectory, skein } from '../backup/guide.ts';
import { FIXTURES, fixturePath, REPLIES_FILE, type Replies, repliesTo, SETTINGS } from './fixtures.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function unpack(name: string): string {
  const directory = scratchDirectory();
  execFileSync('tar', ['-xzf', fixturePath(name), '--no-same-owner', '-C', directory]);
  return directory;
}

async function open(name: string, directory: string): Promise<ServerProcess> {
  const { kind } = FIXTURES[name];
  const options = { ...SETTINGS[kind], ...(kind === 'raft' ? { 'raft-port': await freePort() } : {}) };
  return servers.start({ command: SKEIN, directory, options, hasDefaults: true });
}

async function expectReplies(server: ServerProcess, replies: Replies): Promise<void> {
  const client = await server.connect();
  await waitUntil('the server serves', async () => (await client.call('EXISTS', 'absent')) === 0);
  const reads = replies.map(([read]) => read);
  expect(await repliesTo(client, reads)).toEqual(replies);
}

test.each(Object.keys(FIXTURES))('%s has all its data, also after a write and a restart', async (name) => {
  const { kind, mark } = FIXTURES[name];
  let directory = unpack(name);
  const replies: Replies = JSON.parse(readFileSync(join(directory, REPLIES_FILE), 'utf8'));
  expect(readFileSync(join(directory, mark[0])).includes(mark[1])).toBe(true);
  if (kind === 'archive') await skein('restore', join(directory, 'archive'), '--dir', (directory = scratchDirectory()));
  const server = await open(name, directory);
  await expectReplies(server, replies);
  const client = await server.connect();
  expect(await client.pipeline([['SET', 'new', 1], ['DEL', 'new'], ['SAVE']])).toEqual(['OK', 1, 'OK']);
  await server.kill();
  await expectReplies(servers.add(await server.restart()), replies);
});

test.each(['commit-log-1', 'flush-log-1'])('the last write of %s is only in skein.commits', async (name) => {
  const directory = unpack(name);
  rmSync(join(directory, 'appendonlydir/skein.commits'));
  const client = await (await open(name, directory)).connect();
  expect(await client.must('MGET', 'a', 'b')).toEqual([null, null]);
});

test('the graph of graphs-1 is restored instead of built', async () => {
  const directory = unpack('graphs-1');
  const nodes = readFileSync(globSync(join(directory, 'dump.rdb.hnsw/*'))[0]).readUInt32LE(4 * HEADER.nodes);
  const client = await (await open('graphs-1', directory)).connect();
  expect(nodes).toBeGreaterThan(1000);
  expect(await client.must('INFO', 'vectors')).toContain(`vector_graph_restored_vectors:${nodes}\r`);
});
