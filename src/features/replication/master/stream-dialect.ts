/**
 * Chooses the dialect of the replication stream. Offsets count the bytes of one stream, so all replicas get the same
 * (rule "one dialect per history").
 *
 * A Skein replica reads every dialect and loses nothing in any. So only *foreign* replicas matter: Redis, Valkey, and
 * tools.
 *
 * Invariant 1: a foreign replica gets its snapshot in the dialect of the stream. A richer one would give it expiry
 *              times of which it never hears again, and after a promotion it would delete fields that were made
 *              persistent.
 * Invariant 2: a foreign replica never continues over a change of the dialect (`StreamLog.resume`).
 */
import type { SettingsStore } from '../../../config/settings-store.ts';
import { enumWord } from '../../../config/settings-table.ts';
import { underAllLatches } from '../../../server/threads/all-latches.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import type { ReplicaOptions } from '../../../storage/backlog/replica-options.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { canRead, isPeerDialectName, type PeerDialectName } from '../../../storage/keyspace/rdb/dialects.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';

/** Returns the dialect that the setting repl-dialect names, or null for `auto`. */
export function configuredDialect(settings: SettingsStore): PeerDialectName | null {
  const word = enumWord('repl-dialect', settings.number('repl-dialect'));
  return isPeerDialectName(word) ? word : null;
}

/**
 * Gives the stream of a master the dialect that the setting names, if it names one. The caller must hold all latches.
 */
export function applyDialectSetting(settings: SettingsStore, stream: StreamLog): void {
  const wanted = configuredDialect(settings);
  if (wanted !== null) stream.changeDialect(wanted, newHistoryId(), true);
}

/**
 * Prepares the stream for a foreign replica, which `continues` if the backlog has its position. The caller must hold no
 * latch.
 *
 * If the replica needs a snapshot and no other foreign one is connected, the stream takes the dialect of the setting,
 * or else the replica's. A promoted replica has the dialect of its old master. The setting replaces that as soon as a
 * replica may be unable to read it.
 */
export function adaptDialect(
  { settings, access, log }: { settings: SettingsStore; access: ShardAccess; log: StreamLog },
  options: ReplicaOptions,
  continues: boolean,
): void {
  const configured = configuredDialect(settings);
  const own = options.dialect ?? 'redis-7';
  const wanted = configured ?? own;
  const isForced = configured !== null && !canRead(own, log.dialect.name);
  if (log.follows || wanted === log.dialect.name) return;
  if (continues && mayFollow(log, options) && !isForced) return;
  underAllLatches(access, () => log.changeDialect(wanted, newHistoryId(), isForced));
}

/** Returns true unless a foreign replica has said that it speaks a dialect in which it cannot follow the stream. */
export function mayFollow(stream: StreamLog, { dialect }: ReplicaOptions): boolean {
  return dialect === null || canRead(dialect, stream.dialect.name);
}

/**
 * Returns what an operator should know about a foreign replica that follows the stream, or null if its dialect is that
 * of the stream.
 */
export function dialectWarning(stream: StreamLog, { dialect }: ReplicaOptions): string | null {
  const { name } = stream.dialect;
  if ((dialect ?? 'redis-7') === name) return null;
  return dialect === null
    ? `does not say which server it is, and fails unless it reads the dialect ${name} (repl-dialect)`
    : `knows the dialect ${dialect}, but gets only the data that ${name} has (repl-dialect)`;
}
