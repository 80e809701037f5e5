/**
 * Checks that an attached thread can read memory that the server commits later, although the thread takes no lock and
 * is not notified of the growth.
 */
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { startInThisThread } from '../../../src/embedded/embedded-server.ts';
import { endThreads, removeThreadFile, sharedWords, TestThread } from './test-thread.ts';

const KEYS = 2000;
const VALUE_BYTES = 50_000;

afterEach(endThreads);
afterAll(removeThreadFile);

/**
 * Reads each key as soon as `words[0]` signals that the key was written, and stores the number of keys read in
 * `words[1]`. Returns the numbers of the keys whose value was wrong.
 */
function read(db: Db, words: Int32Array, keys: number, bytes: number): number[] {
  const wrong = [];
  for (let n = 0; n < keys; n++) {
    Atomics.wait(words, 0, n);
    if (db.getrange(`k${n}`, bytes, -1) !== `end ${n}`) wrong.push(n);
    Atomics.store(words, 1, n + 1);
    Atomics.notify(words, 1);
  }
  return wrong;
}

test('a thread reads keys in segments that were opened after it has attached', async () => {
  const server = await startInThisThread({ shards: 2 });
  onTestFinished(() => server.close());
  const thread = new TestThread(server.share());
  await thread.run((db) => db.get('nothing'));
  const words = sharedWords(2);
  const reading = thread.run(read, words, KEYS, VALUE_BYTES);
  // This loop blocks the server's event loop, so the thread can only succeed by reading shared memory directly.
  for (let n = 0; n < KEYS; n++) {
    server.db.setrange(`k${n}`, VALUE_BYTES, `end ${n}`);
    Atomics.store(words, 0, n + 1);
    Atomics.notify(words, 0);
    expect(Atomics.wait(words, 1, n, 45_000)).not.toBe('timed-out');
  }
  expect(await reading).toEqual([]);
  expect(server['acceptor']!.access.pools[0].u8.length).toBeGreaterThan(5);
});
