/**
 * Divides a quantum into the timed segments of CommandTiming, and detects when the quantum has exceeded its time limit.
 */
import type { Session } from '../../engine/api/session/session.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { Args } from '../../resp/args.ts';
import type { ConnectionThread } from './connection-thread.ts';

const QUANTUM_MS = 4;
const NO_ARGS = new Args(0);

/** Times the quanta of one connection. Call `begin` and `end` exactly once per quantum. */
export class QuantumTimer {
  /** The arguments of the last command. They are valid until the quantum ends. */
  lastArgs = NO_ARGS;
  private readonly thread: ConnectionThread;
  private readonly session: Session;
  /** The uptime at which the quantum began. */
  private beganMs = Number.NaN;

  constructor(thread: ConnectionThread, session: Session) {
    this.thread = thread;
    this.session = session;
  }

  begin(): void {
    this.beganMs = this.openSegment();
  }

  /** Reads the clock within a quantum. Returns true if the quantum has run for longer than QUANTUM_MS. */
  nextSegment(): boolean {
    this.closeSegment(false);
    return this.openSegment() - this.beganMs > QUANTUM_MS;
  }

  /** Ends the quantum and returns its duration in ms. `hasArgs` means that `lastArgs` is still valid. */
  end(hasArgs: boolean): number {
    return this.closeSegment(hasArgs) - this.beganMs;
  }

  /** Begins a segment at the time of the quantum clock, and returns that uptime. */
  private openSegment(): number {
    const { quantumClock, timing, counters } = this.thread;
    quantumClock.beginQuantum();
    this.session.nowMs = quantumClock.monotonicMs;
    timing.openSegment(counters[COUNTER.commandsProcessed], quantumClock.uptimeMs);
    return quantumClock.uptimeMs;
  }

  private closeSegment(hasArgs: boolean): number {
    const { thread, session } = this;
    const command = hasArgs ? session.lastCommand : -1;
    const calls = thread.counters[COUNTER.commandsProcessed];
    return (thread.quantumClock.uptimeMs = thread.timing.closeSegment(calls, command, this.lastArgs, session));
  }
}
