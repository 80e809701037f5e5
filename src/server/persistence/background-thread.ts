/** The background thread, as the acceptor uses it. Its tasks are the exports of workers/background.ts. */
import type { Piscina } from 'piscina';
import type { Host } from '../../env/host.ts';
import { threadUrl } from '../../env/thread-url.ts';
import { hasFeatureTypes } from '../../storage/keyspace/data-type-table.ts';
import type { SaveResult, SaveTask, SyncResult, SyncTask, WarmUpTask } from '../threads/background-tasks.ts';

export class BackgroundThread {
  private readonly host: Host;
  private pool: Piscina | null = null;
  private starting: Promise<Piscina> | null = null;
  /** True once the thread has had a task. */
  private isWarm = false;
  /** Set to 1 when there is a real task, which ends the warm-up. */
  private readonly warmUpEnded = new Int32Array(new SharedArrayBuffer(4));

  constructor(host: Host) {
    this.host = host;
  }

  /** Starts the thread, unless it runs. Throws an error with `syscall` if the system refuses; the next call tries again. */
  async start(): Promise<Piscina> {
    if (this.pool !== null) return this.pool;
    this.starting ??= startThread(this.host);
    try {
      this.pool = await this.starting;
      return this.pool;
    } finally {
      this.starting = null;
    }
  }

  async save(task: SaveTask): Promise<SaveResult> {
    return (await this.run(task, 'runSave')) as SaveResult;
  }

  async sync(task: SyncTask): Promise<SyncResult> {
    return (await this.run(task, 'runSync')) as SyncResult;
  }

  private async run(task: SaveTask | SyncTask, name: string): Promise<unknown> {
    this.isWarm = true;
    Atomics.store(this.warmUpEnded, 0, 1);
    return (await this.start()).run(task, { name });
  }

  /** Compiles the code of snapshots before one is needed (snapshot-warm-up.ts). Does nothing after the first task. */
  async warmUp(): Promise<void> {
    if (this.isWarm) return;
    this.isWarm = true;
    const task: WarmUpTask = { ended: this.warmUpEnded.buffer as SharedArrayBuffer };
    await (await this.start()).run(task, { name: 'warmUpSnapshots' });
  }
}

/**
 * Changes to / if the working directory was removed, because Node.js starts no thread there. Paths do not depend on it: they begin with the
 * setting `dir`.
 */
function leaveMissingDirectory(host: Host): void {
  try {
    // cwd() returns a cached path; chdir() asks the system.
    host.enterDirectory(process.cwd());
  } catch {
    host.enterDirectory('/');
  }
}

async function startThread(host: Host): Promise<Piscina> {
  leaveMissingDirectory(host);
  let pool: Piscina | null = null;
  let fail: (error: Error) => void = () => {};
  const failure = new Promise<never>((_, reject) => {
    fail = reject;
  });
  try {
    const { Piscina } = await import('piscina');
    pool = new Piscina({
      filename: threadUrl('background').href,
      minThreads: 1,
      maxThreads: 1,
      workerData: { needsFeatures: hasFeatureTypes() },
      trackUnmanagedFds: false,
      // The thread runs little code, and its objects die young.
      resourceLimits: { codeRangeSizeMb: 32, maxYoungGenerationSizeMb: 3 },
    });
    // The pool replaces a thread that has failed, so several errors can come, also after destroy().
    pool.on('error', fail);
    host.atExit(() => void pool?.destroy());
    // An empty task shows that the thread runs.
    await Promise.race([pool.run({ fds: [], directories: [] } satisfies SyncTask, { name: 'runSync' }), failure]);
  } catch (error) {
    void pool?.destroy();
    const message = `the background thread cannot start: ${(error as Error).message}`;
    throw Object.assign(new Error(message), { syscall: 'thread' });
  }
  // From now on an error ends the process.
  pool.off('error', fail);
  return pool;
}
