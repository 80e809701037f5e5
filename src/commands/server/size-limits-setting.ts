/** The settings that limit the compact encodings. */
import type { SettingsStore } from '../../config/settings-store.ts';
import type { SizeLimits } from '../../storage/types/size-limits.ts';

/** Copies the settings into this thread's `limits`. It is called after every change of a setting. */
export function readSizeLimits(settings: SettingsStore, limits: SizeLimits): void {
  limits.hashMaxListpackEntries = settings.number('hash-max-listpack-entries');
  limits.hashMaxListpackValue = settings.number('hash-max-listpack-value');
  limits.listMaxListpackSize = settings.number('list-max-listpack-size');
  limits.setMaxIntsetEntries = settings.number('set-max-intset-entries');
  limits.setMaxListpackEntries = settings.number('set-max-listpack-entries');
  limits.setMaxListpackValue = settings.number('set-max-listpack-value');
  limits.sortedSetMaxListpackEntries = settings.number('zset-max-listpack-entries');
  limits.sortedSetMaxListpackValue = settings.number('zset-max-listpack-value');
  limits.hllSparseMaxBytes = settings.number('hll-sparse-max-bytes');
  limits.streamNodeMaxBytes = settings.number('stream-node-max-bytes');
  limits.streamNodeMaxEntries = settings.number('stream-node-max-entries');
  limits.streamIdmpDuration = settings.number('stream-idmp-duration');
  limits.streamIdmpMaxSize = settings.number('stream-idmp-maxsize');
}
