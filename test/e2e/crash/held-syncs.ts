/** Stalls the fsyncs of a server for as long as a test wants. */
import type { Plant } from '../../support/planted-server.ts';

/**
 * Replaces fsync with a wait that lasts until the file at the path SKEIN_HOLD is removed. Every sync takes at least
 * 3 ms, so no worker syncs on its own thread.
 */
export const HELD_SYNCS: Plant = {
  file: 'src/env/files.ts',
  text: 'fs.fdatasyncSync(fd);',
  replacement: `do Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);
    while (fs.existsSync(process.env.SKEIN_HOLD));`,
};
