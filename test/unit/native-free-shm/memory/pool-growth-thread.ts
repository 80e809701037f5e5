/** One of several threads that each take 100 MiB from an empty pool at the same time, and mark their blocks. */
import { workerData } from 'node:worker_threads';
import { Arena, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';

const BYTES = 2 ** 18;
const { pool, ready, fill, threads } = workerData;
const arena = new Arena(createArenaIn(pool));

function meetOthers(time: number): void {
  Atomics.add(ready, 0, 1);
  while (Atomics.load(ready, 0) < time * threads) Atomics.wait(ready, 0, Atomics.load(ready, 0), 1);
}

meetOthers(1);
const blocks = Array.from({ length: 400 }, () => {
  const handle = arena.allocate(BYTES);
  const bytes = arena.bytesOf(handle, BYTES);
  bytes[0] = bytes[BYTES - 1] = fill;
  return handle;
});
meetOthers(2);
for (const handle of blocks) {
  const bytes = arena.bytesOf(handle, BYTES);
  if (bytes[0] !== fill || bytes[BYTES - 1] !== fill) throw new Error(`block ${handle} was overwritten`);
  arena.release(handle);
}
