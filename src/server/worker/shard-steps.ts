/** Lets a worker's asynchronous tasks access a shard in short steps, between which the event loop runs. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { latchFor } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import type { KeyEvent } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import type { WorkerThread } from './worker-thread.ts';

const SLICE_MS = 1;
/** Waiting steps also retry after this time, because not every condition that they wait for triggers a wake-up. */
const RETRY_MS = 10;

export interface Deletion {
  db: number;
  event: KeyEvent | null;
  /** Returns a mask of STATE bits. The deletion waits while any of them is set. */
  waitBits(): number;
}

/**
 * Runs steps under a shard's latch. The methods acquire the latch themselves, and wait for it without blocking the
 * thread. Steps must be synchronous.
 */
export class ShardSteps {
  private readonly worker: WorkerThread;
  private readonly waiting = new Set<() => void>();
  private sliceEndMs = 0;

  constructor(worker: WorkerThread) {
    this.worker = worker;
  }

  /** Resumes the waiting steps. Called when the worker has been woken. */
  continue(): void {
    if (this.waiting.size > 0) for (const wake of this.waiting) wake();
  }

  /** Resolves when the worker is next woken, or after RETRY_MS. */
  nextWake(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.close();
        this.waiting.delete(wake);
        resolve();
      };
      const timer = this.worker.host.after(RETRY_MS, wake);
      this.waiting.add(wake);
    });
  }

  /** Runs `step` under the shard's latch, and returns its result. `step` must not modify keys. */
  async read<T>(shard: number, step: (ks: Keyspace) => T): Promise<T> {
    const { host, access } = this.worker;
    if (host.clock.uptimeMs() >= this.sliceEndMs) {
      await new Promise<void>((resolve) => host.soon(resolve));
      this.sliceEndMs = host.clock.uptimeMs() + SLICE_MS;
    }
    const latch = access.latches[shard];
    while (!latch.acquireSpin() && !latchFor(latch)) await this.nextWake();
    access.latched.add(shard);
    try {
      return step(access.spaces[shard]);
    } finally {
      access.latched.release();
    }
  }

  /**
   * Deletes the entries that `choose` returns under the latch, and emits DEL records for the journal and replicas.
   * Waits while the journal is lagging. The keys continue to exist on another server, so no entry is added to their
   * histories. Returns the number of deleted keys.
   */
  async delete(shard: number, { db, event, waitBits }: Deletion, choose: (ks: Keyspace) => Handle[]): Promise<number> {
    const { access, executor, dispatcher, durability } = this.worker;
    for (; ; await this.nextWake()) {
      this.worker.readClock();
      const count = await this.read(shard, (ks) => {
        const { ctx } = executor;
        const isPaused = (access.stateBits() & (waitBits() | STATE.loading | STATE.shuttingDown)) !== 0;
        if (ctx.isSettling(shard) || isPaused || ctx.records.isBehind(shard, ctx.monotonicMs)) return null;
        const entries = choose(ks);
        if (entries.length > 0) this.deleteEntries(ks, db, entries, event);
        return entries.length;
      });
      if (count === 0) return 0;
      durability.drainAll();
      dispatcher.notifyThreads();
      if (count !== null) return count;
    }
  }

  private deleteEntries(ks: Keyspace, db: number, entries: Handle[], event: KeyEvent | null): void {
    const { executor, access } = this.worker;
    const { ctx } = executor;
    executor.router.selectShard(ks.shard);
    ctx.beginBackground(db, executor.time.enter(), true);
    try {
      for (const h of entries) {
        ctx.changes?.addKey(ks.shard, ks.hashOf(h));
        access.versions[ks.shard].markKey(ks.hashOf(h));
        const record = ctx.effectIn(ks, db, 2);
        record.argText('DEL');
        ks.key(h);
        ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, event);
        record.arg(ks.kBuf, ks.kStart, ks.kEnd);
        ks.remove(db, h);
      }
      ctx.countChanges(entries.length);
      executor.publishBackground();
    } catch (error) {
      executor.poison(error);
    }
  }
}
