/**
 * Tests Redis 8.8 and Valkey 9.1 as masters. A Skein replica must apply the writes that they accept, and must not be
 * counted by WAIT for a write that it cannot apply.
 */
import { afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { type ReferenceName, referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { LIBRARY } from '../fuzz/argument-values.ts';
import { TIMEOUT_MS, untilShown } from './info-waits.ts';
import { infoBecomes, infoField } from './scripted-master.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/**
 * Writes that only these newer servers accept from clients. A line that begins with `?` is a read whose reply must be
 * the same on master and replica.
 */
const BOTH = ['RPUSH l a b c', 'LSET l 4294967296 x', 'LSET l 9223372036854775807 y', '? LRANGE l 0 -1'];
const ZERO_BYTES = [
  'ZADD z NX\0x 1 a',
  'ZADD z INCR\0x 1 a',
  '? ZSCORE z a',
  'SORT l ALPHA STORE\0x sorted',
  '? LLEN sorted',
  'MSET \0y 1 y\0->f 2 y->\0f 3',
  'SORT l BY \0* GET #\0x GET \0* GET *\0->f GET *->\0f STORE got',
  '? LRANGE got 0 -1',
  'XADD s MAXLEN =\0x 5 1-1 f v',
  'XGROUP CREATE s g $\0x',
  'XGROUP SETID s g -\0x',
  '? XINFO GROUPS s',
];
const LINES: Record<string, string[]> = {
  'redis-8.8': [
    ...['SET u 1', 'SET u 2 IFEQ 1 XX', '? GET u', 'SET u 3 IFNE 1 IFNE 1', 'SET v 4 IFNE 1 NX', '? MGET u v'],
    ...['BITFIELD bits SET u8\0x 0 97', '? GET bits'],
    ...['VADD p REDUCE 4294967297 VALUES 2 1 2 a', '? VDIM p', 'VADD q REDUCE 4294967296 VALUES 2 1 2 a', '? VDIM q'],
  ],
  'valkey-9.1': [
    ...['HSET h a 1 b 2 c 3', 'HPEXPIREAT h 140737488355328 FIELDS 1 a', 'HSETEX h PXAT 281474976710661 FIELDS 1 b 3'],
    ...['? HPEXPIRETIME h FIELDS 2 a b', 'HPEXPIREAT h 4611686018427387904 FIELDS 1 c', '? HMGET h a b c'],
    ...['MSETEX 1 m 1 EX 1000 EX 2000', '? PEXPIRETIME m', 'HGETDEL h other 1 a', '? HLEN h'],
    ...['HSETEX t PXAT x PXAT 4000000000000 FIELDS 1 a 1', 'HSETEX t KEEPTTL KEEPTTL FIELDS 1 a 2'],
    ...['HSETEX t EX 5 EX 1000 FIELDS 1 b 1', '? HPEXPIRETIME t FIELDS 2 a b', '? HGET t a'],
    ...['HSETEX p EX 1000 FIELDS 1 a 1', 'HPERSIST p other 1 a', '? HPEXPIRETIME p FIELDS 1 a'],
    ...['HSETEX p EX 1000 FIELDS 1 b 1', 'HEXPIRE p 500 XX LT FIELDS 2 a b', '? HPEXPIRETIME p FIELDS 2 a b'],
  ],
};

async function startPair(name: ReferenceName): Promise<RespClient[]> {
  const options = { 'repl-diskless-sync-delay': 0, 'enable-debug-command': 'yes', appendonly: 'yes' };
  const master = await servers.start({ command: referenceServer(name)!, options });
  const skeinOptions = { replicaof: ['127.0.0.1', master.port], workers: 1, shards: 2, appendfsync: 'always' };
  const replica = await servers.start({ command: SKEIN, options, skeinOptions });
  const clients = [await master.connect(), await replica.connect()];
  await untilShown(clients[1], /master_link_status:up/);
  return clients;
}

for (const name of ['redis-8.8', 'valkey-9.1'] as const) {
  test.runIf(referenceServer(name))(`a replica applies and reloads writes that only ${name} accepts`, async () => {
    const [master, replica] = await startPair(name);
    const lines = [...BOTH, ...ZERO_BYTES, ...LINES[name]].map((line) => line.split(' '));
    const reads = lines.filter(([first]) => first === '?').map((words) => words.slice(1));
    for (const words of lines) if (words[0] !== '?') await master.must(...words);
    await master.must('FUNCTION', 'LOAD', 'REPLACE', 'REPLACE', LIBRARY);
    const expected = await master.pipeline(reads);
    await master.must('WAIT', 1, TIMEOUT_MS / 10);
    expect(await infoField(replica, 'master_apply_error')).toBeUndefined();
    await infoBecomes(replica, 'slave_repl_offset', (await infoField(master, 'master_repl_offset'))!);
    expect(await replica.pipeline(reads)).toEqual(expected);
    await replica.must('DEBUG', 'RELOAD');
    expect(await replica.pipeline(reads)).toEqual(expected);

    await master.must('DEBUG', 'CHANGE-REPL-ID');
    await master.must('CLIENT', 'KILL', 'TYPE', 'replica');
    await infoBecomes(replica, 'master_replid', (await infoField(master, 'master_replid'))!);
    await untilShown(replica, /master_link_status:up/);
    expect(await replica.pipeline(reads)).toEqual(expected);
  });
}

test.runIf(referenceServer('redis-8.8'))('WAIT, WAITAOF and FAILOVER do not rely on a stopped replica', async () => {
  const [master, replica] = await startPair('redis-8.8');
  await master.must('SET', 'a', 1);
  expect(await master.must('WAITAOF', 0, 1, TIMEOUT_MS)).toEqual([expect.anything(), 1]);
  // This key is too long for Skein.
  await master.must('SET', Buffer.alloc(2 ** 24), 1);
  await infoBecomes(replica, 'slave_priority', 0);
  expect(await master.must('WAIT', 1, 300)).toBe(0);
  expect(await master.must('WAITAOF', 0, 1, 300)).toEqual([expect.anything(), 0]);
  await master.must('FAILOVER', 'TO', '127.0.0.1', (await infoField(replica, 'tcp_port'))!, 'FORCE', 'TIMEOUT', 10);
  await infoBecomes(master, 'master_failover_state', 'no-failover');
  expect([await infoField(master, 'role'), await infoField(replica, 'role')]).toEqual(['master', 'slave']);
});

test.runIf(referenceServer('valkey-9.1'))('a function library with a NUL byte replicates from Valkey', async () => {
  const [master, replica] = await startPair('valkey-9.1');
  const code =
    "#!lua name=cut\nredis.register_function{function_name='f', callback=function() return 7 end, flags={'no-writes'}}\0x";
  const expectLibrary = async (): Promise<void> => {
    expect(await replica.call('FCALL_RO', 'f', 0)).toBe(7);
    expect(await replica.must('FUNCTION', 'LIST', 'WITHCODE')).toEqual(
      await master.must('FUNCTION', 'LIST', 'WITHCODE'),
    );
  };
  await master.must('FUNCTION', 'LOAD', code);
  expect(await master.must('WAIT', 1, TIMEOUT_MS / 10)).toBe(1);
  await expectLibrary();
  await replica.must('REPLICAOF', 'NO', 'ONE');
  for (const reload of ['RELOAD', 'LOADAOF']) {
    await replica.must('DEBUG', reload);
    await expectLibrary();
  }
  await replica.must('FUNCTION', 'RESTORE', String(await master.must('FUNCTION', 'DUMP')), 'FLUSH');
  await expectLibrary();
});
