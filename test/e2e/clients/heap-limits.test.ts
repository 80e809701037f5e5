/** With a small heap, a client that makes any structure grow gets an error, and other clients are still served. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from '../http/http-server.ts';

const servers = new HttpServers();
let server: HttpServer;
const opened: RespClient[] = [];

beforeAll(async () => {
  server = await servers.start({ nodeOptions: ['--max-old-space-size=96'], skeinOptions: { workers: 1 } });
});
afterEach(async () => {
  const bystander = await connect(3);
  const replies = await bystander.pipeline([['WATCH', 'k'], ['MULTI'], ['SUBSCRIBE', 'c'], ['DISCARD']]);
  expect(replies).toEqual(['OK', 'OK', 'QUEUED', 'OK']);
  for (const client of opened.splice(0)) client.close();
});
afterAll(() => servers.removeAll());

async function connect(resp: 2 | 3 = 2): Promise<RespClient> {
  const client = await server.process.connect(resp);
  opened.push(client);
  return client;
}

let serial = 0;
const names = (count: number, bytes: number): string[] =>
  Array.from({ length: count }, () => `${serial++}:`.padEnd(bytes, 'x'));

/**
 * Repeats a command that retains about 1 MB until it fails with OOM, and returns the number of successful calls. Throws
 * after 40 calls, which exceed the whole budget.
 */
async function fill(client: RespClient, make: () => Command): Promise<number> {
  for (let round = 0; round < 40; round++) {
    client.send(Buffer.concat([frame(make()), frame(['ECHO', 'end'])]));
    let hasFailed = false;
    for (let reply = ''; !reply.includes('end'); reply = String(await client.nextReply()))
      hasFailed ||= reply.startsWith('-OOM');
    client.pushes.length = 0;
    if (hasFailed) return round;
  }
  throw new Error('the server has set no limit');
}

test.each<[string, () => Command]>([
  ['SUBSCRIBE', () => ['SUBSCRIBE', ...names(2000, 8)]],
  ['PSUBSCRIBE', () => ['PSUBSCRIBE', ...names(50, 10_000)]],
  ['SSUBSCRIBE', () => ['SSUBSCRIBE', ...names(50, 10_000)]],
  ['WATCH', () => ['WATCH', ...names(100, 10_000)]],
  ['PREFIX', () => ['CLIENT', 'TRACKING', 'ON', 'BCAST', ...names(50, 10_000).flatMap((name) => ['PREFIX', name])]],
])('%s has a limit for each client and for all, and RESET gives the memory back', async (_, make) => {
  const [first, second, third] = [await connect(3), await connect(3), await connect(3)];
  const rounds = await fill(first, make);
  expect(rounds).toBeGreaterThan(5);
  expect(await fill(second, make)).toBeLessThan(rounds);
  expect(await fill(third, make)).toBeLessThan(2);
  for (const client of [first, second, third]) await client.must('RESET');
  await first.must('HELLO', 3);
  expect(await fill(first, make)).toBe(rounds);
  await first.must('RESET');
});

test('a transaction that exceeds its memory limit gets an OOM error', async () => {
  const client = await connect();
  client.send(`MULTI\r\n${'PING\r\n'.repeat(330_000)}`);
  let reply = '+';
  for (let i = 0; i <= 330_000 && reply.startsWith('+'); i++) reply = String(await client.nextReply());
  expect(reply).toMatch(/^-OOM not enough memory to queue another command/);
});

test('a client that exceeds the tracking limit gets a message to flush its cache, and is tracked again', async () => {
  const [client, writer] = [await connect(3), await connect()];
  await client.must('CLIENT', 'TRACKING', 'ON');
  await client.must('EXISTS', ...names(40_000, 8));
  await waitUntil('the invalidation', () => JSON.stringify(client.pushes).includes('["invalidate",null]'));
  await client.must('GET', 'cached');
  await writer.must('SET', 'cached', 1);
  await waitUntil('the next invalidation', () => JSON.stringify(client.pushes).includes('cached'));
});

