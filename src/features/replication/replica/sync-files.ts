/**
 * Updates a replica's files after a full synchronization: its journal, and the received snapshot file. Runs on the
 * acceptor.
 */

import { SAVE } from '../../../engine/stats/save-state.ts';
import { errnoOf, type Files, OPEN, removeQuietly } from '../../../env/files.ts';
import { isSystemError } from '../../../env/thrown.ts';
import { replaceOpenFile } from '../../../env/windows-files.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { dataSetLocation } from '../../../server/persistence/data-directory.ts';
import { writeBases } from '../../../server/persistence/data-set-writer.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { closeUnwritten, wantedPolicies } from '../../../server/persistence/journal-switch.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { STOPPED } from '../../../server/threads/background-tasks.ts';
import type { ManifestFile } from '../../../storage/files/aof-manifest.ts';
import { type DataSetLocation, dropUnfinished, finishReplacing } from '../../../storage/files/data-set.ts';
import { recoverShards, startOf } from '../../../storage/files/recovery.ts';
import { JournalControl } from '../../../storage/journal/journal-control.ts';
import { type JournalStart, JournalWords } from '../../../storage/journal/journal-memory.ts';
import type { SyncSource } from '../sync-messages.ts';

/**
 * Writes the hidden databases as a new data set that replaces the old one. No latch is held while files are written.
 * Returns the positions at which the journals continue after the swap, or an error message if the old files were kept.
 */
export async function replaceJournal(
  acceptor: Acceptor,
  libraries: string[],
  isWanted: () => boolean,
): Promise<JournalStart[] | string> {
  const { host, settings, access, memory, snapshots, log } = acceptor;
  const location = dataSetLocation(settings, host);
  while (isWanted() && snapshots.running) await snapshots.stop();
  if (!isWanted()) return STOPPED;
  log.line('notice', 'MASTER <-> REPLICA sync: Writing the new data to the AOF');
  const rules = settings.text('durability-rule');
  try {
    const written = await writeBases(location, memory.journal.shards, snapshots, () => {}, { libraries });
    if (typeof written === 'string') return written;
    if (!isWanted() || rules !== settings.text('durability-rule')) return STOPPED;
    // Close the old journals: any change from here on affects only the old data, which is about to be replaced.
    await underAllLatchesSoon(access, () => closeUnwritten(host, memory.journal));
    const saves = new Float64Array(memory.saves);
    saves[SAVE.baseBytes] = written.fileBytes;
    saves[SAVE.closedIncrementBytes] = 0;
    return installDataSet(acceptor, location, written.bases);
  } catch (error) {
    if (isSystemError(error)) return error.message;
    throw error;
  } finally {
    dropUnfinished(location);
  }
}

function installDataSet(
  { settings, memory: { journal } }: Acceptor,
  location: DataSetLocation,
  bases: ManifestFile[],
): JournalStart[] {
  const starts = bases.map((_, shard) => new JournalWords(journal, shard).loadHead());
  const policies = wantedPolicies(settings, journal.shards);
  try {
    const dataSet = finishReplacing(location, journal, bases, starts);
    const shards = recoverShards(location, dataSet, { loadTruncated: false, warn() {} });
    return shards.map((one) => startOf(one, policies[one.shard]));
  } catch (error) {
    if (!isSystemError(error)) throw error;
    // The old files are already closed, so report a sync failure: writes are blocked until JournalRenewal has written
    // new files.
    const control = new JournalControl(journal);
    control.reportSyncFailure(0, errnoOf(error));
    control.wakeJournalThread();
    return [];
  }
}

/**
 * Renames the received file to `dbfilename`, as Redis does, unless rdb-del-sync-files is set on a server without
 * persistence.
 */
export async function keepSyncFile({ host, settings, log }: Acceptor, source: SyncSource): Promise<void> {
  const isPersistent = settings.flag('appendonly') || settings.text('save') !== '';
  if (typeof source !== 'string' || (settings.flag('rdb-del-sync-files') && !isPersistent)) return;
  try {
    const inUse = claimsOf(host).take('snapshot', settings.path('dir'), settings.path('dbfilename'));
    if (inUse !== null) throw new Error(inUse);
    const { inPool } = host.files;
    const fd = await inPool.open(source, OPEN.update);
    await inPool.syncData(fd).finally(() => inPool.close(fd));
    const path = `${settings.path('dir')}/${settings.path('dbfilename')}`;
    await inPool.rename(source, path).catch((error) => replaceOpenFile(error, source, path));
  } catch (error) {
    log.line('warning', `The RDB file received from the master cannot be saved: ${(error as Error).message}`);
  }
}

/** Removes the received file, and ignores errors. Does nothing if the source is a pipe. */
export function removeSyncFile(files: Files, source: SyncSource): void {
  if (typeof source === 'string') removeQuietly(files, source);
}
