/** Spreads the computations of `skein check` and `skein migrate` over the cores. */
import { availableParallelism } from 'node:os';
import { addressLimits } from '../../env/address-space.ts';
import { newPool, type ThreadPool } from '../../env/new-thread.ts';

/** A disk or a connection feeds no more threads than this. */
const MAX_THREADS = 8;
/** A thread takes about 40 MB, and the values that it reads. A small container has no room for that. */
const MEMORY_BYTES_PER_THREAD = 256 * 2 ** 20;
const IDLE_MS = 10_000;

/** Runs a function that workers/data-tools.ts exports. Threads start when tasks wait, and end when they are idle. */
export class ToolPool<Task, Result> {
  private readonly name: string;
  private readonly work: (task: Task) => Result;
  private readonly maxThreads = threadLimit();
  private pool: ThreadPool<Task, Result> | null = null;

  /** `work` is the function, and `name` that of its export. */
  constructor(name: string, work: (task: Task) => Result) {
    this.name = name;
    this.work = work;
  }

  /**
   * Runs a task: on another thread if `isWorthThreads` and the machine has room for several, or else at once on this
   * one. Rejects if it throws or if its thread fails. Errors lose their class on the way, so expected ones are results.
   */
  async run(task: Task, isWorthThreads: boolean): Promise<Result> {
    const { name, maxThreads } = this;
    if (!isWorthThreads || maxThreads < 2) return this.work(task);
    this.pool ??= newPool('data-tools', { name, minThreads: 0, maxThreads, idleTimeout: IDLE_MS });
    return this.pool.run(task);
  }

  /** Ends the threads now, which frees their memory. A later task starts new ones. */
  async endThreads(): Promise<void> {
    const { pool } = this;
    this.pool = null;
    await pool?.close();
  }
}

function threadLimit(): number {
  const { memoryBytes, addressBytes } = addressLimits();
  // Under `ulimit -v` each thread would reserve a large part of the address space for its values.
  if (Number.isFinite(addressBytes)) return 1;
  return Math.min(availableParallelism(), Math.floor(memoryBytes / MEMORY_BYTES_PER_THREAD), MAX_THREADS);
}
