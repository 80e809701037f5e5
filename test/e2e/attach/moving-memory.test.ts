/**
 * An attached thread reads while the server relocates and frees memory through every mechanism that does so. The values
 * are constructed so that the reader can detect a torn or corrupt value.
 */
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { startInThisThread } from '../../../src/embedded/embedded-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { endThreads, removeThreadFile, sharedWords, TestThread } from './test-thread.ts';

const ROUNDS = Number(process.env['MOVING_MEMORY_ROUNDS'] ?? 1);
const FILLERS = 12_000;
const ELEMENTS = 300;
/** The number of `db` calls in one iteration of `read`. */
const CALLS_PER_PASS = 6;
/** Indexes into the Int32Array that the test shares with the reader thread. */
const STOP = 0;
const PASSES = 1;

afterEach(endThreads);
afterAll(removeThreadFile);

/**
 * Reads until `words[STOP]` is set. A key may be missing, but an existing value must be the result of one complete
 * write; otherwise this function throws.
 */
function read(db: Db, words: Int32Array, fillers: number, elements: number): void {
  const checkAll = (name: string, values: unknown[]): void => {
    if (values.length !== 0 && (values.length !== elements || new Set(values).size !== 1))
      throw new Error(`${name} is damaged: ${values.length} elements, ${[...new Set(values)].slice(0, 3)}`);
  };
  while (Atomics.load(words, 0) === 0) {
    const keys = Array.from({ length: 50 }, () => `filler ${Math.floor(Math.random() * fillers)}`);
    for (const [i, value] of db.mget(keys).entries())
      if (value !== null && value !== keys[i].padEnd(200, keys[i]))
        throw new Error(`${keys[i]} has the value ${value}`);
    checkAll('the hash', db.hvals('hash'));
    checkAll('the list', db.lrange('list', 0, -1));
    const scores = db.zrange('scores', 0, -1, { withscores: true }).map(({ score }) => score);
    checkAll('the sorted set', scores);
    checkAll('the document', db.jsonGet<string[]>('document') ?? []);
    if (new Set(db.bfMexists('filter', 'a', 'b', 'c')).size !== 1) throw new Error('half a BF.MADD');
    Atomics.add(words, 1, 1);
  }
}

function writeStructures(db: Db, version: number): void {
  const value = `${version}`.padEnd(70, '.');
  const names = Array.from({ length: ELEMENTS }, (_, i) => `name ${i}`);
  const values = names.map(() => value);
  db.hset('hash', new Map(names.map((name) => [name, value])));
  db.multi().del('list').rpush('list', values).exec();
  db.zadd('scores', Object.fromEntries(names.map((name) => [name, version])));
  db.jsonSet('document', '$', values);
  db.del('filter');
  db.bfMadd('filter', 'a', 'b', 'c');
}

test('growth, defragmentation, SWAPDB, expiry, eviction and FLUSHALL never show a reader a damaged value', async () => {
  const server = await startInThisThread({
    shards: 2,
    'active-defrag-ignore-bytes': 1,
    'active-defrag-cycle-min': 50,
    'maxmemory-policy': 'allkeys-lru',
    'enable-debug-command': 'yes',
  });
  onTestFinished(() => server.close());
  const { db } = server;
  const info = (field: string): number => Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(String(db.call('INFO')))![1]);
  const words = sharedWords(2);
  const reading = new TestThread(server.share()).run(read, words, FILLERS, ELEMENTS);
  let version = 0;

  /**
   * Runs `change`, then keeps writing until the reader has completed more than 20 further passes and the INFO field
   * `counter`, if given, has increased.
   */
  async function beside(change: () => unknown, counter?: string): Promise<void> {
    const [passes, count] = [words[PASSES], counter === undefined ? 0 : info(counter)];
    await change();
    const isOver = (): boolean => {
      writeStructures(db, ++version);
      return words[PASSES] > passes + 20 && (counter === undefined || info(counter) > count);
    };
    await Promise.race([reading, waitUntil(`the reader, and ${counter}`, isOver)]);
  }
  const eachFiller = (change: (key: string, i: number) => unknown) => (): void => {
    for (let i = 0; i < FILLERS; i++) {
      change(`filler ${i}`, i);
      if (i % 1000 === 0) writeStructures(db, ++version);
    }
  };
  const fill = eachFiller((key) => db.set(key, key.padEnd(200, key)));
  const thinOut = eachFiller((key, i) => i % 8 === 0 || db.del(key));
  const expire = eachFiller((key) => db.pexpire(key, 5));

  await beside(() => {});
  for (let round = 0; round < ROUNDS; round++) {
    await beside(fill);
    await beside(thinOut, 'active_defrag_hits');
    await beside(() => db.swapdb(0, 1));
    await beside(fill);
    await beside(() => db.async.call('CONFIG', 'SET', 'maxmemory', info('used_memory') - 1e6), 'evicted_keys');
    await db.async.call('CONFIG', 'SET', 'maxmemory', 0);
    await beside(expire, 'expired_keys');
    await beside(() => db.flushall({ async: true }));
  }
  Atomics.store(words, STOP, 1);
  await reading;
  expect(await db.async.call('DEBUG', 'CHECK')).toBe('OK');
  // Check that reads ran locally in the attached thread. Each call that falls back to the server increments
  // total_reads_processed, whereas commandstats also counts local calls.
  expect(info('total_reads_processed')).toBeLessThan(CALLS_PER_PASS * words[PASSES]);
});
