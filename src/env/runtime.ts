/** Which JavaScript runtime this is, and whether it runs the tests. */

/** False in Bun and Deno. They have the public modules of Node.js, but its internals only in part. */
export const IS_NODE = !('bun' in process.versions || 'deno' in process.versions);

/** False in Deno, where a file or a socket can be used only by the thread that has opened it. */
export const THREADS_SHARE_FILES = !('deno' in process.versions);

/** Why `appendonly` is refused where threads do not share files. */
export const NO_JOURNAL = 'appendonly does not work in Deno, whose threads share no files: use save, or Node.js or Bun';

/** True if the engine checks its latch invariants for every command. The tests set SKEIN_ASSERT_LATCHES=yes. */
export const ASSERTS_LATCHES = process.env['SKEIN_ASSERT_LATCHES'] === 'yes';