test.each<[string, () => Command, RegExp]>([
  ['a name', () => ['CLIENT', 'SETNAME', 'x'.repeat(1025)], /longer than 1024/],
  ['a name in HELLO', () => ['HELLO', 2, 'SETNAME', 'x'.repeat(1025)], /longer than 1024/],
  ['the name of a library', () => ['CLIENT', 'SETINFO', 'LIB-NAME', 'x'.repeat(1025)], /longer than 1024/],
  ['arguments that become strings', () => ['CONFIG', 'GET', ...names(60, 500_000)], /^OOM/],
  ['patterns of SORT', () => ['SORT', 'k', ...new Array(60_000).fill('GET')], /^OOM/],
])('exceeding the limit on %s is an error', async (_, make, error) => {
  const reply = await (await connect()).call(...make());
  expect(reply instanceof ReplyError && reply.message).toMatch(error);
});

test('the inputs of ZUNION have a limit, and those within it fit into the heap', async () => {
  const client = await connect();
  const union = (keys: number) => {
    client.send(`*${keys + 2}\r\n$6\r\nZUNION\r\n$${`${keys}`.length}\r\n${keys}\r\n${'$1\r\nz\r\n'.repeat(keys)}`);
    return client.nextReply();
  };
  expect(String(await union(100_000))).toMatch(/^-OOM the command needs more memory/);
  expect(String(await union(98_000))).toBe('*0\r\n');
});

test('the matches of a JSON path have a limit, and those within it fit into the heap', async () => {
  const client = await connect();
  const deep = `${'['.repeat(100)}1${']'.repeat(100)}`;
  await client.must('JSON.SET', 'flat', '$', `[${'1,'.repeat(999_999)}1]`);
  await client.must('JSON.SET', 'deep', '$', `[${new Array(20_000).fill(deep)}]`);
  expect(String(await client.callRaw(['JSON.NUMINCRBY', 'flat', '$[*]', 1]))).toMatch(
    /^-OOM the command needs more memory/,
  );
  expect(String(await client.callRaw(['JSON.TYPE', 'deep', `$[*]${'[0]'.repeat(100)}`]))).toMatch(
    /^-OOM the command needs more memory/,
  );
  expect(await client.must('JSON.NUMINCRBY', 'flat', '$[:33000]', 1)).toMatch(/^\[2,2,/);
  const triples = new Array(20_000).fill(['flat', '$', 1]).flat();
  expect(String(await client.callRaw(['JSON.MSET', ...triples]))).toMatch(/^-OOM the command needs more memory/);
});

test('MIGRATE gets an OOM error if its key names need too much memory', async () => {
  const client = await connect();
  const [key] = names(1, 500_000);
  await client.must('SET', key, 1);
  const reply = await client.callRaw(['MIGRATE', '127.0.0.1', 1, '', 0, 100, 'KEYS', ...new Array(60).fill(key)]);
  expect(String(reply)).toMatch(/^-OOM the command needs more memory/);
});

test('CLIENT LIST ID gets an OOM error if one id is repeated 80,000 times', async () => {
  const client = await connect();
  const ids = new Array(80_000).fill(await client.must('CLIENT', 'ID'));
  expect(String(await client.callRaw(['CLIENT', 'LIST', 'ID', ...ids]))).toMatch(/^-OOM too many ids/);
});

test('a command with too many arguments is a protocol error', async () => {
  const client = await connect();
  client.send(`*400001\r\n$3\r\nDEL\r\n${'$1\r\nk\r\n'.repeat(393_216)}`);
  expect(String(await client.nextReply())).toBe('-ERR Protocol error: too many arguments\r\n');
});

test('the memory for users is limited, and deleting one frees capacity', async () => {
  const client = await connect();
  const setUser = (name: string) => client.call('ACL', 'SETUSER', name, ...names(40, 10_000).map((key) => `~${key}`));
  let users = 0;
  while (users < 20 && (await setUser(`u${users}`)) === 'OK') users++;
  expect(await setUser('last')).toEqual(new ReplyError('ERR The memory limit for ACL users has been reached'));
  await client.must('ACL', 'DELUSER', 'u0');
  expect(await setUser('last')).toBe('OK');
});

test('a JSON body that would fill the heap is rejected', async () => {
  const { status } = await server.ask('/pipeline', { body: `[${'[],'.repeat(4_000_000)}[]]` });
  expect(status).toBe(413);
});
