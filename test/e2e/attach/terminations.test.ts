/**
 * Terminates attached threads in the middle of calls, and checks that no latch stays blocked, no shard is corrupted,
 * and no acknowledged write is lost.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest';
import { checkMemory } from '../../../native-free-shm/memory/memory-checker.ts';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { type EmbeddedServer, startInThisThread } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { seedOf } from '../../support/property-seed.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { endThreads, removeThreadFile, sharedWords, TestThread, THREAD_FILE } from './test-thread.ts';

const TERMINATIONS = Number(process.env['TERMINATIONS'] ?? 24);
const SEED = seedOf('TERMINATION_SEED');
const LANES = 2;
/** Indexes into the shared Int32Array that a thread running `work` writes to. */
const ACKNOWLEDGED = 0;
const HAS_BEGUN = 1;

afterEach(endThreads);
afterAll(removeThreadFile);

async function start(options: ServerOptions = {}): Promise<EmbeddedServer> {
  const server = await startInThisThread({ 'enable-debug-command': 'yes', ...options });
  onTestFinished(() => server.close());
  return server;
}

/** Reads and writes until the thread is terminated. Throws if a read observes a partially applied write. */
function work(db: Db, words: Int32Array, counter: string, readShare: number): void {
  for (let round = 0; ; round++) {
    if (round === 1) {
      Atomics.store(words, 1, 1);
      Atomics.notify(words, 1);
    }
    if (round === 0 || Math.random() >= readShare) {
      const [count] = db.multi().incr(counter).incr('total').incr('total again').exec();
      Atomics.store(words, 0, Number(count));
      // This value is larger than a ring, so the thread may die after sending only part of the command.
      if (Math.random() < 0.3) db.set('long', Buffer.alloc(300_000, round));
    }
    const [total, again] = db.mget('total', 'total again');
    if (total !== again) throw new Error(`half a transaction: ${total} and ${again}`);
    if (new Set(db.hvals('hash')).size !== 1) throw new Error('half an HSET');
    const long = db.buffers.get('long')!;
    if (!long.subarray(1).equals(long.subarray(0, -1))) throw new Error('half a SET');
    db.keys('none*');
  }
}

function rewriteHash(db: Db, value: number): void {
  db.call('HSET', 'hash', ...Array.from({ length: 200 }, (_, i) => [`field ${i}`, `${value}`]).flat());
}

test(`terminating ${TERMINATIONS} threads during calls corrupts no data and loses no committed write`, async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-terminations-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const options = { dir, shards: 2, appendonly: true, 'durability-rule': ['long none', 'hash none'] };
  const server = await start(options);
  const { db } = server;
  for (let i = 0; i < 2000; i++) db.set(`filler ${i}`, i);
  db.set('long', Buffer.alloc(300_000));
  rewriteHash(db, 0);
  const roll = dice(SEED);
  const acknowledged: number[] = [];

  async function terminateOne(number: number): Promise<void> {
    const words = sharedWords(2);
    const thread = new TestThread(server.share());
    const working = thread.run(work, words, `counter ${number}`, [0, 0.9, 1][number % 3]);
    await Promise.race([Atomics.waitAsync(words, HAS_BEGUN, 0).value, working]);
    for (let turns = roll(30); turns > 0; turns--) await new Promise(setImmediate);
    void thread.worker.terminate();
    // If the thread died during a read, this write waits for its reader flag. The write completes only because
    // detecting the thread's death does not need this thread's event loop.
    rewriteHash(db, number);
    await expect(working).rejects.toThrow('the thread has ended');
    acknowledged[number] = words[ACKNOWLEDGED];
  }

  let next = 0;
  await Promise.all(
    Array.from({ length: LANES }, async () => {
      while (next < TERMINATIONS) await terminateOne(next++);
    }),
  );
  await waitUntil('all slots are free', () => server.attachedThreads.count === 0);
  console.log(`${TERMINATIONS} terminations, ${server.attachedThreads.deathsInReads} with a raised flag`);
  // Only a long run reliably hits deaths during a read. The next test covers that case deterministically.
  if (TERMINATIONS >= 1000) expect(server.attachedThreads.deathsInReads).toBeGreaterThan(TERMINATIONS / 50);
  expect(await db.async.call('DEBUG', 'CHECK')).toBe('OK');
  expect(db.call('CLIENT', 'LIST')).not.toContain('name=thread-');
  const { shared } = server['running'].start;
  // Must run before `close`, which releases the pages to the operating system.
  for (const { arena } of shared.shards) checkMemory(arena);
  await server.close();

  const restarted = (await start(options)).db;
  const counts = acknowledged.map((_, number) => Number(restarted.get(`counter ${number}`)));
  // The last transaction of a thread may have run without its reply being seen.
  expect(counts.filter((count, i) => count !== acknowledged[i] && count !== acknowledged[i] + 1)).toEqual([]);
  const total = String(counts.reduce((sum, count) => sum + count));
  expect(restarted.mget('total', 'total again')).toEqual([total, total]);
});

