/**
 * Tests every state in which a command waits against every way in which its client can disconnect
 * (rule "a disconnect cancels only blocked commands"). The states that Redis also has run against Redis as well.
 */
import { once } from 'node:events';
import net from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { freePort, type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { connectTls, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { ClientGroup, PATIENT } from '../raft/client-group.ts';

const REDIS = referenceServer('redis-8.8');
const ENDINGS = ['close', 'reset', 'half-close'] as const;
const INCREMENTS = 1000;
const MAX_CLIENTS = 12;
const servers = new ServerGroup();
const group = new ClientGroup();

interface Target {
  /** The server that runs the commands, and the server to which the client connects. */
  readonly server: ServerProcess;
  readonly entry: ServerProcess;
  readonly protocol: 'tcp' | 'tls' | 'http';
  readonly port: number;
}

let target: Target;
/** Connections to `target.server` and `target.entry`. */
let admin: RespClient;
let observer: RespClient;

// The keys share a hash tag, so that they are in one shard.
const parse = (text: string): Command[] => text.split('; ').map((line) => line.replaceAll('@', '{t}').split(' '));
const run = (text: string) => admin.pipeline(parse(text));
const increments = (count: number): string => Array(count).fill('INCR @after').join('; ');
const untilInfo = (field: string, isMet: (value: number) => boolean): Promise<void> =>
  waitUntil(field, async () => isMet(await infoNumber(admin, field)));

/** A client that reads its replies only after a half-close. */
async function connect() {
  const tcp = net.connect({ port: target.port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
  await once(tcp, 'connect');
  const socket = target.protocol === 'tls' ? (await connectTls(0, { socket: tcp })).on('error', () => {}) : tcp;
  // A connection to another port of the server can have the same local port.
  const address = ` addr=127.0.0.1:${tcp.localPort} laddr=127.0.0.1:${target.port} `;
  const closed = new Promise((resolve) => socket.on('close', resolve));
  const write = (bytes: Buffer | string) => new Promise((resolve) => socket.write(bytes, resolve));
  const send = (text: string) => write(encode(parse(text)));
  await Promise.all([send('PING'), once(socket, 'data')]);
  let received = '';
  socket.pause().on('data', (bytes) => (received += bytes));
  return {
    write,
    send,
    async leave(ending: (typeof ENDINGS)[number]): Promise<void> {
      if (ending === 'half-close') return new Promise((resolve) => socket.resume().end(resolve));
      if (ending === 'reset') tcp.resetAndDestroy();
      socket.destroy();
      await closed;
    },
    /** Waits until the server has removed the client. Returns the replies that the client has read. */
    async untilRemoved(): Promise<string> {
      await waitUntil('no client', async () => !String(await observer.must('CLIENT', 'LIST')).includes(address));
      await closed;
      return received;
    },
  };
}

function encode(commands: Command[]): Buffer | string {
  if (target.protocol !== 'http') return Buffer.concat(commands.map(frame));
  const body = JSON.stringify(commands);
  const headers = `Host: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
  return `POST /pipeline HTTP/1.1\r\n${headers}\r\n\r\n${body}`;
}

/** Begins a wait, and returns the function that ends it. */
type Wait = () => Promise<() => Promise<unknown>>;

const pauseAt = async (client: RespClient): ReturnType<Wait> => {
  await client.must('CLIENT', 'PAUSE', 600_000, 'WRITE');
  return () => client.must('CLIENT', 'UNPAUSE');
};
const pause: Wait = () => pauseAt(admin);
const noWait: Wait = async () => async () => {};

const emptyQueue: Wait = async () => {
  await run('DEL @jobs');
  return () => run('RPUSH @jobs job');
};

/** Locks the queue with a MIGRATE whose target does not reply. */
const keyLock: Wait = async () => {
  const silent = net.createServer().listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const mover = await target.server.connect();
  const moved = mover.call('MIGRATE', '127.0.0.1', (silent.address() as net.AddressInfo).port, '{t}jobs', 0, 600_000);
  const [link] = await once(silent, 'connection');
  return async () => {
    silent.close();
    link.destroy();
    await moved;
    mover.close();
  };
};

/** Overwrites values during a slow snapshot until writes wait for snapshot memory. */
const snapshotMemory: Wait = async () => {
  await run('DEBUG POPULATE 400 key 10000; CONFIG SET rdb-key-save-delay 100000000; BGSAVE');
  const writer = await target.server.connect();
  const written = writer.pipeline(Array.from({ length: 400 }, (_, i) => ['SETRANGE', `key:${i}`, 0, 'y'.repeat(9000)]));
  await untilInfo('snapshot_waiting_writes', (count) => count > 0);
  return async () => {
    await run('CONFIG SET rdb-key-save-delay 0');
    await written;
    writer.close();
    await untilInfo('rdb_bgsave_in_progress', (count) => count === 0);
  };
};

/** Stops the process, so that the server finds the commands and the disconnect at the same time. */
const stoppedProcess: Wait = async () => {
  target.entry.signal('SIGSTOP');
  return async () => target.entry.signal('SIGCONT');
};

/** `all`: also Redis. `skein`: every Skein server. `standalone`: Skein without Raft. */
type Scope = 'all' | 'skein' | 'standalone';
type Row = readonly [title: string, scope: Scope, wait: Wait, commands: string];

/** A disconnect cancels these commands and all later commands. */
const CANCELLED: readonly Row[] = [
  ['BRPOP on an empty list', 'all', emptyQueue, 'BRPOP @jobs 0'],
  ['XREAD on an empty stream', 'all', noWait, 'XREAD BLOCK 0 STREAMS @stream $'],
  ['WAIT without replicas', 'all', noWait, 'WAIT 9 0'],
  ['BRPOP in a pause', 'all', pause, 'BRPOP @jobs 0'],
  ['RPOP in a pause', 'all', pause, 'RPOP @jobs'],
  ['RPOP in a pause of the node of its client', 'all', () => pauseAt(observer), 'RPOP @jobs'],
  ['a script in a pause', 'all', pause, "EVAL redis.call('rpop',KEYS[1]) 1 @jobs"],
  ['a transaction in a pause', 'all', pause, 'MULTI; RPOP @jobs; EXEC'],
  ['a long pipeline in a pause', 'all', pause, `RPOP @jobs; SET @long ${'x'.repeat(700_000)}`],
  ['BRPOP on a locked key', 'standalone', keyLock, 'BRPOP @jobs 0'],
  ['BRPOP that waits for snapshot memory', 'standalone', snapshotMemory, 'BRPOP @jobs 0'],
];

/** These commands and all later commands run, although their client has disconnected. */
const COMPLETED: readonly Row[] = [
  ['a pipeline', 'skein', noWait, 'RPOP @jobs'],
  ['a pipeline that the server has not read yet', 'all', stoppedProcess, 'RPOP @jobs'],
  ['a pipeline with unread replies', 'all', noWait, `RPOP @jobs; SETRANGE @long 9000000 x; GET @long; GET @long`],
  ['a pipeline that exceeds the time of a batch', 'all', noWait, 'RPOP @jobs; DEBUG SLEEP 0.02'],
  ['SAVE', 'all', noWait, 'RPOP @jobs; SAVE'],
  ['a command with steps', 'skein', noWait, 'RPOP @jobs; FT.CREATE i SCHEMA f TEXT; FT.SEARCH i *'],
  ['RPOP on a locked key', 'standalone', keyLock, 'RPOP @jobs'],
  ['RPOP that waits for snapshot memory', 'standalone', snapshotMemory, 'RPOP @jobs'],
];

/** Returns the length of the queue, and the number of commands that have run after the waiting command. */
async function outcome(): Promise<number[]> {
  return (await run('LLEN @jobs; INCRBY @after 0')).map(Number);
}

/** Gives the workers several event loop turns in which they can notice a disconnect. */
async function passTurns(): Promise<void> {
  for (let turn = 0; turn < 5; turn++) await Promise.all([admin.must('PING'), observer.must('PING')]);
}

function testTable(scopes: readonly Scope[], start: () => Promise<Target>, isHttp = false): void {
  const rowsOf = (rows: readonly Row[]) => rows.filter(([, scope]) => scopes.includes(scope));
  const isSkein = scopes.includes('skein');
  beforeAll(async () => {
    target = await start();
    admin = await target.server.connect();
    observer = await target.entry.connect();
    await observer.must('CONFIG', 'SET', 'maxclients', MAX_CLIENTS);
  });
  beforeEach(async () => void (await run('CLIENT UNPAUSE; FLUSHALL; RPUSH @jobs job')));
  afterAll(async () => void (await Promise.all([servers.removeAll(), group.removeAll()])));

  describe.each(ENDINGS)('a %s', (ending) => {
    test.each(rowsOf(CANCELLED))('cancels %s', async (_title, _scope, wait, commands) => {
      const client = await connect();
      const endWait = await wait();
      await client.send(`${commands}; INCR @after`);
      await passTurns();
      await client.leave(ending);
      await client.untilRemoved().finally(endWait);
      expect(await outcome()).toEqual([1, 0]);
    });

    test.each(rowsOf(COMPLETED))('does not cancel %s', async (_title, _scope, wait, commands) => {
      // Redis runs only the 16 KiB that it has read when it fails to send a reply.
      const count = isSkein ? INCREMENTS : 400;
      const client = await connect();
      const endWait = await wait();
      await client.send(`${commands}; ${increments(count)}`);
      await client.leave(ending);
      if (wait !== stoppedProcess) await passTurns();
      await endWait();
      const replies = await client.untilRemoved();
      expect(await outcome()).toEqual([0, count]);
      if (ending === 'half-close' && isSkein && target.protocol !== 'http')
        expect(replies.slice(-7)).toBe(`:${count}\r\n`);
    });

    test('frees the maxclients slot of a paused client', async () => {
      const unpause = await pause();
      for (let i = 0; i < MAX_CLIENTS; i++) {
        const client = await connect();
        await client.send('INCR @after');
        await client.leave(ending);
        await client.untilRemoved();
      }
      await unpause();
      expect(await outcome()).toEqual([1, 0]);
    });

    test('does not cancel the commands before a blocked command', async () => {
      const client = await connect();
      const endWait = await stoppedProcess();
      await client.send(`${increments(400)}; BRPOP @empty 0; RPOP @jobs`);
      await client.leave(ending);
      await endWait();
      const replies = await client.untilRemoved();
      expect(await outcome()).toEqual([1, 400]);
      if (ending === 'half-close' && target.protocol !== 'http') expect(replies.slice(-6)).toBe(':400\r\n');
    });

    if (!isHttp)
      test('cancels a blocked command that is followed by a protocol error', async () => {
        const client = await connect();
        const refill = await emptyQueue();
        await client.write('BRPOP {t}jobs 0\r\n*1\r\nx\r\n');
        await untilInfo('blocked_clients', (count) => count === 1);
        await client.leave(ending);
        await client.untilRemoved().finally(refill);
        expect(await outcome()).toEqual([1, 0]);
      });

    if (!scopes.includes('standalone')) return;

    test.each([
      ['a locked key', keyLock],
      ['snapshot memory', snapshotMemory],
    ])('cancels BRPOP behind a command that waits for %s', async (_title, wait) => {
      const client = await connect();
      const endWait = await wait();
      await client.send('RPUSH @jobs next; BRPOP @jobs 0; INCR @after');
      await passTurns();
      await client.leave(ending);
      await passTurns();
      await endWait();
      await client.untilRemoved();
      expect(await outcome()).toEqual([2, 0]);
    });

    test('does not cancel commands that arrive during a wait, beyond those that the server reads ahead', async () => {
      const client = await connect();
      const unlock = await keyLock();
      // HTTP clients do not pipeline requests.
      const parts = [`RPOP @jobs; SET @long ${'x'.repeat(70_000)}`, increments(100), increments(100)];
      for (const part of target.protocol === 'http' ? [parts.join('; ')] : parts) {
        await client.send(part);
        await passTurns();
      }
      await client.leave(ending);
      await unlock();
      await client.untilRemoved();
      expect(await outcome()).toEqual([0, 200]);
    });

    test('cancels a command that waits for a locked key when CLIENT PAUSE begins, on any worker', async () => {
      const clients = [await connect(), await connect(), await connect()];
      const unlock = await keyLock();
      for (const client of clients) await client.send('INCR @before; RPOP @jobs; INCR @after');
      await waitUntil('the first commands', async () => (await run('GET @before'))[0] === '3');
      const unpause = await pause();
      await unlock();
      for (const client of clients) await client.leave(ending);
      await Promise.all(clients.map((client) => client.untilRemoved())).finally(unpause);
      expect(await outcome()).toEqual([1, 0]);
    });
  });
}

async function startSkein(protocol: Target['protocol'], settings: Options): Promise<Target> {
  const ports = { ...(await tlsOptions()), 'http-port': await freePort() };
  const common = { 'enable-debug-command': 'yes', workers: 2, shards: 2, 'snapshot-memory': '1mb' };
  const server = await servers.start({ command: SKEIN, options: { ...common, ...ports, ...settings } });
  return { server, entry: server, protocol, port: protocol === 'tcp' ? server.port : ports[`${protocol}-port`] };
}

describe.skipIf(REDIS === null)('Redis', () => {
  testTable(['all'], async () => {
    const server = await servers.start({ command: REDIS!, options: { 'enable-debug-command': 'yes' } });
    return { server, entry: server, protocol: 'tcp', port: server.port };
  });
});

describe.each<[Target['protocol'], Options]>([
  ['tcp', { 'io-backend': 'node' }],
  ['tcp', { 'io-backend': 'auto' }],
  ['tcp', { 'cross-shard': 'ring', appendonly: 'yes', appendfsync: 'always' }],
  ['tls', { 'io-backend': 'node' }],
  ['tls', { 'io-backend': 'auto' }],
  ['http', {}],
])('%s with %j', (protocol, settings) => {
  testTable(['all', 'skein', 'standalone'], () => startSkein(protocol, settings), protocol === 'http');
});

describe('a Raft follower', () => {
  testTable(['all', 'skein'], async () => {
    const options = { ...PATIENT, 'raft-election-timeout': 10_000 };
    const server = await group.add(options);
    const entry = await group.add(options);
    await group.untilVoters(2);
    return { server, entry, protocol: 'tcp', port: entry.port };
  });
});

test('the commands of an in-process connection run after the connection is destroyed', async () => {
  await using server = await createServer({ port: false });
  const stream = server.connect();
  const commands = parse(`FT.CREATE i SCHEMA f TEXT; FT.SEARCH i *; ${increments(INCREMENTS)}`);
  stream.write(Buffer.concat(commands.map(frame)));
  stream.destroy();
  await waitUntil('all increments', () => server.db.get('{t}after') === String(INCREMENTS));
});
