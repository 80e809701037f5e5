/**
 * The acceptor's interface to the background thread and its helper threads. Their tasks run in workers/background.ts.
 *
 * Once started, the background thread is kept alive until `stop`, so a snapshot that has begun can always be completed,
 * and by code that is already JIT-compiled. The helpers are a second pool that exists only for one snapshot or sync.
 * Both pools have a fixed size, because piscina cannot fail an individual task when the OS refuses to create a thread
 * for it, and such a refusal must not terminate the server.
 *
 * Invariant 1: a pool gets work only after all its threads have responded. Without helpers the work just takes longer.
 * Invariant 2: a task runs for every file of a snapshot, even after a failure, because only the task releases the
 *              snapshots of the file's shards.
 */
import type { Log } from '../../engine/stats/log.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { removeQuietly } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import type { ThreadPool } from '../../env/new-thread.ts';
import { DataSetError, type DataSetLocation } from '../../storage/files/data-set.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import { featureTypeNames } from '../../storage/keyspace/data-type-table.ts';
import {
  type DataSetSteps,
  emptySaveResult,
  type SaveResult,
  type SaveTask,
  type StepArguments,
  type StepResult,
  type SyncResult,
  type SyncTask,
  type TaskRequest,
} from '../threads/background-tasks.ts';
import { BACKGROUND_THREAD_LIMITS } from '../threads/supervisor.ts';
import type { ThreadBudget } from '../threads/thread-budget.ts';

type Pool = ThreadPool<TaskRequest, unknown>;

const EMPTY_TASK: TaskRequest = { name: 'runSync', task: { fds: [], directories: [] } };

/** Runs snapshot writes and fsync calls on threads that do not serve clients. */
export class BackgroundThread {
  /** The number of calls of `start`, which precedes every task of the thread. */
  uses = 0;
  private readonly host: Host;
  private readonly log: Log;
  private readonly budget: ThreadBudget;
  private started: Promise<Pool> | null = null;
  private readonly pools = new Set<Pool>();
  private isSaving = false;
  private runningSyncs = 0;

  constructor(host: Host, log: Log, budget: ThreadBudget) {
    this.host = host;
    this.log = log;
    this.budget = budget;
    host.atExit(() => Promise.all(Array.from(this.pools, (pool) => pool.close())));
  }

  /**
   * Starts the thread unless it is already running. Rejects with an error that has a `syscall` property if the OS
   * refuses to create the thread; the next call tries again.
   */
  start(): Promise<Pool> {
    this.uses++;
    this.started ??= this.open(1).catch((error: Error) => {
      this.started = null;
      throw Object.assign(new Error(`the background thread cannot start: ${error.message}`), { syscall: 'thread' });
    });
    return this.started;
  }

  /**
   * Terminates the thread, and resolves to true once it has exited. Resolves to false if there is no thread, or if a
   * sync is running. Must not be called during a snapshot. The next task starts a new thread.
   */
  async stop(): Promise<boolean> {
    const { started } = this;
    if (started === null || this.runningSyncs > 0) return false;
    this.started = null;
    await this.close(await started);
    return true;
  }

  /**
   * Writes all files of a snapshot or none, and releases the snapshot. Up to `helpers` additional threads write files
   * in parallel. If a task throws or its thread dies, the server exits, because a latch may still be held.
   */
  async save(
    common: Omit<SaveTask, 'file' | 'writer'>,
    files: readonly SaveTask['file'][],
    helpers: number,
  ): Promise<SaveResult> {
    const total = emptySaveResult();
    const waiting = files.values();
    const written: string[] = [];
    // A writer runs one task at a time, so no two running tasks have the same thread number.
    const write = async (pool: Pool, writer: number): Promise<void> => {
      for (const file of waiting) {
        const result = (await pool.run({ name: 'runSave', task: { ...common, file, writer } })) as SaveResult;
        addResult(total, result);
        if (result.errorText !== '') new Float64Array(common.saves)[SAVE.stop] = 1;
        else if ('finalName' in file) written.push(`${file.directory}/${file.finalName}`);
      }
    };
    const help = (pool: Pool, length: number) => Promise.all(Array.from({ length }, (_, n) => write(pool, 1 + n)));
    const own = await this.start();
    this.isSaving = true;
    await Promise.all([write(own, 0), this.withHelpers(helpers, help)]).catch((error) => {
      this.host.watch(Promise.reject(error));
      throw error;
    });
    this.isSaving = false;
    if (total.errorText !== '') for (const path of written) removeQuietly(this.host.files, path);
    return total;
  }