/**
 * `STAGE` is the index of the shared word that synchronizes the test with a thread in `stopInRead`; the next line lists
 * the word's values. Word 1 is reserved for the `inRead` code.
 */
const STAGE = 0;
const [ATTACHED, MAY_READ, STOPPED] = [1, 2, 3];

/**
 * Runs the JavaScript source `inRead` in the middle of a local read, while this thread's reader flag is set. It does so
 * by patching `Array.prototype.push`, which the KEYS handler calls.
 */
function stopInRead(db: Db, words: Int32Array, inRead: string): void {
  const [attached, stopped] = [1, 3];
  const stop = new Function('words', inRead);
  db.keys('*');
  Atomics.store(words, 0, attached);
  Atomics.wait(words, 0, attached);
  const { push } = Array.prototype;
  Array.prototype.push = function (...items: unknown[]): number {
    if (typeof items[0] === 'number') {
      Array.prototype.push = push;
      Atomics.store(words, 0, stopped);
      Atomics.notify(words, 0);
      stop(words);
    }
    return push.apply(this, items);
  };
  db.keys('*');
}

/**
 * Lets a thread in `stopInRead` start its read, and returns once the thread is paused inside that read. The caller must
 * not yield to the event loop until it has made the thread exit or continue: a server timer would wait for the reader
 * flag and deadlock the test.
 */
async function untilStoppedInRead(words: Int32Array): Promise<void> {
  await waitUntil('the thread has attached', () => words[STAGE] === ATTACHED);
  Atomics.store(words, STAGE, MAY_READ);
  Atomics.notify(words, STAGE);
  Atomics.wait(words, STAGE, MAY_READ, 60_000);
  expect(words[STAGE]).toBe(STOPPED);
}

const AWAIT_SIGNAL = 'Atomics.wait(words, 1, 0);';

test.each([
  ['terminate()', 'for (;;);'],
  ['process.exit()', `${AWAIT_SIGNAL} process.exit();`],
  ['a full heap', `${AWAIT_SIGNAL} for (let all = []; ; ) all = [all, new Array(10000).fill(0.5)];`],
])('a write that waits for a reading thread proceeds when the thread is ended by %s', async (how, inRead) => {
  const server = await start();
  server.db.set('key', 'old');
  const words = sharedWords(2);
  // Keeps the young generation small, because Node.js aborts the whole process if a large young generation is promoted
  // into a full heap.
  const thread = new TestThread(server.share(), {
    resourceLimits: { maxOldGenerationSizeMb: 48, maxYoungGenerationSizeMb: 3 },
  });
  void thread.run(stopInRead, words, inRead);
  await untilStoppedInRead(words);
  if (how === 'terminate()') void thread.worker.terminate();
  Atomics.store(words, 1, 1);
  Atomics.notify(words, 1);
  expect(server.db.set('key', 'new')).toBe('OK');
  await waitUntil('the slot is free', () => server.attachedThreads.count === 0);
  expect(server.attachedThreads.deathsInReads).toBe(1);
});

test('a nested thread that is terminated with its parent during a read does not block writes', async () => {
  const server = await start();
  server.db.set('key', 'old');
  const words = sharedWords(2);
  const parent = new TestThread(server.share());
  await parent.run(
    (_, file, message) => {
      const { Worker, workerData } = process.getBuiltinModule('node:worker_threads');
      new Worker(file, { workerData }).on('error', () => {}).postMessage(message);
    },
    THREAD_FILE,
    { source: String(stopInRead), args: [words, 'for (;;);'] },
  );
  await untilStoppedInRead(words);
  void parent.worker.terminate();
  expect(server.db.set('key', 'new')).toBe('OK');
  await waitUntil('the slots are free', () => server.attachedThreads.count === 0);
  expect(server.attachedThreads.deathsInReads).toBe(1);
});

test('a write waits for a slow reading thread, which is not treated as dead', async () => {
  const server = await start();
  server.db.set('key', 'old');
  const words = sharedWords(2);
  const reading = new TestThread(server.share()).run(
    stopInRead,
    words,
    'Atomics.wait(words, 1, 0, 700); words[1] = 1;',
  );
  await untilStoppedInRead(words);
  server.db.flushall();
  expect(words[1]).toBe(1);
  await reading;
  expect(server.attachedThreads.deathsInReads).toBe(0);
});
