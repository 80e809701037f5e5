/** The meaning of the setting snapshot-memory. */
import type { SettingsStore } from './settings-store.ts';

const SHARE_OF_DATA = 0.3;
const MIN_BYTES = 16 * 2 ** 20;
/** Snapshots of little data may use this much, unless `maxmemory` shows that memory is scarce. */
const SMALL_DATA_BYTES = 64 * 2 ** 20;

/** Returns the bytes that a snapshot may keep beside `dataBytes` of data. */
export function snapshotMemoryBound(settings: Pick<SettingsStore, 'number'>, dataBytes: number): number {
  const chosenBytes = settings.number('snapshot-memory');
  if (chosenBytes !== 0) return chosenBytes;
  const forSmallData = Math.min(SMALL_DATA_BYTES, (settings.number('maxmemory') || Infinity) * SHARE_OF_DATA);
  return Math.max(dataBytes * SHARE_OF_DATA, forSmallData, MIN_BYTES);
}
