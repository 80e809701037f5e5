/**
 * Implements CLIENT PAUSE on the acceptor. A pause begins under the latches of all shards, and is acknowledged once it
 * is in effect on all threads (rule "decide under the latch"). As in Redis, overlapping pauses use the later end time
 * and the stricter mode.
 *
 * Invariant 1: requests are processed sequentially, in order.
 * Invariant 2: ending a pause only allows commands to run, so it needs no latch.
 */
import type { Host, Timer } from '../../env/host.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { INTEREST, PAUSE_BITS, SHARD, STATE } from '../../storage/shard/shared-memory.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';

/** The maximum delay that Node.js timers support. */
const MAX_TIMER_MS = 2 ** 31 - 1;
const POLL_MS = 1;

/**
 * Starts and ends client pauses: those requested by CLIENT PAUSE, and the write pauses held by a failover or a
 * shutdown.
 */
export class ClientPause {
  private readonly access: ShardAccess;
  private readonly wakeWorkers: () => void;
  private readonly host: Pick<Host, 'clock' | 'after' | 'pause'>;
  private queue: Promise<void> = Promise.resolve();
  /** The current holders of a write pause: a failover or a shutdown. CLIENT UNPAUSE does not end such a pause. */
  private readonly holders = new Set<object>();
  private timer: Timer | undefined;

  /** `wakeWorkers` must wake all workers, so that they run their paused commands. */
  constructor(access: ShardAccess, wakeWorkers: () => void, host: Pick<Host, 'clock' | 'after' | 'pause'>) {
    this.access = access;
    this.wakeWorkers = wakeWorkers;
    this.host = host;
  }

  /**
   * Pauses all commands (`all`) or only writes until the monotonic time `endMs`. An `endMs` of 0 ends the pause.
   * Resolves when the change is in effect on all threads.
   */
  request(endMs: number, all: boolean): Promise<void> {
    this.queue = this.queue.then(() => (endMs === 0 ? this.end() : this.begin(endMs, all)));
    return this.queue;
  }

  /**
   * True while a MIGRATE is in progress. It deletes its keys even while writes are paused
   * (rule "a move ends before its master").
   */
  get isMovingKeys(): boolean {
    return this.access.headers.some(({ i32 }) => (Atomics.load(i32, SHARD.interest) & INTEREST.locks) !== 0);
  }

  /** Resolves when no MIGRATE is in progress, or when `mayWait` returns false. */
  async waitForMoves(mayWait: () => boolean): Promise<void> {
    while (mayWait() && this.isMovingKeys) await this.host.pause(POLL_MS);
  }

  /** Pauses new writes until `release` is called with the same `holder`. Resolves when the pause is in effect. */
  hold(holder: object): Promise<void> {
    this.holders.add(holder);
    this.queue = this.queue.then(() =>
      underAllLatchesSoon(this.access, () => {
        // The pause may have been released while this thread waited for the latches.
        if (this.holders.size > 0) this.access.setState(STATE.pausedWrites, true);
      }),
    );
    return this.queue;
  }

  release(holder: object): void {
    this.holders.delete(holder);
    // Keep a pause that was requested with CLIENT PAUSE in effect.
    if (this.access.pauseEnd[0] === 0) this.end();
  }

  private async begin(endMs: number, all: boolean): Promise<void> {
    const { access } = this;
    await underAllLatchesSoon(access, () => {
      const paused = (access.stateBits() & PAUSE_BITS) !== 0;
      access.pauseEnd[0] = paused ? Math.max(access.pauseEnd[0], endMs) : endMs;
      access.setState(all ? PAUSE_BITS : STATE.pausedWrites, true);
    });
    this.wait();
  }

  private wait(): void {
    this.timer?.close();
    const leftMs = this.access.pauseEnd[0] - this.host.clock.monotonicMs();
    if (leftMs <= 0) this.end();
    else this.timer = this.host.after(Math.min(leftMs, MAX_TIMER_MS), () => this.wait());
  }

  private end(): void {
    this.timer?.close();
    this.access.setState(this.holders.size > 0 ? STATE.pausedAll : PAUSE_BITS, false);
    this.access.pauseEnd[0] = 0;
    this.wakeWorkers();
  }
}
