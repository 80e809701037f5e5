/** Tests how a replica applies the replication stream. A scripted master sends the bytes. */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Command, frame } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { fill } from '../migrate/large-keys.ts';
import { HISTORY, infoBecomes, infoField, numberedKeys, snapshotOf } from './scripted-master.ts';
import { ScriptedReplicas } from './scripted-replicas.ts';

const group = new ScriptedReplicas();
const LONG_AGO = 1000;
const wrapped = (...command: Command): Command => ['PING', Buffer.concat([Buffer.from('skein:'), frame(command)])];

test('the selected database survives a lost link; a truncated command or transaction has no effect', async () => {
  let { link, client } = await group.start();
  const torn = [
    frame(['SET', 'torn', 'x'.repeat(5000)]).subarray(0, 3000),
    Buffer.concat([['MULTI'], ['SET', 'torn', 1], ['SELECT', 7]].map(frame)),
  ];
  await link.apply(['SELECT', 5]);
  for (const bytes of torn) {
    const { offset } = link;
    link.socket.end(bytes);
    link = await group.master.next();
    expect(link.request).toEqual([HISTORY, String(offset + 1)]);
    link.resume();
    await link.apply(['INCR', 'n']);
  }
  await client.must('SELECT', 5);
  expect(await client.call('MGET', 'n', 'torn')).toEqual(['2', null]);
});

test('a transaction that takes many reads counts in the offset only with its EXEC', async () => {
  const { link, client } = await group.start();
  const { offset } = link;
  link.send([['MULTI'], ...Array<Command>(10_000).fill(['APPEND', 'a', 'x'.repeat(1000)])]);
  await infoBecomes(client, 'slave_read_repl_offset', link.offset);
  expect([await client.call('EXISTS', 'a'), await infoField(client, 'slave_repl_offset')]).toEqual([0, String(offset)]);
  await link.apply(['EXEC'], ['APPEND', 'a', 'x']);
  expect(await client.call('STRLEN', 'a')).toBe(10_000_001);
  await infoBecomes(client, 'slave_repl_offset', link.offset);
});

test('a 100 MB value is accepted despite proto-max-bulk-len', async () => {
  const { link, client } = await group.start({ 'proto-max-bulk-len': '1mb' });
  await link.apply(['SET', 'a', Buffer.alloc(100e6)], ['APPEND', 'a', 'x']);
  expect(await client.call('STRLEN', 'a')).toBe(100e6 + 1);
});

test('a replica serves clients during a long RESTORE, and a lost link frees the partial value', async () => {
  const source = await (await group.servers.start({ command: SKEIN })).connect();
  await source.must(...fill('set', 'k', 200_000));
  const restore: Command = ['RESTORE', 'k', 0, Buffer.from(String(await source.must('DUMP', 'k')), 'latin1')];
  let { link, client } = await group.start({ workers: 1 });
  const usedBytes = async () => Number(await infoField(client, 'used_memory'));
  const before = await usedBytes();
  const { offset } = link;
  link.send([restore]);
  await waitUntil('a part of the value', async () => (await usedBytes()) > before + 2e6, TIMEOUT_MS, 0);
  expect(
    await client.pipeline([
      ['EXISTS', 'k'],
      ['CLIENT', 'KILL', 'TYPE', 'master'],
    ]),
  ).toEqual([0, 1]);
  link = await group.master.next();
  expect(link.request).toEqual([HISTORY, String(offset + 1)]);
  await waitUntil('the memory is free', async () => (await usedBytes()) < before + 2e6);
  link.resume();
  await link.apply(restore, ['SADD', 'k', 'more']);
  expect(await client.call('SCARD', 'k')).toBe(200_001);
});

test('expired keys are hidden but counted, RANDOMKEY terminates, and only the master deletes them', async () => {
  const { link, client } = await group.start();
  await link.apply(['SET', 'a', 1, 'PXAT', LONG_AGO], ['SET', 'b', 1], ['PEXPIREAT', 'b', LONG_AGO]);
  expect(await client.pipeline([['GET', 'a'], ['TTL', 'b'], ['RANDOMKEY'], ['KEYS', '*'], ['DBSIZE']])).toEqual([
    null,
    -2,
    null,
    [],
    2,
  ]);
  await link.apply(['MULTI'], ['HSET', 'h', 'f', 1], wrapped('HPEXPIREAT', 'h', LONG_AGO, 'FIELDS', 1, 'f'), ['EXEC']);
  expect(await client.call('HGET', 'h', 'f')).toBe(null);
  await link.apply(['INCR', 'a'], ['PERSIST', 'a'], ['PERSIST', 'b'], wrapped('HPERSIST', 'h', 'FIELDS', 1, 'f'));
  expect(
    await client.pipeline([
      ['GET', 'a'],
      ['GET', 'b'],
      ['HGET', 'h', 'f'],
    ]),
  ).toEqual(['2', '1', '1']);
});

