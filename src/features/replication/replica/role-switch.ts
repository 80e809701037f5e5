/**
 * Makes the server a replica or a master, according to the settings. The connection to the master is opened later
 * (ReplicaRole).
 */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Random } from '../../../env/random.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import { LINK } from '../../../storage/backlog/replication-memory.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { StreamPosition } from '../../../storage/backlog/stream-position.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { NOTIFY, PROCESS, STATE } from '../../../storage/shard/shared-memory.ts';
import { switchFeed } from '../feed/feed-switch.ts';

/** Sets the state bits and the stream's role from the settings. The caller must hold all latches. */
export function switchRole(settings: SettingsStore, access: ShardAccess, stream: StreamLog, random: Random): void {
  const isReplica = settings.text('replicaof') !== '';
  const isReadOnly = settings.flag('replica-read-only');
  access.renewGeneration();
  access.setState(STATE.replica, isReplica);
  access.setState(STATE.readOnly, isReplica && isReadOnly);
  if (isReplica && !isReadOnly) Atomics.or(access.process, PROCESS.notify, NOTIFY.localWrites);
  else Atomics.and(access.process, PROCESS.notify, ~NOTIFY.localWrites);
  if (isReplica && !stream.follows) stream.followMaster();
  else if (!isReplica && stream.follows) stream.promote(newHistoryId(random));
  switchFeed(settings, access, stream, random);
  refuseStaleReads(settings, access, stream);
}

/**
 * Makes the replication stream continue from `position`, which must correspond to the current data. The caller must
 * hold all latches.
 */
export function adoptHistory(access: ShardAccess, stream: StreamLog, position: StreamPosition): void {
  stream.adopt(position);
  Atomics.or(access.process, PROCESS.notify, NOTIFY.stream);
}

/** Applies replica-serve-stale-data. Call it when the setting, the role or the connection to the master has changed. */
export function refuseStaleReads(settings: SettingsStore, access: ShardAccess, stream: StreamLog): void {
  const isStale = stream.isStopped || (stream.follows && stream.link.state !== LINK.connected);
  access.setState(STATE.stale, isStale && !settings.flag('replica-serve-stale-data'));
}
