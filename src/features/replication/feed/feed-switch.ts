/** Implements feed-backlog-size: a master records its changes for the change feed even when it has no replicas. */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Random } from '../../../env/random.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { NOTIFY, PROCESS } from '../../../storage/shard/shared-memory.ts';

/**
 * Applies feed-backlog-size. Call it under all latches when the data is loaded, and when the setting or the role has
 * changed.
 */
export function switchFeed(settings: SettingsStore, access: ShardAccess, stream: StreamLog, random: Random): void {
  const bytes = settings.number('feed-backlog-size');
  stream.marks.keepForFeed(bytes);
  if (bytes === 0 || stream.isOpen || stream.isStandby) return;
  // A replica gets its history from its master.
  if (stream.follows || settings.text('replicaof') !== '') return;
  // Use a new replication ID, because the old ID was visible to clients while changes were not being recorded.
  stream.adopt({ id: newHistoryId(random), offset: stream.headNow(), db: -1, dialect: stream.dialect.name });
  Atomics.or(access.process, PROCESS.notify, NOTIFY.stream);
}
