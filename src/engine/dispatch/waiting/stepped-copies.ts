/**
 * Decides which cross-shard RENAME and COPY commands run in steps (stepped-copy.ts), and queues them.
 *
 * Invariant 1: one stepped copy runs at a time in the process. This bounds the memory that `maxmemory` does not count,
 *              and gives each journal a single stepped sequence of parts.
 */
import type { CleanupSteps, DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import type { Attempt, RoutedCall } from '../attempt.ts';
import { CopyRun, needsSteps, type SteppedCopyDeps } from './stepped-copy.ts';

/** Runs the cross-shard commands with CommandSpec.copiesValue of one worker. */
export class SteppedCopies {
  private readonly deps: SteppedCopyDeps;
  private readonly cleanup: DeferredCleanup;
  /** The copy that is running or being cleaned up. */
  private current: CopyRun | null = null;
  /** The client whose command `current` runs, or null. */
  private client: object | null = null;

  constructor(deps: SteppedCopyDeps, cleanup: DeferredCleanup) {
    this.deps = deps;
    this.cleanup = cleanup;
  }

  get isIdle(): boolean {
    return !this.deps.access.copyLock.requested();
  }

  isRunning(client: object | null): boolean {
    return client !== null && client === this.client;
  }

  /**
   * Works like `Executor.execute`. For a large value, a waiting attempt runs one time slice of the copy. The caller
   * must then call again with the same `client` and `progress` until the result is DONE, or call `cancel`.
   * `copyStarts` counts the copies that the call has started, and is -1 until its value has turned out to be large.
   */
  execute(
    client: object,
    call: RoutedCall,
    gateBits: number,
    attempt: Attempt,
    progress: { copyStarts: number } | null,
  ): ExecutionResult {
    const { executor, reply } = this.deps;
    if (!this.isRunning(client)) {
      const { command, args, db, noTouch } = call;
      // A queued call is retried after each slice of the running copy, so it must not measure its value again.
      if (progress !== null && progress.copyStarts >= 0 && !this.requestTurn()) {
        if (attempt.priority) executor.latching.leavePriority();
        return BUSY;
      }
      const acquired = executor.latching.acquire(executor.ctx.commandShards, true, gateBits, attempt);
      if (acquired !== DONE) return acquired;
      if (!needsSteps(executor.ctx, call))
        return executor.runLatched(command, args, reply, db, noTouch, attempt, false) as ExecutionResult;
      executor.latched.release();
      if (progress === null) return GATE;
      const restarts = Math.max(progress.copyStarts, 0);
      const hasTurn = this.requestTurn();
      progress.copyStarts = restarts + Number(hasTurn);
      if (!hasTurn) return BUSY;
      this.current = new CopyRun(this.deps, { command, args: args.copyOwned(), db, noTouch }, restarts);
      this.client = client;
    }
    const outcome = this.current!.advance(gateBits, attempt);
    if (outcome === DONE) this.cancel(client);
    return outcome;
  }

  /** Returns true if a copy may start now. Otherwise this thread is woken when the running copy has ended. */
  private requestTurn(): boolean {
    return this.current === null && this.deps.access.copyLock.request();
  }

  /** Ends the client's copy, if it has one. Another call of `execute` starts over. */
  cancel(client: object | null): void {
    if (!this.isRunning(client)) return;
    this.client = null;
    const steps = this.finish(this.current!);
    if (steps.next().done !== true) this.cleanup.addDuringOperation(steps);
  }

  private *finish(copy: CopyRun): CleanupSteps {
    yield* copy.cleanUp();
    this.current = null;
    // Retry the commands that wait for the key lock, or for their own copy.
    this.deps.access.wakeWorkers();
    this.releaseUnusedLock();
  }

  /** Passes the copy lock on if no command has taken it. Call it after retrying the waiting commands. */
  releaseUnusedLock(): void {
    const { copyLock } = this.deps.access;
    if (this.current === null && copyLock.mine()) copyLock.end();
  }
}
