/**
 * Checks that every command that an attached thread executes locally leaves the server's memory unchanged and returns
 * the same reply as the server. Here the reader runs on the server's thread, so nothing else runs between two checksums
 * of the memory.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { Arena, type ArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { CONTROL } from '../../../../src/embedded/attach/link-memory.ts';
import { LocalReads } from '../../../../src/embedded/attach/local-reads.ts';
import { ReadReporter } from '../../../../src/embedded/attach/read-reports.ts';
import { replyValue } from '../../../../src/embedded/db/reply-values.ts';
import { Request } from '../../../../src/embedded/db/request.ts';
import { runDirectly } from '../../../../src/embedded/direct-commands.ts';
import { startInThisThread } from '../../../../src/embedded/embedded-server.ts';
import type { ServerOptions } from '../../../../src/embedded/program-api.ts';
import { fitsAttachedRead } from '../../../../src/engine/dispatch/admit/gate.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { Args } from '../../../../src/resp/args.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { CommandGenerator } from '../../../e2e/fuzz/command-generator.ts';
import { PREFIXES, samplesOf, TAGS, TYPES } from '../../../e2e/fuzz/sample-keys.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { buffersIn } from '../../../support/shared-buffers.ts';
import { waitUntil } from '../../../support/wait-until.ts';

const ROUNDS = Number(process.env['LOCAL_READ_ROUNDS'] ?? 4);
const LINES_PER_COMMAND = 12;
const LEFT_TO_SERVER = Symbol('left to the server');

function blocksSum(memory: ArenaMemory): number {
  const arena = new Arena(memory);
  let sum = 0;
  checkMemory(memory, (handle) => (sum = crc32(arena.bytesOf(handle, arena.blockBytes(handle)), sum)));
  return sum;
}

function outcome(run: () => unknown): unknown {
  try {
    return run();
  } catch (error) {
    return { error: (error as Error).message };
  }
}

async function start(options: ServerOptions = {}) {
  const server = await startInThisThread(options);
  const { admission, lifeline } = server.attachedThreads.admitProgram();
  onTestFinished(() => server.close().finally(() => lifeline.close()));
  const bell = new Doorbell(new Int32Array(admission.control), CONTROL.doorbell);
  const reads = new LocalReads(admission, new ReadReporter(admission.slot, bell), () => server.clock.now());
  const buffers = buffersIn([admission.shared, admission.journal, admission.settings, admission.time]);
  const { shards } = admission.shared;
  // The pool segments span gigabytes of address space, so only their live blocks are checksummed.
  const views = buffers
    .filter((one) => !shards[0].arena.pool.segments.includes(one))
    .map((one) => new Uint8Array(one, 0, one.byteLength));
  const checksums = (): number[] => [
    ...views.map((view) => crc32(view)),
    ...shards.map(({ arena }) => blocksSum(arena)),
  ];
  const read = (...words: string[]): unknown => {
    const request = new Request();
    request.addCommand(words);
    if (!reads.run(COMMANDS.lookupOwn(request.args)!, request.args, 0)) return LEFT_TO_SERVER;
    return outcome(() => replyValue(reads.reply.buf, 0, false));
  };
  return { server, db: server.db, read, checksums };
}

test('local reads do not modify server memory, and return the same replies as the server', async () => {
  const { server, db, read, checksums } = await start({ shards: 2, 'maxmemory-policy': 'allkeys-lfu' });
  await server.clock.freeze();
  const choice = new SeededChoice(seedOf('LOCAL_READ_SEED'));
  const generator = new CommandGenerator(choice, { values: [''], libraries: '', scriptSha: '' });
  const commands = COMMANDS.byId.filter(fitsAttachedRead);
  const answered = new Set<string>();
  for (let round = 0; round < ROUNDS; round++) {
    for (const type of TYPES)
      for (const key of PREFIXES.flatMap((prefix) => TAGS.map((tag) => prefix + type + tag)))
        for (const words of choice.one(samplesOf(type, key))) db.call(words);
    db.set('plain:string{a}', 'long'.repeat(round % 2 === 0 ? 1 : 20_000));
    // Add enough keys to leave the hash tables partway through a resize.
    for (let i = 0; i < 150; i++) db.set(`filler ${round} ${i}`, i);
    if (round % 2 === 1) db.pfcount('plain:hyperloglog{a}');
    const lines = commands.flatMap((command) =>
      Array.from({ length: LINES_PER_COMMAND }, () => generator.line(command)),
    );
    lines.push(['PFCOUNT', 'plain:hyperloglog{a}'], ['GET', 'plain:string{a}']);
    const before = checksums();
    const results = lines.map((words) => read(...words));
    expect(checksums()).toEqual(before);
    for (const [i, words] of lines.entries()) {
      if (results[i] === LEFT_TO_SERVER) continue;
      answered.add(words[0]);
      if (/RAND/.test(words[0]) || words.includes('BLOCK')) continue;
      expect(results[i], words.join(' ')).toEqual(outcome(() => db.call(words)));
    }
  }
  expect(commands.length).toBeGreaterThan(80);
  expect(commands.map(({ ownName }) => String(ownName)).filter((name) => !answered.has(name))).toEqual([]);
});

test('the memory checksums detect an LFU update by the server, and stay the same after a local read', async () => {
  const { server, db, read, checksums } = await start({ 'maxmemory-policy': 'allkeys-lfu' });
  await server.clock.freeze();
  db.set('key', 'value');
  db.pfadd('visitors', 'a');
  db.exists('key');
  const untouched = checksums();
  db.get('key');
  const touched = checksums();
  expect(touched.filter((sum, i) => sum !== untouched[i]).length).toBeGreaterThan(0);
  expect(read('PFCOUNT', 'visitors')).toBe(LEFT_TO_SERVER);
  expect(checksums()).toEqual(touched);
  expect([db.pfcount('visitors'), read('PFCOUNT', 'visitors')]).toEqual([1, 1]);
});

test('a local read of an expired key or field falls back to the server, and deletes nothing itself', async () => {
  const { server, db, read, checksums } = await start({ 'enable-debug-command': 'yes' });
  await db.async.call('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  await server.clock.freeze();
  db.call('SET', 'key', 'value', 'PX', 100);
  db.call('HSET', 'hash', 'gone', 1, 'kept', 2);
  db.call('HPEXPIRE', 'hash', 100, 'FIELDS', 1, 'gone');
  expect([read('PTTL', 'key'), read('HLEN', 'hash')]).toEqual([100, 2]);
  server['embeddedHost'].clock.write(server.clock.now() + 100, true, true);
  const before = checksums();
  expect([read('GET', 'key'), read('HGETALL', 'hash')]).toEqual([LEFT_TO_SERVER, LEFT_TO_SERVER]);
  expect(checksums()).toEqual(before);
  expect(db.hgetall('hash')).toEqual({ kept: '2' });
  // The server's HGETALL has advanced the shard's time, so the read now succeeds locally.
  expect(read('GET', 'key')).toBe(null);
  expect(db.dbsize()).toBe(2);
});

test('a read of a change that is not durable yet falls back to the server, and other reads stay local', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-local-reads-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const { server, db, read } = await start({ dir, appendonly: true, appendfsync: 'always' });
  // Write two other keys, because one of them may collide with `key` in the change table.
  await db.async.mset({ other: 'kept', another: 'kept' });
  const worker = server['running'];
  const [journal] = worker.durability.journals;
  let value = 0;
  // The journal thread may sync at any time, so retry until the reads happen before the sync.
  await waitUntil('the reads come between the write to the file and the sync', async () => {
    const written = runDirectly(() => worker, [{ db: 0, args: Args.of('SET', 'key', `${++value}`) }]);
    journal.drain();
    const results = [read('GET', 'key'), read('DBSIZE')];
    const others = [read('GET', 'other'), read('GET', 'another')];
    const isEarly = journal.durable() < journal.head() && others.includes('kept');
    if (isEarly) expect(results).toEqual([LEFT_TO_SERVER, LEFT_TO_SERVER]);
    await written;
    return isEarly;
  });
  await db.async.set('third', 1);
  await waitUntil('the key is read here', () => read('GET', 'key') === `${value}`);
});

test('reads wait at the server while all commands are paused, but not while only writes are', async () => {
  const { db, read } = await start();
  db.set('key', 'value');
  await db.async.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
  expect(read('GET', 'key')).toBe('value');
  await db.async.call('CLIENT', 'PAUSE', 600_000, 'ALL');
  expect(read('GET', 'key')).toBe(LEFT_TO_SERVER);
});

test('a read whose reply exceeds the output buffer limit falls back to the server', async () => {
  const { db, read } = await start({ 'client-output-buffer-limit': 'normal 1mb 0 0' });
  db.sadd('set', 'member');
  expect(read('SRANDMEMBER', 'set', '-1000000')).toBe(LEFT_TO_SERVER);
  expect(read('SRANDMEMBER', 'set', '-2')).toEqual(['member', 'member']);
});

test.each(['noeviction', 'allkeys-lru'] as const)('local reads count in INFO, and as uses with %s', async (policy) => {
  const { server, db, read } = await start({ 'maxmemory-policy': policy });
  db.mset({ used: 1, unused: 1 });
  await server.clock.advance(3_600_000);
  expect([read('GET', 'used'), read('GET', 'missing')]).toEqual(['1', null]);
  await waitUntil('the server knows', () => /keyspace_hits:1\r\nkeyspace_misses:1\r/.test(String(db.call('INFO'))));
  expect(db.call('OBJECT', 'IDLETIME', 'used')).toBeLessThan(1800);
  expect(db.call('OBJECT', 'IDLETIME', 'unused')).toBeGreaterThan(1800);
});

test('keys that only an attached thread reads survive eviction, also by a loop that never yields', async () => {
  const { server, db, read } = await start({ 'maxmemory-policy': 'allkeys-lru', maxmemory: '4mb' });
  const hot = Array.from({ length: 50 }, (_, i) => `hot ${i}`);
  const value = 'x'.repeat(1000);
  for (const key of hot) db.set(key, value);
  const { clock } = server['embeddedHost'];
  for (let second = 0; second < 100; second++) {
    clock.write(clock.wallMs() + 1000, false, true);
    for (let i = 0; i < 150; i++) db.set(`cold ${second} ${i}`, value);
    for (const key of hot) read('GET', key);
  }
  expect(db.dbsize()).toBeLessThan(5000);
  expect(db.exists(hot)).toBeGreaterThan(40);
});

test('a renamed command falls back to the server instead of running locally', async () => {
  const { read } = await start({ 'rename-command': ['KEYS ""'] });
  expect([read('KEYS', '*'), read('DBSIZE')]).toEqual([LEFT_TO_SERVER, 0]);
  // Command renames do not affect another server in the same process.
  expect((await start()).read('KEYS', '*')).toEqual([]);
});

test('a local read obeys a cached setting after CONFIG SET', async () => {
  const { db, read } = await start();
  expect(read('GETBIT', 'key', String(2 ** 24))).toBe(0);
  await db.async.call('CONFIG', 'SET', 'proto-max-bulk-len', '1mb');
  // The larger offset now exceeds the limit, and a local read that fails is left to the server.
  expect([1, 2 ** 24].map((offset) => read('GETBIT', 'key', String(offset)))).toEqual([0, LEFT_TO_SERVER]);
});
