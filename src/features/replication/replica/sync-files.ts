/**
 * Updates a replica's files after a full synchronization: its journal, and the received snapshot file. Runs on the
 * acceptor.
 */

import { type Files, OPEN, removeQuietly } from '../../../env/files.ts';
import { replaceOpenFile } from '../../../env/windows-files.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { CANNOT_WRITE } from '../../../server/persistence/data-files.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { NewDataSet, type Replacement } from '../../../server/persistence/new-data-set.ts';
import type { SyncSource } from '../sync-messages.ts';

/**
 * Writes the hidden databases as a new data set that replaces the old one, and then makes them visible. Returns null,
 * or an error message if the old files and data were kept.
 */
export async function replaceJournal(
  { dataFiles, snapshots, log }: Acceptor,
  hidden: NonNullable<Replacement['hidden']>,
  isWanted: () => boolean,
): Promise<string | null> {
  while (isWanted() && snapshots.running) await snapshots.stop();
  log.line('notice', 'MASTER <-> REPLICA sync: Writing the new data to the AOF');
  const dataSet = new NewDataSet(dataFiles, { hidden, isWanted });
  const errorText = await dataSet.replace();
  if (errorText === null || !dataSet.isInEffect) return errorText;
  // The data is in memory, and JournalRenewal writes it again.
  log.line('warning', `MASTER <-> REPLICA sync: The new data is in use, but ${CANNOT_WRITE}: ${errorText}`);
  return null;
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
