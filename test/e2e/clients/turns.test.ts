/**
 * The input of several clients in one turn (src/server/net/turn.ts). The server is stopped while they send, so it finds
 * all their input at once.
 */
import { readFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import { uringError } from '../../../src/server/net/io-backend.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** These are in different shards, also in a cluster. */
const [LEFT, RIGHT] = ['b', 'a'];
const ZIGZAG: Command[] = [LEFT, RIGHT, LEFT, RIGHT].map((key) => ['INCR', key]);

async function connect(server: ServerProcess, count: number): Promise<RespClient[]> {
  const clients = await Promise.all(Array.from({ length: count }, () => server.connect()));
  for (const client of clients) await client.must('PING');
  return clients;
}

/** Calls `send` while the server is stopped. Sockets of Node.js write at once. */
async function inOneTurn<T>(server: ServerProcess, send: () => T): Promise<T> {
  server.signal('SIGSTOP');
  await waitUntil('the stop', () => /\) T /.test(readFileSync(`/proc/${server.pid}/stat`, 'latin1')));
  const sent = send();
  server.signal('SIGCONT');
  return sent;
}

/** Returns true if the commands of two clients have run between each other's. Throws if a reply is wrong. */
async function interleaves(server: ServerProcess, clients: readonly RespClient[]): Promise<boolean> {
  await clients[0].pipeline([LEFT, RIGHT].map((key) => ['DEL', key]));
  const replies = (await inOneTurn(server, () =>
    Promise.all(clients.map((one) => one.pipeline(ZIGZAG))),
  )) as number[][];
  for (const key of [0, 1]) {
    expect(replies.flatMap((own) => [own[key], own[key + 2]]).sort()).toEqual([1, 2, 3, 4]);
    for (const own of replies) expect(own[key]).toBeLessThan(own[key + 2]);
  }
  return replies.every((own) => own[2] === own[0] + 2);
}

const BACKENDS = uringError() === null ? ['node', 'uring'] : ['node'];

