/**
 * Tests `skein migrate` from a simulated future Redis: a proxy that rewrites the RDB version and the value encodings.
 */
import { once } from 'node:events';
import net from 'node:net';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { ReplyScanner } from '../../../src/resp/reply-end.ts';
import { isPayload } from '../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { describeWith } from '../../support/describe-with.ts';
import { joined, sealedAs, TAIL_BYTES } from '../../support/module-payloads.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { HISTORY } from '../replication/scripted-master.ts';
import { fillForMove, REDIS_8, skein, stateOf, urlOf } from './moved-data.ts';

const VERSION = 40;
const HASH_FORMS = [4, 16, 24, 25];
/** A snapshot that begins with an unknown opcode. */
const SNAPSHOT = joined(Buffer.from(`REDIS00${VERSION}`), 'f0 ff', Buffer.alloc(8));
const UNKNOWN_FORM = joined('3c 00');

/** Maps the body of a DUMP payload (type byte and value) to the body that the proxy sends instead. */
type Encoder = (body: Buffer) => Buffer;

function rewritten(reply: Buffer, encode: Encoder): Buffer {
  const payload = reply.subarray(reply.indexOf('\n') + 1, -2);
  if (reply.toString('latin1', 0, 1) !== '$' || !isPayload(payload, 0, payload.length)) return reply;
  const sent = sealedAs(VERSION, encode(payload.subarray(0, -TAIL_BYTES)));
  return joined(Buffer.from(`$${sent.length}\r\n`), sent, '0d0a');
}

/** Starts the rewriting proxy in front of `redis`, and returns its URL. */
async function standIn(redis: ServerProcess, encode: Encoder): Promise<string> {
  const proxy = net.createServer((client) => {
    const server = net.connect(redis.port, '127.0.0.1').on('error', () => {});
    const scanner = new ReplyScanner();
    let input = Buffer.alloc(0);
    server.on('data', (bytes: Buffer) => {
      input = Buffer.concat([input, bytes]);
      for (let end = scanner.scan(input, 0, input.length); end >= 0; end = scanner.scan(input, 0, input.length)) {
        client.write(rewritten(input.subarray(0, end), encode));
        input = input.subarray(end);
      }
    });
    client.on('error', () => {}).on('close', () => server.destroy());
    client.on('data', (bytes: Buffer) => {
      if (!bytes.includes('PSYNC') || bytes.includes('FAILOVER')) server.write(bytes);
      else client.write(joined(Buffer.from(`+FULLRESYNC ${HISTORY} 0\r\n$${SNAPSHOT.length}\r\n`), SNAPSHOT));
    });
  });
  onTestFinished(() => void proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return `redis://127.0.0.1:${(proxy.address() as net.AddressInfo).port}`;
}

describeWith([REDIS_8.command.program], 'a move from a server of an unknown RDB version', () => {
  const servers = new ServerGroup();
  let [redis, own]: ServerProcess[] = [];
  let [atRedis, atOwn]: RespClient[] = [];

  async function migrate(encode: Encoder, ...args: string[]): Promise<{ code: number | null; text: string }> {
    const { code, text } = await skein('migrate', '--from', await standIn(redis, encode), '--to', urlOf(own), ...args);
    return { code, text: text.replace(/\n +/g, ' ') };
  }
  const atSource = async (...lines: string[]): Promise<void> => {
    for (const line of lines) await atRedis.must(...line.split(' '));
  };

  beforeAll(async () => {
    [redis, own] = await Promise.all([
      servers.start({ command: REDIS_8.command }),
      servers.start({ command: SKEIN, options: { workers: 1 } }),
    ]);
    [atRedis, atOwn] = [await redis.connect(), await own.connect()];
  });
  beforeEach(async () => {
    for (const client of [atRedis, atOwn])
      await client.pipeline([['CLIENT', 'UNPAUSE'], ['REPLICAOF', 'NO', 'ONE'], ['FLUSHALL'], ['FUNCTION', 'FLUSH']]);
  });
  afterAll(() => servers.removeAll());

  test.each<[string, Encoder]>([
    ['hashes of an unknown form', (body) => (HASH_FORMS.includes(body[0]) ? UNKNOWN_FORM : body)],
    ['an unknown encoding inside the known form of every value', (body) => joined(body.subarray(0, 1), 'c9')],
  ])('copies %s with ordinary commands', async (_, encode) => {
    await fillForMove(redis, 200, true);
    const checked = await migrate(encode, '--check');
    expect(checked.text).toMatch(/scan, because a replica could not read the encoding of .*No obstacles found/s);
    expect(await migrate(encode, '--hand-over')).toMatchObject({ code: 0 });
    await atRedis.must('CLIENT', 'UNPAUSE');
    expect(await stateOf(own, true)).toEqual(await stateOf(redis, true));
  });

  test('keeps the counters, groups and deleted pending entries of streams', async () => {
    await atSource(...[1, 2, 3, 4, 5].map((n) => `XADD s ${n}-1 f ${n}`), 'XGROUP CREATE s g 0', 'XGROUP CREATE s h $');
    await atSource('XREADGROUP GROUP g c COUNT 4 STREAMS s >', 'XCLAIM s g d 0 2-1', 'XGROUP CREATECONSUMER s h idle');
    await atSource('XDEL s 3-1', 'XTRIM s MINID 2', 'XCFGSET s IDMP-DURATION 7', 'XADD empty MAXLEN 0 9-9 f v');
    expect(await migrate(() => UNKNOWN_FORM, '--hand-over')).toMatchObject({ code: 0 });
    const described = async (client: RespClient, key: string) =>
      JSON.stringify(await client.must('XINFO', 'STREAM', key, 'FULL')).replace(
        /"(seen|active)-time",-?\d+|"radix-tree-\w+",\d+/g,
        '',
      );
    for (const key of ['s', 'empty']) expect(await described(atOwn, key)).toBe(await described(atRedis, key));
  });

  test('--check reports unreadable values, lossy copies, and rdb-version-check strict at the target', async () => {
    await atSource('VADD vectors VALUES 1 1 a', 'SADD timed a', 'XADD produced IDMP p i * f v');
    await atOwn.must('CONFIG', 'SET', 'rdb-version-check', 'strict');
    const { code, text } = await migrate((body) => (body[0] === 20 ? joined('22 00') : UNKNOWN_FORM), '--check');
    await atOwn.must('CONFIG', 'SET', 'rdb-version-check', 'relaxed');
    expect(code).toBe(1);
    expect(text).toContain('"vectors" in database 0 (vectorset: values of RDB type 60 are not known)');
    expect(text).toMatch(
      /of 2 keys: "(timed|produced)" in database 0, "(timed|produced)" in database 0. --accept-losses/,
    );
    expect(text).toContain('Set rdb-version-check relaxed at the target');
  });

  test('falls back to the scan method if only the snapshot is unreadable, unless --method was given', async () => {
    await atSource('SET a 1');
    const refused = await migrate((body) => body, '--method', 'replica', '--hand-over');
    expect(refused).toEqual({ code: 1, text: expect.stringContaining('the opcode 240 is not known') });
    const moved = await migrate((body) => body, '--hand-over');
    expect(moved).toEqual({ code: 0, text: expect.stringMatching(/opcode 240.*Falling back to the scan method/s) });
    expect(
      await atOwn.pipeline([
        ['GET', 'a'],
        ['SET', 'b', 1],
      ]),
    ).toEqual(['1', 'OK']);
  });
});
