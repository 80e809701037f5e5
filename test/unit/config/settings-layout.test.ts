/**
 * The Raft thread and the cluster thread read the settings of features without having added them to their own settings
 * table.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect, test } from 'vitest';
import { SettingsStore } from '../../../src/config/settings-store.ts';
import '../../../src/features/list.ts';

test('a thread that has not loaded the feature list can read the settings of features', async () => {
  const source = `
    const { parentPort, workerData } = require('node:worker_threads');
    import(workerData.store).then(({ SettingsStore }) => {
      const store = new SettingsStore(workerData.memory);
      parentPort.postMessage([store.number('raft-wait'), store.text('raft-name'), store.text('raft-reads')]);
    });`;
  const workerData = {
    memory: SettingsStore.create({ 'raft-wait': 7, 'raft-name': 'ours', 'raft-reads': 'lease' }),
    store: new URL('../../../src/config/settings-store.ts', import.meta.url).href,
  };
  expect(await once(new Worker(source, { eval: true, workerData }), 'message')).toEqual([[7, 'ours', 'lease']]);
});
