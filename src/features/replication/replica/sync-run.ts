/**
 * A full synchronization on the replica, run by the acceptor.
 *
 *   lock ─► drop the old data, unless it is kept ─► workers load the hidden databases ─► write them as a new data set ─► swap
 *
 * Invariant 1: the files contain the old data set until the new data set is complete, and contain the new data set
 *              before any client sees it. So the journal's durability guarantees apply to every change after the
 *              snapshot, even after a promotion.
 * Invariant 2: when the synchronization ends, successfully or not, memory and journal contain the same data, and the
 *              hidden databases are empty.
 */

import { SAVE } from '../../../engine/stats/save-state.ts';
import { statusIfExists } from '../../../env/file-system.ts';
import type { Timer } from '../../../env/host.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { AOF_DIRECTORY_CHANGED } from '../../../server/persistence/directory-claim.ts';
import { replayOpenJournals } from '../../../server/persistence/journal-reload.ts';
import { recountByRules } from '../../../server/persistence/memory-rule-switch.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import { LOADING_BITS, STATE } from '../../../storage/shard/shared-memory.ts';
import type { DataSwap, FullSyncRequest, SyncFailure } from '../sync-messages.ts';
import { loadHidden } from './hidden-load.ts';
import { keepSyncFile, removeSyncFile, replaceJournal } from './sync-files.ts';

/** While a small snapshot is loading, commands wait up to this long before they fail with LOADING. */
const BRIEF_LOAD_MS = 1000;
const NOT_WANTED: SyncFailure = { errorText: 'this server is no longer a replica of that master', cause: 'other' };

/** Executes one FullSyncRequest. `run` reports the outcome to worker 0 with `sync-ended`. */
export class SyncRun {
  private readonly acceptor: Acceptor;
  private order: FullSyncRequest;
  private timeout: Timer | undefined;

  constructor(acceptor: Acceptor, order: FullSyncRequest) {
    this.acceptor = acceptor;
    this.order = order;
  }

  async run(): Promise<void> {
    const { host, dataFiles, supervisor } = this.acceptor;
    const failure = await dataFiles.run('syncing', async () => (await this.begin()) ?? this.replaceData());
    this.endBriefLoad();
    removeSyncFile(host.files, this.order.source);
    supervisor.send(0, { kind: 'sync-ended', failure });
  }

  private readonly isWanted = (): boolean => {
    const { settings, dataFiles, shutdown } = this.acceptor;
    return settings.text('replicaof') === this.order.master && !shutdown.hasBegun && !dataFiles.isShuttingDown;
  };

  /**
   * Enters the loading state, in which REPLICAOF fails or waits. Returns the reason why the load cannot begin, or null.
   */
  private async begin(): Promise<SyncFailure | null> {
    const { dataFiles, access, stream, snapshots, host } = this.acceptor;
    if (dataFiles.isOn && !dataFiles.isClaimed) return { errorText: AOF_DIRECTORY_CHANGED, cause: 'other' };
    // Keep the old data in memory if the journal is unwritable, because it could not be restored from the journal after
    // a failed load.
    if (dataFiles.control.state !== 0) this.order = { ...this.order, keepsOld: true };
    const { keepsOld, id } = this.order;
    const briefBit = this.isSmall ? STATE.briefLoad : 0;
    let begins = false;
    await underAllLatchesSoon(access, () => {
      begins = this.isWanted();
      // As in Redis, clients may read the old data during the load only if it has the same replication ID as the
      // snapshot.
      if (begins) access.setState(briefBit | (keepsOld && id === stream.id ? STATE.asyncLoading : STATE.loading), true);
    });
    this.timeout = host.after(BRIEF_LOAD_MS, () => this.endBriefLoad());
    // Stop a running snapshot of the old data: it would keep that data in memory, and could overwrite the newer file.
    if (begins) await snapshots.stop();
    return begins ? null : NOT_WANTED;
  }

  private get isSmall(): boolean {
    const { source } = this.order;
    const bytes = typeof source === 'string' ? statusIfExists(this.acceptor.host.files, source)?.size : undefined;
    return bytes !== undefined && bytes < this.acceptor.settings.number('loading-process-events-interval-bytes');
  }

  /**
   * Clears STATE.briefLoad, so that commands stop waiting. No latch is needed: if the load is still running, the
   * loading bit makes those commands fail.
   */
  private endBriefLoad(): void {
    const { access } = this.acceptor;
    this.timeout?.close();
    access.setState(STATE.briefLoad, false);
    access.wakeWorkers();
  }

  private async replaceData(): Promise<SyncFailure | null> {
    const { access, log, stream } = this.acceptor;
    if (!this.order.keepsOld) {
      log.line('notice', 'MASTER <-> REPLICA sync: Flushing old data');
      stream.link.isDataDropped = true;
      await this.swap({
        position: { id: newHistoryId(this.acceptor.host.random), offset: 0, db: 0, dialect: this.order.dialect },
        libraries: [],
      });
    }
    log.line('notice', 'MASTER <-> REPLICA sync: Loading DB in memory');
    const failure = await this.loadAndSwap();
    if (failure !== null) await this.undo();
    else stream.link.isDataDropped = false;
    await underAllLatchesSoon(access, () => {
      recountByRules(access);
      access.setState(LOADING_BITS, false);
    });
    return failure;
  }

  private async loadAndSwap(): Promise<SyncFailure | null> {
    const { acceptor, isWanted } = this;
    const { source, id, offset, dialect, keepsOld } = this.order;
    const outcome = await loadHidden(acceptor, source);
    if ('errorText' in outcome) {
      acceptor.log.line('warning', `Internal error in RDB reading: ${outcome.errorText}`);
      return outcome;
    }
    if (keepsOld && !isWanted()) return NOT_WANTED;
    const { loaded, libraries } = outcome;
    const swap = () => this.swap({ position: { id, offset, db: loaded.streamDb, dialect }, libraries });
    if (acceptor.dataFiles.isOn) {
      const errorText = await replaceJournal(acceptor, { libraries, swap }, isWanted);
      if (errorText !== null) return { errorText: `the AOF cannot be written: ${errorText}`, cause: 'other' };
    } else await swap();
    const saves = new Float64Array(acceptor.memory.saves);
    saves[SAVE.loadedKeys] = loaded.keys;
    saves[SAVE.expiredKeys] = loaded.expired;
    await keepSyncFile(acceptor, source);
    return null;
  }

  private async swap(swap: DataSwap): Promise<void> {
    const { supervisor } = this.acceptor;
    const done = supervisor.next(0, 'data-swapped');
    supervisor.send(0, { kind: 'swap-data', ...swap });
    await done;
  }

  private async undo(): Promise<void> {
    const { access, dataFiles, log, shutdown } = this.acceptor;
    await underAllLatchesSoon(access, () => {
      for (const ks of access.spaces) for (let db = ks.databases; db < ks.rootCount; db++) ks.flush(db);
    });
    if (this.order.keepsOld || !dataFiles.isOn || shutdown.hasBegun) return;
    log.line('notice', 'MASTER <-> REPLICA sync: Loading the old data from the AOF');
    await replayOpenJournals(dataFiles, this.acceptor);
  }
}
