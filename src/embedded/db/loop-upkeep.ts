/**
 * Keeps a server going while the program makes synchronous calls and does not return to the event loop: the clock
 * advances, keys expire, and subscribers and replicas get their output.
 */
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';

/** A frozen clock does not show that time passes, so the other clocks are read after this many calls at the latest. */
const CALLS_PER_READING = 1024;
/** The event loop's work is done this often while the loop stands still. */
const UPKEEP_MS = 10;

/** Before each synchronous command, the caller asks `isDue`, and calls `run` if that is true. */
export class LoopUpkeep {
  /** See Clock.monotonicMs. */
  monotonicMs = 0;
  private readonly worker: WorkerThread;
  private readonly acceptor: Acceptor;
  private readonly wallMs: () => number;
  private lastWallMs = 0;
  private callsLeft = 0;
  /** The uptime of the next upkeep, or infinity if the event loop has turned since the last call. */
  private dueMs = Number.POSITIVE_INFINITY;

  constructor(worker: WorkerThread, acceptor: Acceptor) {
    this.acceptor = acceptor;
    this.worker = worker;
    this.wallMs = worker.host.clock.wallMs;
  }

  /**
   * Returns true if `run` must be called before the next command. All calls of one millisecond share that work, unless
   * a setting changes.
   */
  isDue(): boolean {
    return this.wallMs() !== this.lastWallMs || --this.callsLeft < 0 || this.worker.settings.needsRefresh;
  }

  /**
   * Brings the thread's times and settings up to date, and does the event loop's work if that has had no turn for a
   * while.
   */
  run(): void {
    const { worker } = this;
    this.monotonicMs = worker.readClock();
    this.lastWallMs = worker.executor.clockMs;
    this.callsLeft = CALLS_PER_READING;
    const { uptimeMs } = worker.host.clock;
    const nowMs = uptimeMs();
    worker.timing.tick(nowMs);
    if (this.dueMs === Number.POSITIVE_INFINITY) {
      this.dueMs = nowMs + UPKEEP_MS;
      worker.host.soon(this.recordTurn);
    } else if (nowMs >= this.dueMs) {
      worker.maintenance.run();
      worker.localExpiries.sweep(worker.executor.clockMs);
      worker.replication.trim();
      // Only pages that are first used after this become huge, and programs often load all their data in one loop.
      this.acceptor.freePages.askForHugePages();
      this.serveOthers();
      this.dueMs = worker.timing.now() + UPKEEP_MS;
    }
  }

  /** Runs the commands that waited, and sends the output that is ready. */
  serveOthers(): void {
    const { worker } = this;
    worker.onWake();
    worker.pushes.catchUp();
    worker.outbox.flushNow();
    worker.transport.flush();
  }

  private readonly recordTurn = (): void => {
    this.dueMs = Number.POSITIVE_INFINITY;
  };
}
