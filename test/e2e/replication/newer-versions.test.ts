/** Snapshots, payloads and commands of servers that are newer than Redis 8.8 and Valkey 9.1, from a scripted master. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { joined, longLength, sealedAs } from '../../support/module-payloads.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { untilShown } from './info-waits.ts';
import { infoField, ScriptedMaster } from './scripted-master.ts';

const servers = new ServerGroup();
const master = new ScriptedMaster();
let server: ServerProcess;
let client: RespClient;

beforeAll(async () => {
  await master.listen();
  server = await servers.start({ command: SKEIN, options: { appendonly: 'yes' }, skeinOptions: { workers: 1 } });
  client = await server.connect();
});
afterAll(() => {
  master.close();
  return servers.removeAll();
});

/** The key `k` with the string `v`. */
const SNAPSHOT = joined(Buffer.from('REDIS0017'), '00 016b 0176 ff', Buffer.alloc(8));
const STRING = joined('00 0176');
/** A compact hash whose field `f` has the value `v`. */
const COMPACT_HASH = joined('1f 01 01 0166 0176');
const textOf = (reply: Reply): string => (reply instanceof ReplyError ? reply.message : String(reply));
const withoutChecksum = (payload: Buffer): Buffer => payload.fill(0, payload.length - 8);

test('RESTORE judges a payload of a newer version by its content, unless rdb-version-check is strict', async () => {
  const restore = async (payload: Buffer) => textOf(await client.call('RESTORE', 'r', 0, payload, 'REPLACE'));
  for (const version of [15, 17, 82]) expect(await restore(sealedAs(version, STRING))).toBe('OK');
  expect(await restore(sealedAs(17, joined('28 00')))).toMatch(/RDB version 17: values of RDB type 40 .*moving.md/);
  expect(await restore(sealedAs(17, STRING).fill(1, 5))).toContain('checksum are wrong');
  await client.must('CONFIG', 'SET', 'rdb-version-check', 'strict');
  expect(await restore(sealedAs(15, STRING))).toContain('version or checksum are wrong');
  expect(textOf(await client.call('FUNCTION', 'RESTORE', sealedAs(15, joined())))).toContain('version or checksum');
  expect(await restore(sealedAs(14, STRING))).toBe('OK');
  await client.must('CONFIG', 'SET', 'rdb-version-check', 'relaxed');
});

test.each(['disabled', 'swapdb'])('a newer RDB version syncs only with rdb-version-check relaxed: %s', async (load) => {
  await client.must('CONFIG', 'SET', 'rdb-version-check', 'strict', 'repl-diskless-load', load);
  await client.must('REPLICAOF', ...master.address);
  (await master.next()).sendSnapshot(SNAPSHOT);
  await untilShown(client, /master_apply_error:.*RDB version 17 is not known.*rdb-version-check relaxed/);
  await client.must('CONFIG', 'SET', 'rdb-version-check', 'relaxed');
  await client.must('REPLICAOF', 'NO', 'ONE');
  await client.must('REPLICAOF', ...master.address);
  await (await master.next()).fullSync(SNAPSHOT);
  expect(await client.must('GET', 'k')).toBe('v');
  expect(server.log()).toContain('RDB version 17 is newer than this server knows');
  await client.must('REPLICAOF', 'NO', 'ONE');
});

test('a replica applies and journals payloads without a checksum, MOVE REPLACE and JSON.NUMPOWBY', async () => {
  await client.must('REPLICAOF', ...master.address);
  const link = await (await master.next()).fullSync(SNAPSHOT);
  const long = joined('00', longLength(200_000), Buffer.alloc(200_000, 'x'));
  await link.apply(
    ['RESTORE', 'short', 0, withoutChecksum(sealedAs(10, STRING))],
    ['RESTORE', 'long', 0, withoutChecksum(sealedAs(14, long))],
    ['RESTORE', 'hash', 0, withoutChecksum(sealedAs(15, COMPACT_HASH))],
    ['JSON.SET', 'doc', '$', '[3,1.5]'],
    ['JSON.NUMPOWBY', 'doc', '$[*]', 2],
    ['SELECT', 1],
    ['RPUSH', 'k', 'moved'],
    ['MOVE', 'k', 0, 'REPLACE'],
  );
  expect(await infoField(client, 'master_apply_error')).toBeUndefined();
  const lines = ['GET short', 'STRLEN long', 'HGET hash f', 'JSON.GET doc', 'LINDEX k 0'];
  const reads = lines.map((line) => line.split(' '));
  const expected = ['v', 200_000, 'v', '[9,2.25]', 'moved'];
  expect(await client.pipeline(reads)).toEqual(expected);
  await client.must('REPLICAOF', 'NO', 'ONE');
  await server.kill();
  server = servers.add(await server.restart());
  expect(await (await server.connect()).pipeline(reads)).toEqual(expected);
});