test('a writable replica expires its own keys, and no others', async () => {
  const { link, client } = await group.start({ 'replica-read-only': 'no' });
  await link.apply(['SET', 'theirs', 1, 'PXAT', LONG_AGO]);
  await client.pipeline(Object.keys(numberedKeys('own', 5000)).map((key) => ['SET', key, 1, 'PX', 20]));
  await client.must('SET', 'later', 1, 'EX', 10_000);
  await infoBecomes(client, 'slave_expires_tracked_keys', 1);
  expect(await client.call('DBSIZE')).toBe(2);
  await infoBecomes(client, 'master_repl_offset', link.offset);
});

test("readers see a prefix of the master's history across shards", async () => {
  const { link, replica } = await group.start();
  const keys = Object.keys(numberedKeys('k', 7));
  const round = keys.map((key): Command => ['INCR', key]);
  const moves: Command[] = [['MULTI'], ['INCR', 'a'], ['DECR', 'b'], ['EXEC']];
  const readers = await Promise.all([1, 2, 3].map(() => replica.connect()));
  const reads = new Array<Command>(20).fill(['MGET', 'a', 'b', ...keys]);
  for (let i = 0; i < 100; i++) {
    link.send(Array.from({ length: 20 }, () => [...round, ...round, ...round, ...moves]).flat());
    for (const reply of (await Promise.all(readers.map((reader) => reader.pipeline(reads)))).flat()) {
      const [a, b, ...counts] = (reply as string[]).map(Number);
      const total = counts.reduce((sum, count) => sum + count);
      expect([a + b, ...counts]).toEqual([0, ...keys.map((_, at) => Math.floor((total + 6 - at) / 7))]);
    }
  }
  await link.apply();
  expect(await readers[0].call('MGET', 'a', 'k6')).toEqual(['2000', '6000']);
});

test('the master link appears in CLIENT LIST and MONITOR, wakes readers, and obeys PAUSE and KILL', async () => {
  const { link, client, replica } = await group.start();
  const [monitor, blocked] = [await replica.connect(), await replica.connect()];
  const entries = blocked.call('XREAD', 'BLOCK', 0, 'STREAMS', 's', '$');
  await infoBecomes(client, 'blocked_clients', 1);
  await link.apply(['XADD', 's', '1-1', 'f', 'v'], ['SET', 'a', 0]);
  expect(await entries).toEqual([['s', [['1-1', ['f', 'v']]]]]);
  await monitor.must('MONITOR');
  const line = monitor.nextReply();
  await link.apply(['SET', 'a', 1]);
  expect(String(await line)).toContain(`[0 ${group.master.address.join(':')}] "SET" "a" "1"`);
  monitor.close();
  expect(String(await client.call('CLIENT', 'LIST', 'TYPE', 'master'))).toContain('flags=M');
  await client.must('CLIENT', 'PAUSE', 1_000_000, 'WRITE');
  link.send([['SET', 'a', 2]]);
  await infoBecomes(client, 'slave_read_repl_offset', link.offset);
  expect(await client.call('GET', 'a')).toBe('1');
  await client.must('CLIENT', 'UNPAUSE');
  await link.apply();
  expect(await client.call('CLIENT', 'KILL', 'TYPE', 'master')).toBe(1);
  expect((await group.master.next()).request).toEqual([HISTORY, String(link.offset + 1)]);
});

test('no command of the master runs after CLIENT KILL', async () => {
  const { link, client, replica } = await group.start({ workers: 1 });
  const { offset } = link;
  await client.must('PING');
  // Stop the replica while sending, so that its worker finds both sockets readable in the same event loop turn. With
  // io_uring it may read the master's socket first.
  replica.signal('SIGSTOP');
  const replies = client.pipeline([
    ['CLIENT', 'KILL', 'TYPE', 'master'],
    ['EXISTS', 'late'],
  ]);
  link.send([['SET', 'late', 1]]);
  replica.signal('SIGCONT');
  const [killed, existed] = await replies;
  expect(killed).toBe(1);
  expect((await group.master.next()).request).toEqual([HISTORY, String((existed === 1 ? link.offset : offset) + 1)]);
  expect(await client.call('EXISTS', 'late')).toBe(existed);
});

