/**
 * A server that has received no command for a while enters idle mode, in which the periodic tasks of all threads run
 * once a second (periodic-tasks.ts). The next command immediately ends idle mode for all threads.
 *
 * PROCESS.idle is 1 while some thread is in idle mode, and therefore must be woken when a command arrives.
 */
import { fenceAfterWrite } from '../../../native-free-shm/sync/memory-order.ts';
import type { ServerCounters } from '../../engine/stats/server-counters.ts';
import type { Host } from '../../env/host.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { ACCEPTOR, GATE_BITS, PROCESS, ROLE_BITS } from '../../storage/shard/shared-memory.ts';

/**
 * Idle mode begins after this long without a command. INFO reports rates over the last 1.6 s, so sampling must continue
 * until those rates have dropped to 0.
 */
const QUIET_MS = 2000;
/**
 * The minimum uptime before startup garbage is collected. The collection takes half as much CPU time as startup itself,
 * so a short-lived server skips it.
 */
const TRIM_AFTER_MS = 20_000;
/**
 * Garbage is also collected after a workload of this many commands, once no command has arrived for TRIM_QUIET_MS.
 * Smaller workloads and shorter pauses do not justify a collection, which blocks the thread for tens of milliseconds.
 * With a pause of five seconds, the next burst of BullMQ jobs took 5 % more CPU time.
 */
const TRIM_AFTER_COMMANDS = 100_000;
const TRIM_QUIET_MS = 60_000;

/** Decides when one thread enters idle mode. */
export class IdleMode {
  private readonly host: Pick<Host, 'trimMemory'>;
  private readonly access: ShardAccess;
  private readonly thread: number;
  private readonly counters: ServerCounters;
  /** The last observed total of commands of all threads, and the uptime at which it was seen to change. */
  private commands = -1;
  private sinceMs = 0;
  private hasTrimmed = false;
  private commandsAtTrim = 0;

  constructor(host: Pick<Host, 'trimMemory'>, access: ShardAccess, thread: number, counters: ServerCounters) {
    this.host = host;
    this.access = access;
    this.thread = thread;
    this.counters = counters;
  }

  /**
   * Called when the thread is about to sleep. Returns true if it enters idle mode and may sleep for long. Its heartbeat
   * is then marked idle, so that it does not count as stuck (rule "stuck workers").
   */
  begins(uptimeMs: number): boolean {
    const { access, counters } = this;
    const commands = counters.sum('commandsProcessed');
    if (commands !== this.commands || (access.stateBits() & GATE_BITS & ~ROLE_BITS) !== 0) {
      this.commands = commands;
      this.sinceMs = uptimeMs;
    }
    if (uptimeMs - this.sinceMs < QUIET_MS) return false;
    Atomics.store(access.process, PROCESS.idle, 1);
    fenceAfterWrite();
    // Check the count again, because a concurrent command may not have seen the idle flag
    // (rule "register, then check again").
    if (counters.sum('commandsProcessed') !== commands) return false;
    this.trimIfDue(uptimeMs);
    access.heartbeats.markIdle(this.thread);
    return true;
  }

  /**
   * Collects garbage after startup and after a workload. Both leave a third of the heap as garbage, which V8 would keep
   * until it needs the space, and the JIT compiler leaves free memory in the C library's heap.
   */
  private trimIfDue(uptimeMs: number): void {
    // CONFIG RESETSTAT resets the total.
    if (this.commands < this.commandsAtTrim) this.commandsAtTrim = 0;
    const followsStartup = !this.hasTrimmed && uptimeMs >= TRIM_AFTER_MS;
    const followsWorkload =
      this.commands - this.commandsAtTrim >= TRIM_AFTER_COMMANDS && uptimeMs - this.sinceMs >= TRIM_QUIET_MS;
    if (!followsStartup && !followsWorkload) return;
    this.hasTrimmed = true;
    this.commandsAtTrim = this.commands;
    this.host.trimMemory();
  }
}

/** Wakes all threads if one is in idle mode, and then returns true. Called before each quantum of a client. */
export function endIdleMode({ process, doorbells }: ShardAccess): boolean {
  if (process[PROCESS.idle] === 0 || Atomics.exchange(process, PROCESS.idle, 0) === 0) return false;
  for (let thread = ACCEPTOR; thread < doorbells.length; thread++) doorbells[thread].ring();
  return true;
}