describe.skipIf(process.platform !== 'linux').each(BACKENDS)('io-backend %s', (backend) => {
  const start = (options: Options = {}) =>
    servers.start({ command: SKEIN, options, skeinOptions: { workers: 1, shards: 2, 'io-backend': backend } });

  type Setup = [
    string,
    () => Promise<Options> | Options,
    ((server: ServerProcess, one: RespClient) => Promise<unknown>)?,
  ];
  const SETUPS: Setup[] = [
    ['default settings', () => ({})],
    ['maxmemory', () => ({ maxmemory: '100mb', 'maxmemory-policy': 'allkeys-lru' })],
    ['appendfsync always', () => ({ appendonly: 'yes', appendfsync: 'always' })],
    [
      'a durability rule',
      () => ({ appendonly: 'yes' }),
      (_, one) => one.must('CONFIG', 'SET', 'durability-rule', 'a always'),
    ],
    ['keyspace events', () => ({ 'notify-keyspace-events': 'KEA' })],
    ['a restricted user', () => ({}), (_, one) => one.must('ACL', 'SETUSER', 'default', 'resetkeys', '~a', '~b')],
    [
      'clients that block and watch',
      () => ({}),
      async (server, one) => {
        const other = await server.connect();
        await other.must('WATCH', LEFT, RIGHT);
        other.send(frame(['BLPOP', `{${LEFT}}list`, `{${RIGHT}}list`, 0]));
        await waitUntil('the block', async () => String(await one.must('INFO')).includes('blocked_clients:1'));
      },
    ],
    [
      'a replica',
      () => ({}),
      async ({ port }, one) => {
        await servers.start({ command: SKEIN, options: { replicaof: ['127.0.0.1', port] } });
        await waitUntil('the replica', async () => String(await one.must('INFO')).includes('state=online'));
      },
    ],
    [
      'a cluster',
      async () => ({ 'cluster-enabled': 'yes', 'cluster-port': await freePort() }),
      async (_, one) => {
        await one.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16383);
        await waitUntil('the slots', async () => String(await one.must('CLUSTER', 'INFO')).includes('state:ok'));
      },
    ],
    ['Raft', async () => ({ raft: 'yes', 'raft-port': await freePort() })],
  ];

  test.each(SETUPS)('pipelines run by shard with %s', async (_, options, prepare) => {
    const server = await start(await options());
    const clients = await connect(server, 2);
    await prepare?.(server, clients[0]);
    // A thread that is stopped in the middle of its work may find the input in two turns.
    await waitUntil('a common turn', () => interleaves(server, clients));
  });

  test('each client gets its own replies: in its database and protocol, with errors, long values and other commands', async () => {
    const server = await start({ appendonly: 'yes', appendfsync: 'always' });
    const commandsOf = (n: number): Command[] =>
      Array.from({ length: 50 }, (_, i): Command[] => [
        ['SET', `k${i}`, n],
        ['HSET', 'hash', i % 3, n],
        i === n ? ['LPOP', 'hash'] : ['HGETALL', 'hash'],
        i === n + 5 ? ['GET', 'long'] : ['GET', `k${i}`],
        i === n + 9 ? ['MGET', 'k0', 'k1'] : ['GET', 'missing'],
      ]).flat();
    const clients = await Promise.all(Array.from({ length: 40 }, (_, n) => server.connect(n % 2 === 0 ? 2 : 3)));
    const alone: Buffer[][] = [];
    const prepare = async (n: number, prefix: string): Promise<Command[]> => {
      await clients[n].must('SELECT', n % 16);
      await clients[n].must('SET', `${prefix}long`, 'x'.repeat(100_000));
      for (let i = 0; i < 4; i++) await clients[n].pipeline([['PING'], ['PING']]);
      return commandsOf(n).map(([name, key, ...rest]) => [name, prefix + key, ...rest]);
    };
    for (const [n, client] of clients.entries()) alone.push(await client.pipelineRaw(await prepare(n, `alone ${n}`)));
    const commands = await Promise.all(clients.map((_, n) => prepare(n, `together ${n}`)));
    const together = await inOneTurn(server, () => Promise.all(clients.map((one, n) => one.pipelineRaw(commands[n]))));
    expect(together.map((own) => Buffer.concat(own).toString())).toEqual(
      alone.map((own) => Buffer.concat(own).toString()),
    );
  });

  test('a client that ends its input at once gets all its replies', async () => {
    const server = await start();
    const clients = await connect(server, 3);
    const replies = await inOneTurn(server, () => {
      const sent = clients.map((one) => one.pipeline(ZIGZAG));
      for (const one of clients) one.end();
      return Promise.all(sent);
    });
    expect(replies.flat().sort()).toEqual([1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6]);
  });

  test('a slow script holds back no other pipeline, and hears SCRIPT KILL of its own turn', async () => {
    const server = await start({ 'busy-reply-threshold': 10 });
    const [one, looping, other, killer] = await connect(server, 4);
    const loop = () =>
      looping.pipeline([
        ['GET', LEFT],
        ['GET', RIGHT],
        ['EVAL', 'while true do end', 0],
      ]);
    const [script, pipelines] = await inOneTurn(server, () => {
      const first = one.pipeline(ZIGZAG);
      return [loop(), Promise.all([first, other.pipeline([...ZIGZAG, ['PING']])])] as const;
    });
    await pipelines;
    await waitUntil('the kill', async () => (await killer.call('SCRIPT', 'KILL')) === 'OK');
    expect((await script)[2]).toBeInstanceOf(ReplyError);
    // The order of the reads is not certain, so SCRIPT KILL may also come too early.
    await waitUntil('a kill in the same turn', async () => {
      const [killed, kill] = await inOneTurn(server, () => [loop(), killer.call('SCRIPT', 'KILL')] as const);
      const isHeard = (await kill) === 'OK';
      if (!isHeard) await waitUntil('the kill', async () => (await killer.call('SCRIPT', 'KILL')) === 'OK');
      await killed;
      return isHeard;
    });
  });

  test('after a pipeline has served a blocked client, its next write still invalidates the cache of that client', async () => {
    const server = await start();
    const [waiter, writer] = [await server.connect(3), await server.connect()];
    await waiter.must('CLIENT', 'TRACKING', 'ON', 'NOLOOP');
    // Both commands share a hold only if the clock has not moved.
    for (let round = 1; round <= 20; round++) {
      await waiter.must('GET', '{a}key');
      const popped = waiter.must('BLPOP', '{a}list', 0);
      await waitUntil('the block', async () => String(await writer.must('INFO')).includes('blocked_clients:1'));
      await writer.pipeline([
        ['LPUSH', '{a}list', 'x'],
        ['SET', '{a}key', round],
      ]);
      await popped;
      await waitUntil('the invalidation', () => waiter.pushes.length === round);
    }
  });

  test('a client whose replies pass its limit is closed, and the others are served', async () => {
    const server = await start({ 'client-output-buffer-limit': ['normal', 50_000, 0, 0] });
    const [greedy, one, other] = await connect(server, 3);
    await (await server.connect()).must('SET', 'long', 'x'.repeat(60_000));
    const [lost, served] = await inOneTurn(
      server,
      () =>
        [
          greedy
            .pipeline([
              ['GET', LEFT],
              ['GET', 'long'],
              ['GET', LEFT],
            ])
            .catch(() => 'closed'),
          Promise.all([one.pipeline(ZIGZAG), other.pipeline(ZIGZAG)]),
        ] as const,
    );
    expect([await lost, (await served).flat().sort()]).toEqual(['closed', [1, 1, 2, 2, 3, 3, 4, 4]]);
  });
});
