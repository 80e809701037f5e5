/** Flags that describe the JavaScript runtime, and whether test assertions are enabled. */

/** False in Bun and Deno, which provide Node.js's public modules but only some of its internals. */
export const IS_NODE = !('bun' in process.versions || 'deno' in process.versions);

/** False in Deno, where a file or a socket can be used only by the thread that has opened it. */
export const THREADS_SHARE_FILES = !('deno' in process.versions);

/** The error message for `appendonly` in a runtime whose threads cannot share file descriptors. */
export const NO_JOURNAL =
  'appendonly does not work in Deno, whose threads cannot share files: use save, Node.js or Bun';

/** True if the invariants that cost time in every command are asserted. The tests set SKEIN_ASSERT_LATCHES=yes. */
export const ASSERTS_LATCHES = process.env['SKEIN_ASSERT_LATCHES'] === 'yes';
