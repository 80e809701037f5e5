/** Starts the threads that write and sync the journals, and logs what they report. */

import type { Worker } from 'node:worker_threads';
import { DOORBELL_WORDS } from '../../../native-free-shm/sync/doorbell.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { errnoText } from '../../env/files.ts';
import type { JournalReport } from '../../storage/journal/committer.ts';
import { JOURNAL_STATE } from '../../storage/journal/journal-memory.ts';
import type { JournalMessage } from '../../storage/journal/journal-thread.ts';
import { takeLaneRequest } from '../../storage/journal/sync-lanes.ts';
import { PROCESS, type SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { DataFiles, DataFilesDeps } from '../persistence/data-files.ts';
import { JournalRenewal } from '../persistence/journal-renewal.ts';
import { JOURNAL_THREAD_LIMITS, type Supervisor } from '../threads/supervisor.ts';
import type { ThreadBudget } from '../threads/thread-budget.ts';

export interface JournalThreadsDeps {
  dataFiles: DataFiles;
  shared: SharedMemory;
  supervisor: Supervisor;
  threadBudget: ThreadBudget;
  /** The number of threads that the journal thread may wake. */
  threads: number;
}

/**
 * Starts the journal thread and the sync lanes on demand, on the acceptor. It starts no journal thread if Raft
 * consumes the journals.
 */
export class JournalThreads {
  private readonly deps: JournalThreadsDeps & DataFilesDeps;
  private readonly renewal: JournalRenewal;
  hasStarted = false;
  /**
   * Resolves when the journal thread has loaded its code, or immediately if no thread was started. It never rejects:
   * the supervisor reports the thread's death.
   */
  running: Promise<void> = Promise.resolve();

  constructor(deps: JournalThreadsDeps) {
    this.deps = { ...deps.dataFiles.deps, ...deps };
    this.renewal = new JournalRenewal(deps.dataFiles);
    const { host, dataFiles } = this.deps;
    host.afterThreads(() => dataFiles.control.closeFiles(host.files));
  }

  /**
   * Starts the journal thread, unless it is running. Throws a system error (with `syscall`) if there is not enough
   * memory for the thread.
   */
  start(): void {
    const { host, memory: journal, shared, threads } = this.deps;
    if (this.hasStarted || journal.hasDurabilityProvider) return;
    const doorbells = { memory: shared.process, first: PROCESS.doorbells, stride: DOORBELL_WORDS, threads };
    const thread = this.startThread('journal', { journal, doorbells }, 'skein-journal', 'the journal thread');
    this.hasStarted = true;
    this.running = new Promise((resolve) => {
      const onMessage = (message: JournalMessage) => (message === 'running' ? resolve() : this.onReport(message));
      thread.on('message', host.guard(onMessage, undefined));
    });
  }

  /** Starts the sync lanes (helper threads) once a group commit has requested them. */
  tick(): void {
    const { memory: journal, threadBudget } = this.deps;
    if (!takeLaneRequest(journal, () => threadBudget.allows('lane', journal.lanes) === journal.lanes)) return;
    threadBudget.add('lane', journal.lanes);
    for (let lane = 0; lane < journal.lanes; lane++)
      this.startThread('sync-lane', { journal, lane }, `skein-sync-${lane}`, `sync lane ${lane}`);
  }

  private startThread(file: string, workerData: object, name: string, title: string): Worker {
    // Disable file descriptor tracking, because other threads may close the files that this thread opens.
    const thread = this.deps.host.threads.start(file, {
      workerData,
      name,
      trackUnmanagedFds: false,
      resourceLimits: JOURNAL_THREAD_LIMITS,
    });
    this.deps.supervisor.watchJournal(thread, title);
    const ended = new Promise((resolve) => thread.once('exit', resolve));
    this.deps.host.atExit(() => {
      // Wait for the `exit` event instead: in Bun, the promise of `terminate` never settles if the thread has already
      // exited.
      void thread.terminate();
      return ended;
    });
    return thread;
  }

  private onReport({ state, shard, errno }: JournalReport): void {
    const { settings, log, saves, dataFiles } = this.deps;
    const works = settings.flag('appendonly') ? 'The AOF is writable again' : 'The AOF has been turned off';
    const fails = `The AOF of shard ${shard} cannot be written: ${errnoText(errno)}. Writes are refused.`;
    log.line('warning', state === 0 ? works : fails);
    // Giving up the new files at once allows writes again.
    if (state !== 0 && dataFiles.control.isProvisional) saves[SAVE.stop] = 1;
    if ((state & JOURNAL_STATE.syncFailed) !== 0) this.renewal.begin();
  }
}
