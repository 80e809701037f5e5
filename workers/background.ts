/** The background thread: each exported function is a task (src/server/threads/background-tasks.ts). */
import { Piscina } from 'piscina';

// The list brings all commands with it, so it is loaded only if it has types of values that snapshots must write.
if (Piscina.workerData.needsFeatures) await import('../src/features/list.ts');

export { runSave, runSync } from '../src/server/persistence/background-save.ts';
export { warmUpSnapshots } from '../src/server/persistence/snapshot-warm-up.ts';
