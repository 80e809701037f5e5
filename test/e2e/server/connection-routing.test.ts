/** Tests which worker serves a connection, and which state a connection keeps when it moves to another worker. */
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { type Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { NO_MOVES } from './no-moves.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Makes the server always see idle cores, because other tests in the same run keep the real cores busy. */
const IDLE_CORES = {
  file: 'src/env/available-cpu.ts',
  text: 'if (before === null) return { idle: 0, own: 0 };',
  replacement: 'return { idle: 4, own: 4 };',
};

/** Starts a server. The `admin` client uses the Unix socket, so it never moves between workers. */
async function start(options: Options = {}, other: Partial<StartOptions> = {}) {
  const threads = { workers: 2, 'min-workers': 2 };
  const skeinOptions = { ...threads, shards: 2, 'enable-debug-command': 'yes', unixsocket: 'admin.sock', ...options };
  const server = await servers.start({ command: SKEIN, skeinOptions, ...other });
  const admin = await RespClient.connect(join(server.directory, 'admin.sock'));
  const info = async (field: string): Promise<number> =>
    Number(new RegExp(`\\b${field}:([\\d.]+)`).exec(String(await admin.must('INFO')))![1]);
  const reaches = (field: string, value: number): Promise<void> =>
    waitUntil(`${field} is ${value}`, async () => (await info(field)) === value);
  return { server, admin, info, reaches };
}

async function clientAfter(server: ServerProcess, ...commands: Command[]): Promise<RespClient> {
  const client = await server.connect();
  for (const command of [['PING'], ...commands]) await client.must(...command);
  return client;
}

/** Each client repeats its commands until `done` has settled. */
async function workUntil(done: Promise<void>, work: [RespClient, Command[]][]): Promise<void> {
  let isDone = false;
  const working = work.map(async ([client, commands]) => {
    while (!isDone) await client.pipeline(commands);
  });
  await Promise.all([done.finally(() => (isDone = true)), ...working]);
}

test('a connection keeps its id, user, name, database, protocol and flags, and CLIENT KILL finds it', async () => {
  const { server, admin, info, reaches } = await start();
  await admin.must('ACL', 'SETUSER', 'ann', 'on', '>secret', '~a*', '+@all');
  const hello = ['HELLO', 3, 'AUTH', 'ann', 'secret', 'SETNAME', 'mover'];
  const client = await clientAfter(server, hello, ['SELECT', 5], ['CLIENT', 'NO-TOUCH', 'ON'], ['SET', 'a', 1]);
  const state = async (): Promise<string> => {
    const replies = await client.pipelineRaw([
      ['CLIENT', 'INFO'],
      ['CLIENT', 'GETNAME'],
      ['MGET', 'a', 'a2'],
      ['GET', 'b'],
    ]);
    return replies.join('').replace(/^=\d+| (fd|age|idle|cmd|tot-net-in|tot-net-out|tot-cmds)=\S+/g, '');
  };
  const before = await state();
  expect(before).toMatch(/user=ann.*NOPERM/s);
  await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
  await reaches('connection_moves', 1);
  expect(await state()).toBe(before);
  expect([await info('worker0_clients'), await info('worker1_clients'), await info('fixed_clients')]).toEqual([
    1, 1, 1,
  ]);
  expect(await admin.must('CLIENT', 'KILL', 'USER', 'ann')).toBe(1);
  await client.closed;
  await reaches('worker1_clients', 0);
});

test('a move does not authenticate an unauthenticated connection', async () => {
  const { server, admin, reaches } = await start();
  await admin.must('CONFIG', 'SET', 'requirepass', 'secret');
  const client = await server.connect();
  await client.call('PING');
  await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
  await reaches('connection_moves', 1);
  await expect(client.must('GET', 'a')).rejects.toThrow('NOAUTH');
});

test('a connection moves only when it has no state tied to its worker', async () => {
  const { server, admin, info, reaches } = await start();
  const target = await clientAfter(server);
  await clientAfter(server, ['CLIENT', 'TRACKING', 'ON', 'REDIRECT', Number(await target.must('CLIENT', 'ID'))]);
  await clientAfter(server, ['SUBSCRIBE', 'news']);
  await clientAfter(server, ['MONITOR']);
  const queuing = await clientAfter(server, ['MULTI']);
  const watching = await clientAfter(server, ['WATCH', 'a']);
  const blocked = (await clientAfter(server)).call('BLPOP', 'list', 0);
  const partial = await clientAfter(server);
  partial.send('PING\r\n*1\r\n$4\r\nPI');
  await partial.nextReply();
  await reaches('blocked_clients', 1);
  // Add one stateless client on each worker. Once both have moved, each worker has also tried to move its other
  // clients.
  const plain = [await clientAfter(server), await clientAfter(server)];
  await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
  await reaches('connection_moves', 2);
  for (const client of plain) await client.must('PING');
  expect(await info('connection_moves')).toBe(2);
  const endings = [
    () => queuing.must('EXEC'),
    () => watching.must('UNWATCH'),
    () => admin.must('RPUSH', 'list', 'x'),
    () => partial.send('NG\r\n'),
  ];
  for (const [i, end] of endings.entries()) {
    await end();
    await reaches('connection_moves', 3 + i);
  }
  expect([await blocked, String(await partial.nextReply())]).toEqual([['list', 'x'], '+PONG\r\n']);
});

test('clients that are killed or disconnect during a move are not counted any more', async () => {
  const { server, admin, reaches } = await start();
  for (let round = 0; round < 20; round++) {
    const clients = await Promise.all(Array.from({ length: 10 }, () => clientAfter(server)));
    await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
    if (round % 2 === 0) expect(await admin.must('CLIENT', 'KILL', 'TYPE', 'normal')).toBe(10);
    else for (const client of clients) client.close();
    await Promise.all(clients.map((client) => client.closed));
    await reaches('connected_clients', 1);
  }
  await reaches('worker0_clients', 1);
  await reaches('worker1_clients', 0);
});

test('connections move to the owners of their keys', async () => {
  const { server, admin, info, reaches } = await start({ 'connection-routing': 'slot', 'cross-shard': 'ring' });
  // Each client starts on the worker that does not own its key: the first client is on worker 0, and key `a` is in
  // shard 1.
  const work: [RespClient, Command[]][] = [];
  for (const key of ['a', 'b']) work.push([await clientAfter(server), new Array(32).fill(['INCR', key])]);
  await work[0][0].must('INCR', 'a');
  expect(await info('owner_commands_perc')).toBe(0);
  const areAtHome = async (): Promise<boolean> => {
    await admin.must('CONFIG', 'RESETSTAT');
    for (const [client, commands] of work) await client.pipeline(commands);
    return (await info('owner_commands_perc')) === 100;
  };
  // Poll with pauses, because a busy worker would not accept another connection.
  await waitUntil('both are at home', areAtHome, undefined, 50);
  await reaches('worker1_clients', 1);
});

test('one worker serves a light load, and takes over the connections of the others', async () => {
  const { server, admin, info, reaches } = await start({ 'connection-routing': 'slot' });
  const clients = await Promise.all(Array.from({ length: 6 }, () => clientAfter(server)));
  expect(await info('worker1_clients')).toBe(0);
  await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
  await waitUntil('they have left', async () => (await info('connection_moves')) >= 6);
  await waitUntil('they are back', async () => {
    for (const client of clients) await client.must('PING');
    return (await info('worker1_clients')) === 0;
  });
  await reaches('serving_workers', 1);
});

test('if connections cannot move, all workers serve clients', async () => {
  const { server, admin, info } = await start({ 'connection-routing': 'slot' }, planted([NO_MOVES]));
  const clients = [await clientAfter(server), await clientAfter(server)];
  await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
  for (const client of clients) await client.must('PING');
  const fields = ['worker1_clients', 'fixed_clients', 'serving_workers', 'connection_moves'];
  expect(await Promise.all(fields.map(info))).toEqual([1, 3, 2, 0]);
});

test('a busy worker gives connections to a new one if a core is idle', async () => {
  const { server, info } = await start({ 'connection-routing': 'slot', 'min-workers': 1 }, planted([IDLE_CORES]));
  const clients = await Promise.all(Array.from({ length: 4 }, () => clientAfter(server)));
  await workUntil(
    waitUntil('worker 1 serves', async () => (await info('workers')) === 2 && (await info('worker1_clients')) > 0),
    clients.map((client) => [client, new Array(20).fill(['DEBUG', 'SLEEP', 0.005])]),
  );
});

test('by default, load moves connections between workers, and their commands wait for busy latches', async () => {
  const options = { save: '', appendonly: 'no' };
  const { server, admin, info } = await start({}, { ...planted([IDLE_CORES]), hasDefaults: true, options });
  expect(await admin.must('CONFIG', 'GET', 'connection-routing')).toEqual(['connection-routing', 'slot']);
  // BITCOUNT on these bitmaps holds a latch for longer than another worker spins for it. Different workers own the two
  // keys.
  for (const key of ['a', 'b']) await admin.must('SETBIT', key, 2 ** 25, 1);
  const clients = await Promise.all(Array.from({ length: 4 }, () => clientAfter(server)));
  const counts = async () => [await info('connection_moves'), await info('latch_waits')];
  // On an overloaded machine, the setup above can make worker 0 look busy, so that connections are already spread. They
  // return to worker 0 under a light load. The counts are read first, so that every move away from it comes after them.
  let before: number[] = [];
  const areGathered = async (): Promise<boolean> => {
    for (const client of clients) await client.must('PING');
    before = await counts();
    return (await info('worker1_clients')) === 0;
  };
  await waitUntil('worker 0 serves all clients', areGathered, undefined, 50);
  let isDone = false;
  const working = clients.map(async (client) => {
    while (!isDone) expect(await client.pipeline([...'abab'].map((key) => ['BITCOUNT', key]))).toEqual([1, 1, 1, 1]);
  });
  const haveRisen = waitUntil('both have risen', async () => (await counts()).every((count, i) => count > before[i]));
  await Promise.all([haveRisen.finally(() => (isDone = true)), ...working]);
});
