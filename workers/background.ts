/** The background thread: each exported function is a task (src/server/threads/background-tasks.ts). */
export { runSave, runSync } from '../src/server/persistence/background-save.ts';
export { warmUpSnapshots } from '../src/server/persistence/snapshot-warm-up.ts';
