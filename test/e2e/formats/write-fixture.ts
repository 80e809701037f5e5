/**
 * `node test/e2e/formats/write-fixture.ts <name>…` writes entries of FIXTURES, with the servers of their commits from
 * the git history. The server of 1674f9d9 needs Node.js 26.6 to 26.8.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { serverOfTree, unpackCommit } from '../../../bench/support/earlier-commit.ts';
import { freePort } from '../../support/free-port.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerCommand } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';
import { untilFlushLog } from '../crash/data-files.ts';
import { FIXTURES, fixturePath, type Kind, REPLIES_FILE, repliesTo, SETTINGS } from './fixtures.ts';
import { samples } from './samples.ts';

/** A server that writes a fixture. */
interface Writer {
  readonly command: ServerCommand;
  readonly server: ServerProcess;
  readonly client: RespClient;
  /** The reads that show the data written so far. */
  readonly reads: Command[];
  /** The sizes to which files are cut after the server has been killed. */
  readonly cuts: Map<string, number>;
}

const GRAPH_VECTORS = 1200;
const servers = new ServerGroup();

/** Writes the samples that the server supports. */
async function writeSamples({ client, reads }: Pick<Writer, 'client' | 'reads'>, prefix: string): Promise<void> {
  for (const sample of samples(prefix)) {
    const [first, ...others] = sample.writes;
    if ((await client.call(...first)) instanceof ReplyError) continue;
    for (const write of others) await client.must(...write);
    reads.push(...sample.reads);
  }
}

async function untilInfo(client: RespClient, command: Command, pattern: RegExp): Promise<void> {
  await waitUntil(String(pattern), async () => pattern.test(String(await client.must(...command))));
}

/** Writes samples that end up in a base or a snapshot, and then samples that stay in the log. */
async function writeAroundRewrite(writer: Writer, tag = ''): Promise<void> {
  const { client, server } = writer;
  await writeSamples(writer, `${tag}base:`);
  await client.must('BGREWRITEAOF');
  await waitUntil('the base', () => globSync('*/*/{*.base,snapshot-*}.rdb', { cwd: server.directory }).length > 0);
  await untilInfo(client, ['INFO', 'persistence'], /aof_rewrite_in_progress:0/);
  await writeSamples(writer, `${tag}log:`);
}

/** Each function fills the directory. */
const WRITERS: Record<Kind, (writer: Writer) => Promise<void>> = {
  aof: writeAroundRewrite,

  /** The last write is only in the commit log, as after a power loss. */
  async 'commit-log'(writer) {
    const { client, server, reads, cuts } = writer;
    await writeSamples(writer, 'log:');
    for (const path of globSync(join(server.directory, '*/*/*.incr.aof'))) cuts.set(path, statSync(path).size);
    await client.must('MSET', 'a', 1, 'b', 2);
    reads.push(['MGET', 'a', 'b']);
  },

  /** The last write is only in the flush log, unless it is filed in the moment before the kill. */
  async 'flush-log'(writer) {
    await untilFlushLog(writer.server);
    await writeAroundRewrite(writer);
    await writer.client.must('MSET', 'a', 1, 'b', 2);
    writer.reads.push(['MGET', 'a', 'b']);
  },

  async rdb(writer) {
    await writeSamples(writer, 'saved:');
    await writer.client.must('SAVE');
  },

  async graphs({ client, server, reads }) {
    for (let i = 0; i < GRAPH_VECTORS; i++)
      await client.must('VADD', 'v', 'VALUES', 2, i, 1000 - i, i, 'NOQUANT', 'M', 4);
    await untilInfo(client, ['VINFO', 'v'], /hnsw-backlog,0/);
    await client.must('SAVE');
    await waitUntil('the graph file', () => globSync('dump.rdb.hnsw/*', { cwd: server.directory }).length > 0);
    await untilInfo(client, ['INFO', 'vectors'], /vector_graph_unsaved_changes:0/);
    reads.push(['VCARD', 'v'], ['VEMB', 'v', 7]);
  },

  /** A second member forwards writes, whose receipts are in the log, and is then removed. */
  async raft(writer) {
    const { command, server, client, reads } = writer;
    await waitUntil('a leader', async () => (await client.call('ACL', 'SETUSER', 'ann', 'on', '>pw')) === 'OK');
    await writeAroundRewrite(writer);
    // The first versions kept users only in memory.
    if (existsSync(join(server.directory, 'raft/users'))) reads.push(['ACL', 'USERS']);
    const options = { ...SETTINGS.raft, 'raft-join': `127.0.0.1:${server.port}`, 'raft-port': await freePort() };
    const follower = await (await servers.start({ command, options, hasDefaults: true })).connect();
    await untilInfo(client, ['INFO', 'raft'], /raft_voters:2/);
    await follower.call('INCR', 'forwarded');
    reads.push(['GET', 'forwarded']);
    await client.must('CLUSTER', 'FORGET', /raft_node_id:(\w+)/.exec(String(await follower.must('INFO', 'raft')))![1]);
    await untilInfo(client, ['INFO', 'raft'], /raft_voters:1/);
  },

  async cluster(writer) {
    const { client, reads } = writer;
    await client.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
    await client.must('CLUSTER', 'BUMPEPOCH');
    await untilInfo(client, ['CLUSTER', 'INFO'], /cluster_state:ok/);
    await writeAroundRewrite(writer, '{a}');
    await writeSamples(writer, '{b}');
    reads.push(['CLUSTER', 'MYID'], ['CLUSTER', 'BUMPEPOCH']);
  },

  async archive(writer) {
    const { command, server } = writer;
    await writeSamples(writer, 'snapshot:');
    const args = ['backup', '--follow', join(server.directory, 'archive'), '-p', String(server.port)];
    const archiver = spawn(command.program, [...command.args, ...args], { stdio: 'inherit' });
    await waitUntil('the stream', () => globSync('archive/*/stream-*', { cwd: server.directory }).length > 0);
    await writeSamples(writer, 'stream:');
    // The archiver acknowledges what it has stored once a second.
    await pauseFor(3000);
    archiver.kill('SIGTERM');
    await once(archiver, 'exit');
  },
};

async function writeFixture(name: string): Promise<void> {
  const { commit, kind, mark } = FIXTURES[name];
  if (existsSync(fixturePath(name))) throw new Error(`the fixture ${name} exists`);
  const command = serverOfTree(unpackCommit(commit), true);
  const options = { ...SETTINGS[kind], ...(kind === 'raft' ? { 'raft-port': await freePort() } : {}) };
  const server = await servers.start({ command, options, hasDefaults: true });
  const writer: Writer = { command, server, client: await server.connect(), reads: [['DBSIZE']], cuts: new Map() };
  await WRITERS[kind](writer).catch((cause) => {
    throw new Error(`${name} cannot be written:\n${server.log()}`, { cause });
  });
  const replies = await repliesTo(writer.client, writer.reads);
  await server.kill();
  for (const [path, size] of writer.cuts) truncateSync(path, size);
  if (!readFileSync(join(server.directory, mark[0])).includes(mark[1])) throw new Error(`${name} lacks its mark`);
  writeFileSync(join(server.directory, REPLIES_FILE), JSON.stringify(replies));
  const omitted = ['--exclude=.skein-*', '--exclude=reserve', '--owner=0', '--group=0'];
  execFileSync('tar', ['-czf', fixturePath(name), ...omitted, '-C', server.directory, '.']);
  console.log(`${name}: ${replies.length} reads`);
}

try {
  for (const name of process.argv.slice(2)) await writeFixture(name);
} finally {
  await servers.removeAll();
}
