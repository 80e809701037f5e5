/**
 * Tests how a replica loads its master's snapshot: what clients see during the load, and which data remains after a
 * failure or a crash.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import {
  HISTORY,
  infoBecomes,
  infoField,
  MARK,
  numberedKeys,
  type ScriptedLink,
  snapshotOf,
} from './scripted-master.ts';
import { ScriptedReplicas } from './scripted-replicas.ts';

const group = new ScriptedReplicas();
const SWAPDB = { 'repl-diskless-load': 'swapdb' };
const library = (word: string): string =>
  `#!lua name=${word}\nredis.register_function{function_name='age', callback=function() return '${word}' end, flags={'no-writes'}}`;
const OLD = snapshotOf(numberedKeys('old', 100), [library('old')]);
const NEW = snapshotOf(numberedKeys('new', 300), [library('new')]);
const HALF = NEW.length >> 1;
const STATES = { old: [100, ['old', null], 'old'], new: [300, [null, 'new'], 'new'] };
const stateOf = (client: RespClient) => client.pipeline([['DBSIZE'], ['MGET', 'old1', 'new1'], ['FCALL', 'age', 0]]);

function reconnected(link: ScriptedLink): Promise<ScriptedLink> {
  link.socket.end();
  return group.master.next();
}

async function halfSent(old: ScriptedLink, id = HISTORY): Promise<ScriptedLink> {
  const link = await reconnected(old);
  link.announce(id);
  link.socket.write(NEW.subarray(0, HALF));
  return link;
}

function sendRest(link: ScriptedLink): void {
  link.socket.write(NEW.subarray(HALF));
  link.socket.write(MARK);
}

test('commands wait for a small snapshot, and get LOADING only if it takes long', async () => {
  const { client, link: first } = await group.start({}, OLD);
  const size = async (): Promise<string> => String(await client.callRaw(['DBSIZE'])).split(/[ \r]/)[0];
  const repliesDuringSync = async (link: ScriptedLink): Promise<Set<string>> => {
    const replies = new Set([await size()]);
    const begun = performance.now();
    const poll = async (): Promise<void> => {
      while (!replies.has(':300')) {
        const reply = await size();
        // Commands wait for a second before the first one gets LOADING.
        if (reply === '-LOADING') expect(performance.now() - begun).toBeGreaterThan(900);
        replies.add(reply);
      }
    };
    await Promise.all([poll(), link.fullSync(NEW)]);
    return replies;
  };
  let link = await reconnected(first);
  const quick = await repliesDuringSync(link);
  // On a busy machine even this load may take more than a second.
  quick.delete('-LOADING');
  expect(quick).toEqual(new Set([':100', ':300']));

  link = await (await reconnected(link)).fullSync(OLD);
  await client.must('CONFIG', 'SET', 'key-load-delay', 12_000);
  link = await reconnected(link);
  expect(await repliesDuringSync(link)).toEqual(new Set([':100', '-LOADING', ':300']));
});

test('swapdb serves the old data until the swap, which invalidates watches and caches, and uses no file', async () => {
  const { client, replica, link: first } = await group.start(SWAPDB, OLD);
  const link = await halfSent(first);
  await infoBecomes(client, 'async_loading', 1);
  await infoBecomes(client, 'master_sync_read_bytes', HALF - MARK.length);
  expect(await stateOf(client)).toEqual(STATES.old);
  for (const command of [['REPLICAOF', 'NO', 'ONE'], ['BGSAVE'], ['CONFIG', 'SET', 'appendonly', 'yes']])
    expect(String(await client.callRaw(command))).toMatch(/^-LOADING/);
  expect(readdirSync(replica.directory).filter((name) => name.endsWith('.rdb'))).toEqual([]);
  const [cache, ...watchers] = await Promise.all([0, 1, 2, 3].map(() => replica.connect()));
  for (const [i, key] of ['old1', 'new1', 'neither'].entries()) await watchers[i].must('WATCH', key);
  await client.must('CLIENT', 'TRACKING', 'ON', 'REDIRECT', Number(await cache.must('CLIENT', 'ID')));
  await cache.must('SUBSCRIBE', '__redis__:invalidate');
  await client.must('GET', 'old1');
  const invalidation = cache.nextReply();
  sendRest(link);
  await link.isAcked();
  expect(await stateOf(client)).toEqual(STATES.new);
  expect(String(await invalidation)).toMatch(/invalidate\r\n.-1\r\n$/);
  const results = await Promise.all(watchers.map((one) => one.pipeline([['MULTI'], ['EXEC']])));
  expect(results.map(([, result]) => result)).toEqual([null, null, []]);
});

test.each(['length', 'mark'])('a snapshot with a %s is loaded if the master closes right after it', async (end) => {
  const { client, link: first } = await group.start({}, OLD);
  const link = await reconnected(first);
  link.announce(HISTORY, end === 'length' ? NEW.length : undefined);
  link.socket.end(end === 'length' ? NEW : Buffer.concat([NEW, Buffer.from(MARK)]));
  expect((await group.master.next()).request).toEqual([HISTORY, String(link.offset + 1)]);
  expect(await stateOf(client)).toEqual(STATES.new);
});

test('swapdb hides data from another replication id, and restores it with its offset if the link breaks', async () => {
  const { client, link: first } = await group.start(SWAPDB, OLD);
  const link = await halfSent(first, 'b'.repeat(40));
  await infoBecomes(client, 'loading', 1);
  expect((await reconnected(link)).request).toEqual([HISTORY, String(first.offset + 1)]);
  expect(await stateOf(client)).toEqual(STATES.old);
});

test.each([
  ['swapdb', 'no'],
  ['disabled', 'yes'],
])('%s with appendonly %s has the old data after damaged snapshots', async (mode, appendonly) => {
  let { client, link } = await group.start({ 'repl-diskless-load': mode, appendonly, 'repl-sync-max-backoff': 0 }, OLD);
  const changed = (from: string, to: string): Buffer => Buffer.from(NEW.toString('latin1').replace(from, to), 'latin1');
  link = await reconnected(link);
  for (const damaged of [
    changed('new200', 'mew200'),
    changed('new200', 'new100'),
    NEW.subarray(0, HALF),
    Buffer.alloc(0),
  ]) {
    link.sendSnapshot(damaged);
    link = await group.master.next();
    expect(await stateOf(client)).toEqual(STATES.old);
  }
  await link.fullSync(NEW);
  expect(await stateOf(client)).toEqual(STATES.new);
});

test('a replica that lost its data in a failed load does not request a partial resync', async () => {
  const { client, link } = await group.start({}, OLD);
  (await reconnected(link)).sendSnapshot(NEW.subarray(0, HALF));
  expect((await group.master.next()).request[0]).not.toBe(HISTORY);
  expect(await client.call('DBSIZE')).toBe(0);
});

test('on-empty-db uses a file only if there is data; it becomes dump.rdb unless rdb-del-sync-files is set', async () => {
  let { client, link, replica } = await group.start({ 'repl-diskless-load': 'on-empty-db', save: '' }, OLD);
  const files = (): string[] => readdirSync(replica.directory).filter((name) => name.endsWith('.rdb'));
  expect(files()).toEqual([]);
  for (const removes of ['yes', 'no']) {
    await client.must('CONFIG', 'SET', 'rdb-del-sync-files', removes);
    link = await (await reconnected(link)).fullSync(NEW);
    expect(files()).toEqual(removes === 'yes' ? [] : ['dump.rdb']);
  }
  await halfSent(link);
  await waitUntil('the file is begun', () => files().length === 2);
  await client.must('REPLICAOF', 'NO', 'ONE');
  await waitUntil('the file is removed', () => files().length === 1);
  expect(await stateOf(client)).toEqual(STATES.new);
});

test('flushdb and flush-before-load replace the data without a file', async () => {
  let { client, link, replica } = await group.start({ 'repl-diskless-load': 'flushdb', save: '' }, OLD);
  link = await (await reconnected(link)).fullSync(NEW);
  expect(await stateOf(client)).toEqual(STATES.new);
  await client.must('CONFIG', 'SET', 'repl-diskless-load', 'flush-before-load');
  await (await reconnected(link)).fullSync(OLD);
  expect(await stateOf(client)).toEqual(STATES.old);
  expect(readdirSync(replica.directory).filter((name) => name.endsWith('.rdb'))).toEqual([]);
});

test('values larger than the pipe are loaded, and blocked readers are served', async () => {
  let { client, link, replica } = await group.start({ ...SWAPDB, rdbcompression: 'no' });
  const elements = Array.from({ length: 6000 }, (_, i) => String(i).padEnd(1000));
  await link.apply(['SADD', 'set', ...elements], ['SETRANGE', 'text', 5e6, 'x'], ['XADD', 's', '1-1', 'f', 'v']);
  await client.must('SAVE');
  const digest = await client.must('DEBUG', 'DIGEST');
  await link.apply(['FLUSHALL']);
  const entries = (await replica.connect()).call('XREAD', 'BLOCK', 0, 'STREAMS', 's', 0);
  await infoBecomes(client, 'blocked_clients', 1);
  link = await (await reconnected(link)).fullSync(readFileSync(`${replica.directory}/dump.rdb`));
  expect(await entries).toEqual([['s', [['1-1', ['f', 'v']]]]]);
  expect(await client.must('DEBUG', 'DIGEST')).toEqual(digest);
});

test('an entry that is too large for a diskless load is loaded from a file on the next attempt', async () => {
  const { client, link } = await group.start({ ...SWAPDB, shards: 1, 'rdb-del-sync-files': 'yes' });
  const bytes = 0x0810_0000;
  // This snapshot has no checksum.
  const parts = ['REDIS0010\0\x01k\x80\x08\x10\0\0', '\xff\0\0\0\0\0\0\0\0'].map((text) => Buffer.from(text, 'latin1'));
  const snapshot = Buffer.concat([parts[0], Buffer.alloc(bytes), parts[1]]);
  (await reconnected(link)).sendSnapshot(snapshot);
  await (await group.master.next()).fullSync(snapshot);
  expect(await client.call('STRLEN', 'k')).toBe(bytes);
});

test.each([
  ['BGSAVE', 'rdb_bgsave_in_progress'],
  ['BGREWRITEAOF', 'aof_rewrite_in_progress'],
])('a full sync aborts %s', async (command, field) => {
  const { client, link: first } = await group.start({ ...SWAPDB, appendonly: 'yes' }, OLD);
  await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 1_000_000);
  await client.must(command);
  expect(await infoField(client, field)).toBe('1');
  const link = await halfSent(first);
  await infoBecomes(client, field, 0);
  await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
  sendRest(link);
  await link.isAcked();
  await client.must('DEBUG', 'RELOAD');
  expect(await stateOf(client)).toEqual(STATES.new);
});

test.each(['swapdb', 'disabled'])('%s: the journal is intact after kill -9 in each phase', async (mode) => {
  let { client, link, replica } = await group.start({ 'repl-diskless-load': mode, appendonly: 'yes' }, OLD);
  const crash = async (): Promise<void> => {
    await replica.kill();
    replica = group.servers.add(await replica.restart());
    [client, link] = [await replica.connect(), await group.master.next()];
    expect(link.request).toEqual(['?', '-1']);
  };
  await halfSent(link);
  await infoBecomes(client, 'master_sync_read_bytes', HALF - MARK.length);
  await crash();
  expect(await stateOf(client)).toEqual(STATES.old);
  for (const [delay, line] of [
    ['key-load-delay', 'Loading DB in memory'],
    ['rdb-key-save-delay', 'Writing the new data'],
  ]) {
    await client.must('CONFIG', 'SET', delay, 1_000_000);
    link.sendSnapshot(NEW);
    await waitUntil(line, () => replica.log().includes(line));
    await crash();
    expect(await stateOf(client)).toEqual(STATES.old);
  }
  await link.fullSync(NEW);
  await link.apply(['SET', 'new2', 'acknowledged']);
  await crash();
  expect([await stateOf(client), await client.call('GET', 'new2')]).toEqual([STATES.new, 'acknowledged']);
});
