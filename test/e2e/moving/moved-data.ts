/**
 * Servers and data for the tests that migrate into and out of Skein, and a data comparison that shares no code with
 * `skein migrate`.
 */
import { once } from 'node:events';
import net from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { fill } from '../../compat/sample-values.ts';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { referenceServer, type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';

export interface PeerKind {
  readonly name: string;
  readonly command: ServerCommand;
  readonly dialect: string;
  readonly hasFieldExpiry: boolean;
}

const installed = (name: 'redis-8.8' | 'valkey-9.1'): ServerCommand =>
  referenceServer(name) ?? { ...STOCK, program: name };
export const REDIS_7: PeerKind = { name: 'Redis 7.0', command: STOCK, dialect: 'redis-7', hasFieldExpiry: false };
export const REDIS_8: PeerKind = {
  name: 'Redis 8.8',
  command: installed('redis-8.8'),
  dialect: 'redis-8',
  hasFieldExpiry: true,
};
export const VALKEY: PeerKind = {
  name: 'Valkey 9.1',
  command: installed('valkey-9.1'),
  dialect: 'valkey-9',
  hasFieldExpiry: true,
};
export const PEERS = [REDIS_7, REDIS_8, VALKEY];
export const PEER_PROGRAMS = PEERS.map(({ command }) => command.program);

const FAR = 4e12;
const LIBRARY = "#!lua name=kept\nredis.register_function('seven', function() return 7 end)";
const KEYS_PER_SCRIPT = 20_000;
/** Four keys in five are strings, some of them with an expiry time. */
const MANY_KEYS = `for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key, kind = 'key:' .. i, i % 20
  if kind == 0 then redis.call('HSET', key, 'name', 'n' .. i, 'age', i)
  elseif kind == 1 then redis.call('RPUSH', key, 'first', i)
  elseif kind == 2 then redis.call('SADD', key, 'member', i)
  elseif kind == 3 then redis.call('ZADD', key, i / 8, 'member', 1, i)
  elseif kind < 7 then redis.call('SET', key, i, 'PXAT', '${FAR}')
  else redis.call('SET', key, 'value ' .. i) end
end`;

export const urlOf = ({ port }: ServerProcess): string => `redis://127.0.0.1:${port}`;

/** Runs a `skein` subcommand, such as `migrate`. `text` is its stdout followed by its stderr. */
export async function skein(...args: string[]): Promise<{ code: number | null; text: string }> {
  const { code, stdout, stderr } = await run(SKEIN.program, [...SKEIN.args, ...args]);
  return { code, text: stdout + stderr };
}

/**
 * Starts a proxy to the server and returns the proxy's port. Before forwarding client data that contains `word`, the
 * proxy awaits `interfere`.
 */
export async function relayTo(
  { port }: ServerProcess,
  word: string,
  interfere: () => Promise<unknown>,
): Promise<number> {
  const relay = net.createServer((client) => {
    const server = net.connect(port, '127.0.0.1');
    server.on('error', () => {}).pipe(client);
    client.on('error', () => {}).on('close', () => server.destroy());
    client.on('data', async (bytes: Buffer) => {
      client.pause();
      if (bytes.includes(word)) await interfere();
      server.write(bytes);
      client.resume();
    });
  });
  onTestFinished(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  return (relay.address() as net.AddressInfo).port;
}

/** Writes every type and encoding, a function, and `keys` small keys. */
export async function fillForMove(server: ServerProcess, keys: number, hasFieldExpiry: boolean): Promise<void> {
  await fill(server);
  const client = await server.connect();
  await client.must('FUNCTION', 'LOAD', LIBRARY);
  await client.must('SET', '\x00\xff\r\n', 'a binary key');
  await client.must('HSET', 'timed', 'stays', 1, 'goes', 2);
  if (hasFieldExpiry) await client.must('HPEXPIREAT', 'timed', FAR, 'FIELDS', 1, 'goes');
  for (let first = 1; first <= keys; first += KEYS_PER_SCRIPT)
    await client.must('EVAL', MANY_KEYS, 0, first, Math.min(first + KEYS_PER_SCRIPT - 1, keys));
  client.close();
}

/**
 * Computes an order-independent checksum of the keys in KEYS, covering values, expiry times, consumer groups and
 * pending entries. DEBUG DIGEST omits the last three, and differs between the servers for scores and for hash fields
 * with an expiry time.
 */
const SUM_OF_KEYS = `local function hash(text) return tonumber(redis.sha1hex(text):sub(1, 8), 16) end
local function flat(value)
  if type(value) ~= 'table' then return type(value) == 'number' and string.format('%.17g', value) or tostring(value) end
  local parts = {}
  for i, part in ipairs(value) do parts[i] = flat(part) end
  return '(' .. table.concat(parts, ' ') .. ')'
end
local sum = 0
for _, key in ipairs(KEYS) do
  local kind = redis.call('TYPE', key).ok
  local function add(value) sum = sum + hash(key .. kind .. flat(value)) end
  local expiry = redis.call('PEXPIRETIME', key)
  if expiry ~= -1 then add(expiry) end
  if kind == 'string' then add(redis.call('GET', key))
  elseif kind == 'list' then add(redis.call('LRANGE', key, 0, -1))
  elseif kind == 'set' then for _, member in ipairs(redis.call('SMEMBERS', key)) do add(member) end
  elseif kind == 'zset' then
    local all = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
    for i = 1, #all, 2 do add({all[i], tonumber(all[i + 1])}) end
  elseif kind == 'hash' then
    local all = redis.call('HGETALL', key)
    for i = 1, #all, 2 do add({all[i], all[i + 1], ARGV[1] == 'true' and redis.call('HPEXPIRETIME', key, 'FIELDS', 1, all[i])}) end
  else
    add(redis.call('XRANGE', key, '-', '+'))
    for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do
      add({group[2], group[8]})
      for _, entry in ipairs(redis.call('XPENDING', key, group[2], '-', '+', 1000)) do add({group[2], entry[1], entry[2]}) end
    end
  end
end
return sum`;

/**
 * Returns the function libraries, and the key count and checksum of each database that the tests use. No client may
 * write during the call.
 */
export async function stateOf(server: ServerProcess, hasFieldExpiry: boolean): Promise<unknown[]> {
  const client = await server.connect();
  const state: unknown[] = [await client.must('FUNCTION', 'LIST', 'WITHCODE')];
  for (const db of [0, 5]) {
    const seen = new Set<string>();
    let [cursor, sum] = ['0', 0n];
    await client.must('SELECT', db);
    do {
      const [next, found] = (await client.must('SCAN', cursor, 'COUNT', 1000)) as [string, string[]];
      const keys = found.filter((key) => !seen.has(key) && seen.add(key));
      sum += BigInt(
        (await client.must('EVAL_RO', SUM_OF_KEYS, keys.length, ...keys, String(hasFieldExpiry))) as number,
      );
      cursor = next;
    } while (cursor !== '0');
    expect(seen.size).toBeGreaterThan(0);
    state.push(`${seen.size} keys: ${sum}`);
  }
  client.close();
  return state;
}

/** Sends numbered transactions that create, change and delete keys, until it is closed. */
export class Writer {
  acknowledged = 0;
  private readonly client: RespClient;
  private readonly ended: Promise<void>;

  private constructor(client: RespClient, last: number, hasFieldExpiry: boolean) {
    this.client = client;
    this.acknowledged = last;
    this.ended = this.write(hasFieldExpiry).catch((error) => {
      if (!(error instanceof ConnectionLost)) throw error;
    });
  }

  static async start(server: ServerProcess, hasFieldExpiry: boolean): Promise<Writer> {
    const client = await server.connect();
    await client.call('XGROUP', 'CREATE', 'hot:stream', 'group', '$', 'MKSTREAM');
    const writer = new Writer(client, Number(await client.must('GET', 'hot:count')), hasFieldExpiry);
    await writer.progress();
    return writer;
  }

  /** Waits for some more transactions. */
  async progress(): Promise<void> {
    const before = this.acknowledged;
    await waitUntil('more writes', () => this.acknowledged > before + 3);
  }

  close(): Promise<void> {
    this.client.close();
    return this.ended;
  }

  private async write(hasFieldExpiry: boolean): Promise<void> {
    for (let n = this.acknowledged + 1; ; n++) {
      const [lasting, expiring] = n % 2 === 0 ? ['stays', 'goes'] : ['goes', 'stays'];
      const fieldTimes = [
        ['HPEXPIREAT', 'hot:hash', FAR + n, 'FIELDS', 1, expiring],
        ['HPERSIST', 'hot:hash', 'FIELDS', 1, lasting],
      ];
      const replies = await this.client.pipeline([
        ['MULTI'],
        ['INCR', 'hot:count'],
        ['SET', `hot:${n}`, n],
        ['DEL', `hot:${n - 50}`, `key:${100 + n}`],
        ['SET', 'hot:mortal', 'x', 'PXAT', FAR + n],
        ['HINCRBY', 'hot:hash', expiring, 1],
        ...(hasFieldExpiry ? fieldTimes : []),
        ['XADD', 'hot:stream', `${n}-1`, 'n', n],
        ['XREADGROUP', 'GROUP', 'group', `consumer ${n % 3}`, 'STREAMS', 'hot:stream', '>'],
        ['XACK', 'hot:stream', 'group', `${n - 10 > 0 ? n - 10 : 0}-1`],
        ['EXEC'],
      ]);
      expect(replies.at(-1)).toEqual(expect.arrayContaining([n]));
      this.acknowledged = n;
      await pauseFor(5);
    }
  }
}
