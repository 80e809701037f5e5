/** Tests how the owner of the files lets an operation take the place of a rewrite. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { SAVE } from '../../../../src/engine/stats/save-state.ts';
import { DataFiles, type DataFilesDeps } from '../../../../src/server/persistence/data-files.ts';
import { Snapshots } from '../../../../src/server/persistence/snapshots.ts';
import { createJournalMemory } from '../../../../src/storage/journal/journal-memory.ts';

test('an operation stops the running rewrite, but not the save that follows it', async () => {
  const saves = new Float64Array(SAVE.stop + 1);
  const host = { pause: () => setImmediate() };
  // The snapshots stay busy throughout, as if a save began before the next poll.
  const snapshots = Object.assign(Object.create(Snapshots.prototype), { busy: true, deps: { saves, host } });
  const memory = { ...createJournalMemory(1, { pools: [], chainBytes: 2 ** 18 }), shards: 0 };
  const files = new DataFiles({ host, snapshots, memory, access: { stateBits: () => 0 } } as unknown as DataFilesDeps);
  const rewrite = files.run('rewriting', async () => {
    while (saves[SAVE.stop] === 0) await setImmediate();
    saves[SAVE.stop] = 0;
  });
  const isSaveStopped = files.run('syncing', async () => saves[SAVE.stop] !== 0);
  await rewrite;
  for (let polls = 0; polls < 5; polls++) await setImmediate();
  snapshots.busy = false;
  expect(await isSaveStopped).toBe(false);
});
