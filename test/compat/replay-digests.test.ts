/**
 * The journal captures the effects of random commands of all types. The digests must be the same after kill -9 and a
 * restart, after a rewrite of the journal, and in a Redis server that loads each shard's directory.
 */
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { runs } from '../e2e/differential/command-arbitraries.ts';
import { EMPTIED_NODE, stateCommands } from '../e2e/differential/state-arbitraries.ts';
import { describeWith } from '../support/describe-with.ts';
import { seedOf } from '../support/property-seed.ts';
import type { Command, RespClient } from '../support/resp-client.ts';
import { SKEIN, STOCK } from '../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';

const SHARDS = 3;
const RUNS = 15;
const STEPS = 90;
const STREAMS = 150;
const DATABASES = 16;
const options = { appendonly: 'yes', appendfsync: 'always', 'enable-debug-command': 'yes' };
const seeds = [seedOf('REPLAY_SEED')];

/**
 * The command generators omit these nondeterministic commands, because two servers would diverge. This test only
 * compares a server with its own journal, so it can run them.
 */
const RANDOM: Command[] = [
  ['SADD', 's:1', 'a', 'b', 'c', 1, 2, 3, 4],
  ['SPOP', 's:1'],
  ['SPOP', 's:1', 2],
  ['XADD', 'x:1', '*', 'field', 'value'],
  ['XADD', 'x:1', 'MAXLEN', '~', 3, '*', 'field', 'value'],
  ['HINCRBYFLOAT', 'h:1', 'float', '0.1'],
  ['INCRBYFLOAT', 'float', '0.1'],
  ['ZINCRBY', 'z:1', '0.1', 'float'],
  ['SET', 'mortal', 'x', 'PX', 1_000_000],
  ['EXPIRE', 'mortal', 5000],
  ['SET', 'dead', 'x', 'PX', 1],
  ['RPUSH', '{1}l', 'x', 'y', 'z'],
  ['LMOVE', '{1}l', '{2}l', 'LEFT', 'RIGHT'],
  ['LMOVE', '{1}l', '{1}l', 'LEFT', 'RIGHT'],
  ['SMOVE', 's:1', '{4}s', '4'],
  ['SUNIONSTORE', '{5}s', 's:1', '{4}s'],
  ['ZUNIONSTORE', '{6}z', 2, 'z:1', '{5}s'],
  ['RENAME', '{2}l', '{3}l'],
  ['COPY', '{3}l', '{7}l', 'REPLACE'],
  ['SORT', '{3}l', 'ALPHA', 'STORE', '{8}l'],
  ['GET', 'dead'],
  // The generated commands may have given the keys above another type. These separate keys ensure that the data set
  // contains every type.
  ['SADD', 'own:set', 'a', 'b', 1],
  ['HINCRBYFLOAT', 'own:hash', 'float', '0.1'],
  ['ZINCRBY', 'own:zset', '0.1', 'float'],
];

/** Returns commands that create streams in unusual states, each under its own key. */
async function oddStreams(seed: number): Promise<Command[]> {
  const states = await fc.sample(stateCommands(1, { newerCommands: true, newerStates: false }), {
    numRuns: STREAMS,
    seed,
  });
  return [EMPTIED_NODE, ...states.filter(([first]) => first?.[1] === 'x:1')].flatMap((commands, i) =>
    commands.map((words) => words.map((word) => (word === 'x:1' ? `x:1:${i}` : word))),
  );
}

async function commandsOf(seed: number): Promise<Command[]> {
  const sampled = await fc.sample(runs(STEPS, 1), { numRuns: RUNS, seed });
  const commands = sampled.flatMap((steps) => [
    ...steps.flatMap((step): Command[] => (step.kind === 'command' ? [step.words] : [])),
    ...RANDOM,
  ]);
  // Drop flushes in the second half, so that some data remains.
  const kept = commands.filter((words, i) => !/^flush/i.test(String(words[0])) || i < commands.length / 2);
  return [...kept, ...(await oddStreams(seed))];
}

/** Returns the type, digest and expiry time of every key in every database. */
async function digestsOf(server: ServerProcess): Promise<Map<string, string>> {
  const client = await server.connect();
  const digests = new Map<string, string>();
  for (let db = 0; db < DATABASES; db++) {
    await client.must('SELECT', db);
    const keys = (await client.must('KEYS', '*')) as string[];
    const questions = keys.flatMap((key) => [
      ['TYPE', key],
      ['DEBUG', 'DIGEST-VALUE', key],
      ['PEXPIRETIME', key],
    ]);
    const answers = await client.pipeline(questions);
    for (const [i, key] of keys.entries()) digests.set(`${db}/${key}`, answers.slice(i * 3, i * 3 + 3).join(' '));
  }
  client.close();
  return digests;
}

/**
 * Returns the digest of all data. Waits first until expired keys are deleted, because the digest includes them until
 * then.
 */
async function digestOf(client: RespClient): Promise<string> {
  for (let db = 0; db < DATABASES; db++) {
    await client.must('SELECT', db);
    await waitUntil('what has lapsed is gone', async () => {
      const keys = (await client.must('KEYS', '*')) as string[];
      return (await client.must('DBSIZE')) === keys.length;
    });
  }
  return String(await client.must('DEBUG', 'DIGEST'));
}

describeWith(['redis-server'], 'the data that random commands leave', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  test.each(seeds)('is reloaded to the same digests (seed %i)', async (seed) => {
    let server = await servers.start({ command: SKEIN, options, skeinOptions: { workers: 2, shards: SHARDS } });
    const commands = await commandsOf(seed);
    const client = await server.connect();
    for (let i = 0; i < commands.length; i += 50) await client.pipelineRaw(commands.slice(i, i + 50));
    const expected = await digestsOf(server);
    const types = new Set([...expected.values()].map((text) => text.split(' ')[0]));
    expect([...types].sort()).toEqual(['hash', 'list', 'set', 'stream', 'string', 'zset']);
    const whole = await digestOf(client);
    expect(await client.must('DEBUG', 'LOADAOF')).toBe('OK');
    // Compare the per-key digests first, because they give a more useful failure message than the total digest.
    expect(await digestsOf(server)).toEqual(expected);
    expect(await digestOf(client)).toBe(whole);

    await server.kill();
    await expectStockLoads(server.directory, expected);

    server = servers.add(await server.restart());
    const again = await server.connect();
    expect(await digestOf(again)).toBe(whole);
    await again.must('BGREWRITEAOF');
    await waitUntil('the rewrite is done', async () => {
      const info = String(await again.must('INFO', 'persistence'));
      return info.includes('aof_rewrite_in_progress:0') && info.includes('aof_last_bgrewrite_status:ok');
    });
    await server.kill();
    await expectStockLoads(server.directory, expected);
    server = servers.add(await server.restart());
    expect(await digestsOf(server)).toEqual(expected);
  });

  async function expectStockLoads(directory: string, expected: Map<string, string>): Promise<void> {
    const loaded = new Map<string, string>();
    for (let shard = 0; shard < SHARDS; shard++) {
      const stock = await servers.start({
        command: STOCK,
        directory: join(directory, 'appendonlydir'),
        options: { appendonly: 'yes', appenddirname: `shard-${shard}`, 'enable-debug-command': 'yes' },
      });
      for (const [key, digest] of await digestsOf(stock)) loaded.set(key, digest);
      stock.signal('SIGKILL');
      await stock.exit();
    }
    expect(loaded).toEqual(expected);
  }
});
