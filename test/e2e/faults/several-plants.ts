/** These faults are in the code that EXEC and scripts share. */
import type { Plant } from '../../support/planted-server.ts';

const SEVERAL = 'src/engine/dispatch/atomic/atomic-batch.ts';

/** The last of the latches needed before the first command is not acquired. */
export const LAST_LATCH_NOT_TAKEN: readonly Plant[] = [
  {
    file: SEVERAL,
    text: 'const result = executor.latching.acquire(writes, gateBits, attempt);',
    replacement: `if (count > 1) ctx.heldCount--;
      const result = executor.latching.acquire(writes, gateBits, attempt);
      ctx.heldCount = count; this.untaken = count > 1 ? latched[count - 1] : -1;`,
  },
  {
    file: SEVERAL,
    text: 'this.executor.latching.latches[shard].release();',
    replacement: 'if (shard !== this.untaken) this.executor.latching.latches[shard].release();',
  },
];

/** A running script continues without an additional latch if that latch is busy. */
export const BUSY_LATCH_NOT_TAKEN: readonly Plant[] = [
  {
    file: SEVERAL,
    text: 'if (!this.executor.latching.latches[shard].tryAcquire()) return this.releaseFrom(before);',
    replacement: 'if (!this.executor.latching.latches[shard].tryAcquire()) (this.untaken ??= new Set()).add(shard);',
  },
  {
    file: SEVERAL,
    text: 'this.executor.latching.latches[shard].release();',
    replacement: 'if (this.untaken?.delete(shard) !== true) this.executor.latching.latches[shard].release();',
  },
];
