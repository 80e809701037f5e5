/**
 * Counts the atomic writes of all threads of a server that is started with `--import` of this file. At SIGWINCH the
 * main thread prints `atomic writes <all> <latch acquisitions>`. Counting slows the server down.
 */
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';
import { LATCH_WORDS } from '../../../native-free-shm/sync/latch.ts';
import { SHARD } from '../../../src/storage/shard/shared-memory.ts';

type Write = (words: Int32Array, index: number, first: number, second: number) => number;

const KEY = 'atomic writes';
const [ALL, LATCHES] = [0, 1];
/** The index of a latch's first reader flag. The reader flags start at the latch's second cache line. */
const FIRST_FLAG = SHARD.latch + 16;

/**
 * Returns true if an atomic write releases a latch: an exclusive holder clears the latch word, and a reader clears its
 * flag.
 */
function isRelease(name: string, words: Int32Array, index: number, value: number): boolean {
  if (words.length !== SHARD.latch + LATCH_WORDS || value !== 0) return false;
  return name === 'exchange' ? index === SHARD.latch : name === 'store' && index >= FIRST_FLAG;
}

if (isMainThread) setEnvironmentData(KEY, new SharedArrayBuffer(8));
const counts = new Uint32Array(getEnvironmentData(KEY) as SharedArrayBuffer);
const { add } = Atomics;
const writes = Atomics as unknown as Record<string, Write>;
for (const name of ['add', 'sub', 'and', 'or', 'xor', 'store', 'exchange', 'compareExchange']) {
  const write = writes[name];
  writes[name] = (words, index, first, second) => {
    add(counts, ALL, 1);
    if (isRelease(name, words, index, first)) add(counts, LATCHES, 1);
    return write(words, index, first, second);
  };
}
if (isMainThread) process.on('SIGWINCH', () => console.log(KEY, counts.join(' ')));
