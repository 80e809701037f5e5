/** An attached thread reads compressed strings and lists while the server converts them and reuses its dictionaries. */
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { startInThisThread } from '../../../src/embedded/embedded-server.ts';
import { page, record } from '../../support/record-kinds.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { endThreads, removeThreadFile, sharedWords, TestThread } from './test-thread.ts';

/** Indexes into the Int32Array that the test shares with the reader thread. */
const STOP = 0;
const PASSES = 1;

afterEach(endThreads);
afterAll(removeThreadFile);

/** Reads until `words[STOP]` is set. Key `i` and element `i` of the list must be `values[i]`. */
function read(db: Db, words: Int32Array, values: string[]): void {
  for (let i = 0; Atomics.load(words, 0) === 0; i = (i + 37) % values.length) {
    const value = values[i];
    const found = [db.get(`${i}`), db.mget('0', `${i}`)[1], db.lindex('list', i), db.lrange('list', i, i + 40)[0]];
    if (found.some((one) => one !== value) || db.getrange(`${i}`, -9, -1) !== value.slice(-9))
      throw new Error(`value ${i} is damaged`);
    Atomics.add(words, 1, 1);
  }
}

test('conversions in both directions, and new dictionaries, never show a reader a damaged value', async () => {
  const server = await startInThisThread({ shards: 2 });
  onTestFinished(() => server.close());
  const { db } = server;
  const info = (field: string): number => Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(String(db.call('INFO')))![1]);
  const values = Array.from({ length: 3000 }, (_, i) => (i % 300 === 1 ? page(i, 100 * i) : record(i % 3, i)));
  for (const [i, value] of values.entries()) db.set(`${i}`, value);
  db.rpush('list', values);
  const words = sharedWords(2);
  const reading = new TestThread(server.share()).run(read, words, values);

  /** Runs a command, and waits for the end of the conversion and for 200 passes of the reader after it. */
  async function convert(line: string): Promise<boolean[]> {
    await db.async.call(line.split(' '));
    await waitUntil('the conversion has ended', () => info('compression_converting') === 0);
    const passes = words[PASSES];
    await Promise.race([reading, waitUntil('the reader', () => words[PASSES] > passes + 200)]);
    return [info('compressed_strings') > 500, info('compressed_list_nodes') > 0];
  }

  for (let round = 0; round < 2; round++) {
    expect(await convert('CONFIG SET string-compression yes list-compress-depth 1')).toEqual([true, true]);
    expect(await convert(`ACL SETUSER other ~${round}* +@all`)).toEqual([true, true]);
    expect(await convert('CONFIG SET string-compression no list-compress-depth 0')).toEqual([false, false]);
  }
  Atomics.store(words, STOP, 1);
  await reading;
});
