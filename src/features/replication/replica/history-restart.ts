/**
 * Preserves the replication ID and offset across a restart, so that a master and its replicas can resynchronize
 * partially.
 */

import { DurabilityRules } from '../../../engine/api/rules/durability-rules.ts';
import { SAVE } from '../../../engine/stats/save-state.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { savePosition } from '../../../server/persistence/saved-position.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { LOADING_BITS } from '../../../storage/shard/shared-memory.ts';
import { applyDialectSetting, configuredDialect } from '../master/stream-dialect.ts';
import { adoptHistory, switchRole } from './role-switch.ts';

/** Saves the replication position at the end of a clean shutdown, provided that the journals contain all data. */
export function saveHistory(acceptor: Acceptor): void {
  const { access, memory, stream, log, dataFiles, durabilityProvider } = acceptor;
  if (durabilityProvider !== undefined) return;
  const position = stream.position();
  const hasAllData =
    dataFiles.isOn && !new DurabilityRules(dataFiles.rules).hasNone && (access.stateBits() & LOADING_BITS) === 0;
  if (position === null || !hasAllData || !dataFiles.isClaimed) return;
  try {
    savePosition(dataFiles.location, memory.journal, position);
  } catch (error) {
    log.line('warning', `The replication offset cannot be saved: ${(error as Error).message}`);
  }
}

/**
 * Restores the role, and the replication position stored in the loaded files. Runs at startup, under all latches, after
 * the data is loaded.
 */
export function resumeHistory({
  host,
  settings,
  access,
  memory,
  stream,
  dataDirectory,
  durabilityProvider,
}: Acceptor): void {
  // With Raft, ignore the stored position: the files from which the group was bootstrapped do not describe its current
  // data.
  const position = durabilityProvider === undefined ? dataDirectory.streamPosition : null;
  switchRole(settings, access, stream, host.random);
  if (position === null) return applyDialectSetting(settings, stream, host.random);
  adoptHistory(access, stream, position);
  if (stream.follows) return;
  // A master takes a new replication ID, because its replicas may have changes that are newer than the loaded files.
  stream.promote(newHistoryId(host.random), configuredDialect(settings) ?? position.dialect);
  // If the data came from a journal, maintenance removes the expired keys later and records their deletion.
  if (dataDirectory.hasDataSet) return;
  const saves = new Float64Array(memory.saves);
  for (const ks of access.spaces) {
    const expired = removeExpired(ks, stream, host.clock.wallMs());
    saves[SAVE.expiredKeys] += expired;
    saves[SAVE.loadedKeys] -= expired;
  }
}

/**
 * Removes the expired keys, and returns their number. Appends a DEL for each key to the replication stream, because
 * replicas still store these keys.
 */
function removeExpired(ks: Keyspace, stream: StreamLog, nowMs: number): number {
  const record = new ReplyWriter();
  let count = 0;
  for (let db = 0; db < ks.databases; db++) {
    for (; ks.expiries.firstExpiry(db) <= nowMs; count++) {
      const h = ks.expiries.firstEntry(db);
      ks.key(h);
      record.rewind(0);
      record.array(2);
      record.bulkText('DEL');
      record.bulk(ks.kBuf, ks.kStart, ks.kEnd);
      stream.begin();
      stream.select(db);
      stream.put(record.buf, 0, record.pos);
      stream.commit();
      ks.remove(db, h);
    }
  }
  return count;
}
