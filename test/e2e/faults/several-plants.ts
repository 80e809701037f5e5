/** These faults are in the code that EXEC and scripts share. */
import type { Plant } from '../../support/planted-server.ts';

const SEVERAL = 'src/engine/dispatch/run/compound-operation.ts';

/** Lets the latch set contain shards whose latches the thread does not hold. */
export const RELEASES_ONLY_HELD: Plant = {
  file: 'src/storage/shard/latch-set.ts',
  text: 'latches[ids[i]].release();',
  replacement: 'if (latches[ids[i]].held()) latches[ids[i]].release();',
};

/** The last of the latches needed before the first command is not acquired. */
export const LAST_LATCH_NOT_TAKEN: readonly Plant[] = [
  RELEASES_ONLY_HELD,
  {
    file: SEVERAL,
    text: 'const result = executor.latching.acquire(wanted, writes, gateBits, attempt);',
    replacement: `const { count } = wanted;
      if (count > 1) wanted.count--;
      const result = executor.latching.acquire(wanted, writes, gateBits, attempt);
      wanted.count = count;
      if (result === DONE && count > 1) this.latched.add(wanted.ids[count - 1]);`,
  },
];

/** A running script continues without an additional latch if that latch is busy. */
export const BUSY_LATCH_NOT_TAKEN: readonly Plant[] = [
  RELEASES_ONLY_HELD,
  {
    file: SEVERAL,
    text: 'if (!latched.tryAcquire(shard)) return this.releaseFrom(before);',
    replacement: 'if (!latched.tryAcquire(shard)) latched.add(shard);',
  },
];
