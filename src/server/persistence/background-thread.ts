/** The background thread, as the acceptor uses it. Its tasks run in workers/background.ts. */
import type { Worker } from 'node:worker_threads';
import type { Host } from '../../env/host.ts';
import { newThread } from '../../env/new-thread.ts';
import { featureTypeNames } from '../../storage/keyspace/data-type-table.ts';
import type {
  SaveResult,
  SaveTask,
  SyncResult,
  SyncTask,
  TaskAnswer,
  TaskRequest,
  WarmUpTask,
} from '../threads/background-tasks.ts';

export class BackgroundThread {
  private readonly host: Host;
  private line: TaskLine | null = null;
  private starting: Promise<TaskLine> | null = null;
  /** True once the thread has had a task. */
  private isWarm = false;
  /** Set to 1 when there is a real task, which ends the warm-up. */
  private readonly warmUpEnded = new Int32Array(new SharedArrayBuffer(4));

  constructor(host: Host) {
    this.host = host;
  }

  /** Starts the thread, unless it runs. Throws an error with `syscall` if the system refuses; the next call tries again. */
  async start(): Promise<TaskLine> {
    if (this.line !== null) return this.line;
    this.starting ??= startThread(this.host);
    try {
      this.line = await this.starting;
      return this.line;
    } finally {
      this.starting = null;
    }
  }

  async save(task: SaveTask): Promise<SaveResult> {
    return (await this.run({ name: 'runSave', task })) as SaveResult;
  }

  async sync(task: SyncTask): Promise<SyncResult> {
    return (await this.run({ name: 'runSync', task })) as SyncResult;
  }

  private async run(request: TaskRequest): Promise<unknown> {
    this.isWarm = true;
    Atomics.store(this.warmUpEnded, 0, 1);
    return (await this.start()).run(request);
  }

  /** Compiles the code of snapshots before one is needed (snapshot-warm-up.ts). Does nothing after the first task. */
  async warmUp(): Promise<void> {
    if (this.isWarm) return;
    this.isWarm = true;
    const task: WarmUpTask = { ended: this.warmUpEnded.buffer as SharedArrayBuffer };
    await (await this.start()).run({ name: 'warmUpSnapshots', task });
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

/** Sends tasks to the thread, which answers them in order. */
class TaskLine {
  private readonly thread: Worker;
  private readonly waiting: PromiseWithResolvers<unknown>[] = [];
  /** Why the thread has ended, or null while it runs. */
  private failure: unknown = null;

  constructor(thread: Worker) {
    this.thread = thread;
    thread.on('message', (answer: TaskAnswer) => {
      const task = this.waiting.shift();
      if ('error' in answer) task?.reject(answer.error);
      else task?.resolve(answer.result);
      if (this.waiting.length === 0) thread.unref();
    });
    thread.on('error', (error) => this.fail(error));
    thread.on('exit', (code) => this.fail(new Error(`the background thread ended with code ${code}`)));
  }

  run(request: TaskRequest): Promise<unknown> {
    if (this.failure !== null) return Promise.reject(this.failure);
    const answer = Promise.withResolvers<unknown>();
    this.thread.postMessage(request);
    this.thread.ref();
    this.waiting.push(answer);
    return answer.promise;
  }

  private fail(error: unknown): void {
    this.failure ??= error;
    for (const task of this.waiting.splice(0)) task.reject(this.failure);
  }
}

async function startThread(host: Host): Promise<TaskLine> {
  leaveMissingDirectory(host);
  try {
    const thread = newThread('background', {
      name: 'skein-background',
      workerData: { featureTypes: featureTypeNames() },
      trackUnmanagedFds: false,
      // The thread runs little code, and its objects die young.
      resourceLimits: { codeRangeSizeMb: 32, maxYoungGenerationSizeMb: 3 },
    });
    host.atExit(() => void thread.terminate());
    const line = new TaskLine(thread);
    // An empty task shows that the thread runs.
    await line.run({ name: 'runSync', task: { fds: [], directories: [] } });
    // From now on an error ends the server, also while the thread has no task.
    thread.on('error', (error) => host.watch(Promise.reject(error)));
    return line;
  } catch (error) {
    const message = `the background thread cannot start: ${(error as Error).message}`;
    throw Object.assign(new Error(message), { syscall: 'thread' });
  }
}
