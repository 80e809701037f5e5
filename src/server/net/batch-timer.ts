/** Divides a batch into the timed segments of CommandTiming, and detects when the batch has exceeded its time limit. */
import type { Session } from '../../engine/api/session/session.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { Args } from '../../resp/args.ts';
import type { ConnectionThread } from './connection-thread.ts';

const BATCH_MS = 4;
const NO_ARGS = new Args(0);

/** Times the batches of one connection. Call `begin` and `end` exactly once per batch. */
export class BatchTimer {
  /** The arguments of the last command. They are valid until the batch ends. */
  lastArgs = NO_ARGS;
  private readonly thread: ConnectionThread;
  private readonly session: Session;
  /** The uptime at which the batch began. */
  private beganMs = Number.NaN;

  constructor(thread: ConnectionThread, session: Session) {
    this.thread = thread;
    this.session = session;
  }

  begin(): void {
    this.beganMs = this.openSegment();
  }

  /** Reads the clock within a batch. Returns true if the batch has run for longer than BATCH_MS. */
  nextSegment(): boolean {
    this.closeSegment(false);
    return this.openSegment() - this.beganMs > BATCH_MS;
  }

  /** Ends the batch and returns its duration in ms. `hasArgs` means that `lastArgs` is still valid. */
  end(hasArgs: boolean): number {
    return this.closeSegment(hasArgs) - this.beganMs;
  }

  /** Begins a segment at the time of the batch clock, and returns that uptime. */
  private openSegment(): number {
    const { batchClock, timing, counters } = this.thread;
    batchClock.beginBatch();
    this.session.nowMs = batchClock.monotonicMs;
    timing.openSegment(counters[COUNTER.commandsProcessed], batchClock.uptimeMs);
    return batchClock.uptimeMs;
  }

  private closeSegment(hasArgs: boolean): number {
    const { thread, session } = this;
    const command = hasArgs ? session.lastCommand : -1;
    const calls = thread.counters[COUNTER.commandsProcessed];
    return (thread.batchClock.uptimeMs = thread.timing.closeSegment(calls, command, this.lastArgs, session));
  }
}
