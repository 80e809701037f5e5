/**
 * CLIENT PAUSE, on the acceptor. A pause begins under the latches of all shards, and is answered when it is in force
 * everywhere (rule "decide under the latch"). As in Redis, the longest end and the stricter mode win.
 *
 * Invariant 1: requests are carried out one after the other, in order.
 * Invariant 2: the end of a pause only lets commands run, so it needs no latch.
 */
import type { Host, Timer } from '../../env/host.ts';
import { pause } from '../../env/pauses.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { INTEREST, PAUSE_BITS, SHARD, STATE } from '../../storage/shard/shared-memory.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';

/** Timers cannot wait longer. */
const MAX_TIMER_MS = 2 ** 31 - 1;
const POLL_MS = 1;

/** Begins and ends the pauses of clients: those of CLIENT PAUSE, and those that a failover or a shutdown holds. */
export class ClientPause {
  private readonly access: ShardAccess;
  private readonly wakeWorkers: () => void;
  private readonly host: Pick<Host, 'clock' | 'after'>;
  private queue: Promise<void> = Promise.resolve();
  /** Those that hold a pause of writes: a failover or a shutdown. CLIENT UNPAUSE does not end such a pause. */
  private readonly holders = new Set<object>();
  private timer: Timer | undefined;

  /** `wakeWorkers` wakes all workers, which run their paused commands. */
  constructor(access: ShardAccess, wakeWorkers: () => void, host: Pick<Host, 'clock' | 'after'>) {
    this.access = access;
    this.wakeWorkers = wakeWorkers;
    this.host = host;
  }

  /**
   * Pauses all commands, or only writes, until monotonic ms `endMs`; 0 ends the pause. Resolves when that is in force
   * on all threads.
   */
  request(endMs: number, all: boolean): Promise<void> {
    this.queue = this.queue.then(() => (endMs === 0 ? this.end() : this.begin(endMs, all)));
    return this.queue;
  }

  /**
   * True while a MIGRATE is under way. It deletes its keys even while writes are held
   * (rule "a move ends before its master").
   */
  get isMovingKeys(): boolean {
    return this.access.headers.some(({ i32 }) => (Atomics.load(i32, SHARD.interest) & INTEREST.locks) !== 0);
  }

  /** Resolves when the last MIGRATE has ended, or `mayWait` returns false. */
  async waitForMoves(mayWait: () => boolean): Promise<void> {
    while (mayWait() && this.isMovingKeys) await pause(POLL_MS);
  }

  /** Pauses new writes until `release`. */
  hold(holder: object): Promise<void> {
    this.holders.add(holder);
    this.queue = this.queue.then(() =>
      underAllLatchesSoon(this.access, () => {
        // The hold may have been released before all latches were free.
        if (this.holders.size > 0) this.access.setState(STATE.pausedWrites, true);
      }),
    );
    return this.queue;
  }

  release(holder: object): void {
    this.holders.delete(holder);
    // A pause that a client has requested goes on.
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