  /**
   * Runs a sync task. If a snapshot is being written and the memory allows it, the task runs on a temporary helper
   * thread instead of queueing after the snapshot. Rejects with the errors of `start`.
   */
  async sync(task: SyncTask): Promise<SyncResult> {
    const run = (pool: Pool) => pool.run({ name: 'runSync', task }) as Promise<SyncResult>;
    this.runningSyncs++;
    try {
      const helped = this.isSaving ? await this.withHelpers(1, run) : null;
      return helped ?? (await run(await this.start()));
    } finally {
      this.runningSyncs--;
    }
  }

  /**
   * Calls a function of data-set.ts on the thread. Use it inside `Snapshots.whileRunning`. Rejects with a DataSetError
   * that has an `errno`, or with the errors of `start`.
   */
  async runStep<Name extends keyof DataSetSteps>(
    { parent, directory, prefix, keepsHistory }: DataSetLocation,
    step: Name,
    args: StepArguments<Name>,
    waitsMemory: JournalMemory,
  ): Promise<ReturnType<DataSetSteps[Name]>> {
    const paths = { parent, directory, prefix };
    const task = { step, paths, keepsHistory: keepsHistory?.() === true, args, waitsMemory };
    const result = (await (await this.start()).run({ name: 'runStep', task })) as StepResult;
    if ('errorText' in result) throw Object.assign(new DataSetError(result.errorText), { errno: result.errno });
    return result.value as ReturnType<DataSetSteps[Name]>;
  }

  /**
   * Runs `work` on a temporary pool of up to `wanted` threads, then closes the pool. Returns null if the memory allows
   * no thread, or, with a warning, if the threads cannot start.
   */
  private async withHelpers<T>(wanted: number, work: (pool: Pool, threads: number) => Promise<T>): Promise<T | null> {
    const threads = this.budget.allows('helper', wanted);
    if (threads === 0) return null;
    this.budget.add('helper', threads);
    const pool = await this.open(threads).catch((error: Error) => {
      this.log.line(
        'warning',
        `The background thread continues without helper threads, because its helpers cannot start: ${error.message}`,
      );
      return null;
    });
    try {
      return pool && (await work(pool, threads).finally(() => this.close(pool)));
    } finally {
      this.budget.remove('helper', threads);
    }
  }

  private async open(threads: number): Promise<Pool> {
    leaveMissingDirectory(this.host);
    let hasStarted = false;
    const pool: Pool = this.host.threads.pool('background', {
      minThreads: threads,
      maxThreads: threads,
      // An error in an idle thread is fatal, because the next snapshot could not be written, and that may be the final
      // snapshot at shutdown.
      onIdleError: (error) => hasStarted && this.host.watch(Promise.reject(error)),
      workerData: { featureTypes: featureTypeNames() },
      resourceLimits: BACKGROUND_THREAD_LIMITS,
    });
    this.pools.add(pool);
    try {
      // Each thread runs one empty task, which proves that it has started.
      await Promise.all(Array.from({ length: threads }, () => pool.run(EMPTY_TASK)));
      hasStarted = true;
      return pool;
    } catch (error) {
      await this.close(pool);
      throw error;
    }
  }

  private close(pool: Pool): Promise<void> {
    this.pools.delete(pool);
    return pool.close();
  }
}

/**
 * Adds the result of one file to `total`. The first error is kept, because later files only report that they were
 * stopped as a consequence.
 */
function addResult(total: SaveResult, result: SaveResult): void {
  total.errorText ||= result.errorText;
  total.errno ||= result.errno;
  total.keys += result.keys;
  total.lossyKeys += result.lossyKeys;
  total.fileBytes += result.fileBytes;
  total.keptBytes += result.keptBytes;
  total.longestSliceMs = Math.max(total.longestSliceMs, result.longestSliceMs);
}

/**
 * Changes the working directory to / if it has been removed, because Node.js cannot start a worker thread in a missing
 * directory. File paths are not affected: they are all based on the `dir` setting.
 */
function leaveMissingDirectory(host: Host): void {
  try {
    // The current directory is a cached path, so chdir() is needed to find out whether the directory still exists.
    host.enterDirectory(host.currentDirectory());
  } catch {
    host.enterDirectory('/');
  }
}