test('failing commands can be skipped and counted, or made fatal with propagation-error-behavior', async () => {
  const { link, client, replica } = await group.start(
    { 'replica-ignore-apply-errors': 'yes' },
    snapshotOf({ text: 'x' }),
  );
  const failing: Command[] = [['NOSUCH'], ['SET', 'a'], ['INCR', 'n'], ['INCR', 'text'], ['INCR', 'n']];
  await link.apply(...failing, ['MULTI'], ...failing, ['EXEC'], ['BLPOP', 'empty', 0]);
  expect(await client.call('GET', 'n')).toBe('4');
  expect(await infoField(client, 'unexpected_error_replies')).toBe('6');
  await infoBecomes(client, 'master_repl_offset', link.offset);
  await client.must('CONFIG', 'SET', 'propagation-error-behavior', 'panic-on-replicas');
  link.send([['INCR', 'text']]);
  expect((await replica.exit()).code).toBe(1);
});

test('FACK reports only offsets that are synced to disk', async () => {
  const { link, client } = await group.start({ appendonly: 'yes', appendfsync: 'no' });
  const before = link.offset;
  await link.apply(['SET', 'a', 1]);
  expect(link.synced).toBe(before);
  await client.must('CONFIG', 'SET', 'appendfsync', 'always');
  await link.apply(['SET', 'a', 2]);
  const { acked } = link;
  await waitUntil('FACK', () => link.synced >= acked);
  await client.must('CONFIG', 'SET', 'appendonly', 'no');
  await link.apply(['SET', 'a', 3]);
  expect(link.synced).toBe(-1);
});

test('replica-ignore-maxmemory no: the replica evicts, and keeps the offsets of its master', async () => {
  const limits = { maxmemory: '4mb', 'maxmemory-policy': 'allkeys-random', 'replica-ignore-maxmemory': 'no' };
  const { link, client } = await group.start(limits);
  await link.apply(...Object.keys(numberedKeys('k', 4000)).map((key) => ['SET', key, 'x'.repeat(2000)]));
  await waitUntil('keys are evicted', async () => Number(await client.call('DBSIZE')) < 2200);
  await infoBecomes(client, 'master_repl_offset', link.offset);
});

describeWith(['prlimit'], 'a full disk', () => {
  test('stops the stream unless replica-ignore-disk-write-errors is set; a full sync keeps the old data', async () => {
    const { link, client, replica } = await group.start({ appendonly: 'yes', 'repl-diskless-load': 'swapdb' });
    const limit = (bytes: string) =>
      execFileSync('prlimit', ['--pid', String(replica.pid), `--fsize=${bytes}:unlimited`]);
    const long = randomBytes(30_000).toString('latin1');
    limit('20000');
    link.send([['SET', 'long', long]]);
    await infoBecomes(client, 'aof_last_write_status', 'err');
    const { offset } = link;
    link.send([['SET', 'a', 1]]);
    await infoBecomes(client, 'slave_read_repl_offset', link.offset);
    expect(await infoField(client, 'slave_repl_offset')).toBe(String(offset));
    await client.must('CONFIG', 'SET', 'replica-ignore-disk-write-errors', 'yes');
    await link.apply();
    link.socket.end();
    (await group.master.next()).sendSnapshot(snapshotOf({ long }));
    expect((await group.master.next()).request).toEqual([HISTORY, String(link.offset + 1)]);
    limit('unlimited');
    await infoBecomes(client, 'aof_last_write_status', 'ok');
    await client.must('DEBUG', 'RELOAD');
    expect(await client.call('GET', 'a')).toBe('1');
  });
});

test('a master cannot make itself a replica on its own link', async () => {
  const { link, client } = await group.start();
  await link.apply(['PSYNC', '?', -1], ['SYNC']);
  expect(await infoField(client, 'connected_slaves')).toBe('0');
});

test('one command sets the expiry of 600,000 short fields, and one removes it', async () => {
  const { link, client } = await group.start();
  const deadline = 4_000_000_000_000;
  const fields = Array.from({ length: 600_000 }, (_, i) => `f${i}`);
  const lastExpiry = () => client.call('HPEXPIRETIME', 'h', 'FIELDS', 1, fields.at(-1)!);
  await link.apply(['HSET', 'h', ...fields.flatMap((field) => [field, 'v'])]);
  await link.apply(['HPEXPIREAT', 'h', deadline, 'FIELDS', fields.length, ...fields]);
  expect(await lastExpiry()).toEqual([deadline]);
  await link.apply(['HPERSIST', 'h', 'FIELDS', fields.length, ...fields]);
  expect(await lastExpiry()).toEqual([-1]);
});
