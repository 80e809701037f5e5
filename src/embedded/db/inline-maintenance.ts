/**
 * Performs the server's periodic work while the application makes synchronous calls without returning to the event
 * loop: it advances the clock, expires keys, and sends output to subscribers and replicas.
 */
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';

/**
 * Maintenance is checked at least once per this many calls, because a frozen wall clock does not reveal that time is
 * passing.
 */
const CALLS_PER_READING = 1024;
/** The interval between maintenance runs while the event loop is blocked. */
const MAINTENANCE_INTERVAL_MS = 10;

/**
 * Runs maintenance inline between synchronous calls. Before each command, the caller checks `isDue`, and calls `run` if
 * it returns true.
 */
export class InlineMaintenance {
  /** See Clock.monotonicMs. */
  monotonicMs = 0;
  private readonly worker: WorkerThread;
  private readonly acceptor: Acceptor;
  private readonly wallMs: () => number;
  private lastWallMs = 0;
  private callsLeft = 0;
  /** The uptime at which maintenance is next due, or infinity if the event loop has run since the last call. */
  private dueMs = Number.POSITIVE_INFINITY;

  constructor(worker: WorkerThread, acceptor: Acceptor) {
    this.acceptor = acceptor;
    this.worker = worker;
    this.wallMs = worker.host.clock.wallMs;
  }

  /**
   * Returns true if `run` must be called before the next command. Calls within the same millisecond share one `run`,
   * unless a setting has changed.
   */
  isDue(): boolean {
    return this.wallMs() !== this.lastWallMs || --this.callsLeft < 0 || this.worker.settings.needsRefresh;
  }

  /**
   * Refreshes the thread's cached times and settings. Also runs maintenance if the event loop has been blocked for
   * MAINTENANCE_INTERVAL_MS.
   */
  run(): void {
    const { worker } = this;
    this.monotonicMs = worker.readClock();
    this.lastWallMs = worker.executor.time.quantumClockMs;
    this.callsLeft = CALLS_PER_READING;
    const { uptimeMs } = worker.host.clock;
    const nowMs = uptimeMs();
    worker.timing.tick(nowMs);
    if (this.dueMs === Number.POSITIVE_INFINITY) {
      this.dueMs = nowMs + MAINTENANCE_INTERVAL_MS;
      worker.host.soon(this.recordTurn);
    } else if (nowMs >= this.dueMs) {
      worker.maintenance.run();
      worker.localExpiries.sweep(worker.executor.time.quantumClockMs);
      worker.replication.trim();
      // Request huge pages now: the request affects only pages first touched afterwards, and applications often load
      // all their data in one synchronous loop.
      this.acceptor.freePages.askForHugePages();
      this.serveOthers();
      this.dueMs = worker.timing.now() + MAINTENANCE_INTERVAL_MS;
    }
  }

  /** Runs other clients' waiting commands, and sends all pending output. */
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
