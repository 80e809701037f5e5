/**
 * A server that has had no command for a while enters idle mode: the periodic tasks of all its threads run once a
 * second (periodic-tasks.ts). The next command ends that at once, for all threads.
 *
 * PROCESS.idle is 1 while some thread is in idle mode, and must be woken when a command comes.
 */
import { fenceAfterWrite } from '../../../native-free-shm/sync/memory-order.ts';
import type { ServerCounters } from '../../engine/stats/server-counters.ts';
import type { Host } from '../../env/host.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { ACCEPTOR, GATE_BITS, PROCESS, ROLE_BITS } from '../../storage/shard/shared-memory.ts';

/**
 * Idle mode begins after this long without a command. INFO shows rates of the last 1.6 s, which need samples until they
 * are 0.
 */
const QUIET_MS = 2000;
/**
 * Collecting the garbage of the start takes half as much CPU as the start itself. A server that lives for seconds only
 * is spared that.
 */
const TRIM_AFTER_MS = 20_000;

/** Decides when one thread enters idle mode. */
export class IdleMode {
  private readonly host: Pick<Host, 'trimMemory'>;
  private readonly access: ShardAccess;
  private readonly thread: number;
  private readonly counters: ServerCounters;
  /** The number of commands of all threads when it last changed, and the time at which that was seen. */
  private commands = -1;
  private sinceMs = 0;
  private hasTrimmed = false;

  constructor(host: Pick<Host, 'trimMemory'>, access: ShardAccess, thread: number, counters: ServerCounters) {
    this.host = host;
    this.access = access;
    this.thread = thread;
    this.counters = counters;
  }

  /**
   * Called when the thread is about to sleep. Returns true if it may sleep for long. It then counts as awake meanwhile
   * (rule "stuck workers").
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
    // A command that came meanwhile may not have seen the flag (rule "register, then check again").
    if (counters.sum('commandsProcessed') !== commands) return false;
    // The start leaves a third of the heap as garbage, which V8 would keep until it needs the space.
    if (!this.hasTrimmed && uptimeMs >= TRIM_AFTER_MS) {
      this.hasTrimmed = true;
      this.host.trimMemory();
    }
    access.heartbeats.markIdle(this.thread);
    return true;
  }
}

/** Wakes all threads if one is in idle mode. Called before each batch of a client. */
export function endIdleMode({ process, doorbells }: ShardAccess): void {
  if (process[PROCESS.idle] === 0 || Atomics.exchange(process, PROCESS.idle, 0) === 0) return;
  for (let thread = ACCEPTOR; thread < doorbells.length; thread++) doorbells[thread].ring();
}
