/**
 * The background thread and its helpers, as the acceptor uses them. Their tasks run in workers/background.ts.
 *
 * The background thread stays once it runs, so a snapshot that has begun can always be ended, and by compiled code.
 * Helpers are a second pool that lives for one piece of work. Both pools have a fixed size: piscina cannot report to a
 * task that the system has refused the thread for it, and that must not end a server.
 *
 * Invariant 1: only a pool whose threads have all answered gets work. Without helpers the work just takes longer.
 * Invariant 2: each file of a snapshot gets its task, also after a failure, because only that releases its shards.
 */
import type { Log } from '../../engine/stats/log.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { removeQuietly, systemFiles } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import { newPool, type ThreadPool } from '../../env/new-thread.ts';
import { featureTypeNames } from '../../storage/keyspace/data-type-table.ts';
import {
  emptySaveResult,
  type SaveResult,
  type SaveTask,
  type SyncResult,
  type SyncTask,
  type TaskRequest,
} from '../threads/background-tasks.ts';

type Pool = ThreadPool<TaskRequest, unknown>;

const EMPTY_TASK: TaskRequest = { name: 'runSync', task: { fds: [], directories: [] } };

/** Runs the tasks of snapshots, and syncs, off the threads that serve clients. */
export class BackgroundThread {
  private readonly host: Host;
  private readonly log: Log;
  private started: Promise<Pool> | null = null;
  private readonly pools = new Set<Pool>();
  private isSaving = false;

  constructor(host: Host, log: Log) {
    this.host = host;
    this.log = log;
    host.atExit(() => Promise.all(Array.from(this.pools, (pool) => pool.close())));
  }

  /**
   * Starts the thread, unless it runs. Throws an error with `syscall` if the system refuses; the next call tries again.
   */
  start(): Promise<Pool> {
    this.started ??= this.open(1).catch((error: Error) => {
      this.started = null;
      throw Object.assign(new Error(`the background thread cannot start: ${error.message}`), { syscall: 'thread' });
    });
    return this.started;
  }

  /**
   * Writes all files of a snapshot, or none, and releases it. Up to `helpers` more threads take files, too. If a task
   * throws or its thread dies, the server ends, because a latch may still be held.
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
    const help = (pool: Pool) => Promise.all(Array.from({ length: helpers }, (_, n) => write(pool, 1 + n)));
    const own = await this.start();
    this.isSaving = true;
    await Promise.all([write(own, 0), helpers > 0 && this.withHelpers(helpers, help)]).catch((error) => {
      this.host.watch(Promise.reject(error));
      throw error;
    });
    this.isSaving = false;
    if (total.errorText !== '') for (const path of written) removeQuietly(systemFiles, path);
    return total;
  }

  /** Runs a sync. With `mayGetHelper` it does not wait for the file of a snapshot. Throws what `start` throws. */
  async sync(task: SyncTask, mayGetHelper: boolean): Promise<SyncResult> {
    const run = (pool: Pool) => pool.run({ name: 'runSync', task }) as Promise<SyncResult>;
    const helped = this.isSaving && mayGetHelper ? await this.withHelpers(1, run) : null;
    return helped ?? run(await this.start());
  }

  /** Runs `work` with a new pool, and ends that. Returns null, and warns, if its threads cannot start. */
  private async withHelpers<T>(threads: number, work: (pool: Pool) => Promise<T>): Promise<T | null> {
    const pool = await this.open(threads).catch((error: Error) => {
      this.log.line('warning', `The background thread works alone, because its helpers cannot start: ${error.message}`);
      return null;
    });
    return pool && work(pool).finally(() => this.close(pool));
  }

  private async open(threads: number): Promise<Pool> {
    leaveMissingDirectory(this.host);
    let hasStarted = false;
    const pool: Pool = newPool('background', {
      minThreads: threads,
      maxThreads: threads,
      // The next snapshot could not be written, and that may be the one of a shutdown.
      onIdleError: (error) => hasStarted && this.host.watch(Promise.reject(error)),
      workerData: { featureTypes: featureTypeNames() },
      // The threads run little code, and their objects die young.
      resourceLimits: { codeRangeSizeMb: 32, maxYoungGenerationSizeMb: 3 },
    });
    this.pools.add(pool);
    try {
      // Each thread takes one of these tasks, and so shows that it runs.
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

/** Adds the result of one file. The first error stays, because later files are only stopped for it. */
function addResult(total: SaveResult, result: SaveResult): void {
  total.errorText ||= result.errorText;
  total.keys += result.keys;
  total.lossyKeys += result.lossyKeys;
  total.fileBytes += result.fileBytes;
  total.keptBytes += result.keptBytes;
  total.longestSliceMs = Math.max(total.longestSliceMs, result.longestSliceMs);
}

/**
 * Changes to / if the working directory was removed, because Node.js starts no thread there. Paths do not depend on it:
 * they begin with the setting `dir`.
 */
function leaveMissingDirectory(host: Host): void {
  try {
    // cwd() returns a cached path; chdir() asks the system.
    host.enterDirectory(process.cwd());
  } catch {
    host.enterDirectory('/');
  }
}
