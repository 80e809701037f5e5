/**
 * Carries the transactions of another thread over the transaction rings of its slot.
 *
 * Invariant 1: the channel listeners only buffer their input, because the rings are also polled inside a transaction.
 * Invariant 2: at most one transaction begins per event loop iteration, so other clients are served in between.
 */

import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { systemScheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { type Channel, Channels } from './channels.ts';
import { bellOf, SLOT, type SlotMemory } from './link-memory.ts';
import { TransactionCaller } from './transaction-caller.ts';

/**
 * The interval at which an open transaction that is waiting for input checks whether the caller's thread has
 * terminated.
 */
const LIVENESS_CHECK_MS = 10;

/**
 * The server end of one slot's transaction rings. Call `close` when the slot's thread terminates or the server stops.
 */
export class RingTransactions {
  private readonly words: Int32Array;
  private readonly beginBell: Doorbell;
  private readonly transactionBell: Doorbell;
  private readonly channels: Channels;
  /** The callers with new input or a closed channel, oldest first. */
  private readonly ready = new Set<TransactionCaller>();

  /** See TransactionCaller for `name` and `mayBegin`. */
  constructor(worker: WorkerThread, slot: SlotMemory, name: string, mayBegin = (): boolean => true) {
    this.words = new Int32Array(slot.words);
    this.beginBell = new Doorbell(this.words, SLOT.beginBell);
    this.transactionBell = new Doorbell(this.words, SLOT.transactionBell);
    const accept = (channel: Channel): void => {
      const caller: TransactionCaller = new TransactionCaller(worker, name, mayBegin, {
        isClosed: () => channel.listener === null || Atomics.load(this.words, SLOT.hasDied) !== 0,
        send: (bytes) => this.channels.send(channel, bytes, 0, bytes.length),
        awaitInput: (maxMs) => this.awaitInput(caller, maxMs),
        close: () => this.channels.close(channel),
      });
      channel.listener = {
        onBytes: (buf, start, end) => {
          caller.onBytes(buf, start, end);
          this.ready.add(caller);
        },
        onSent() {},
        onClosed: () => this.ready.add(caller),
      };
    };
    const { transactionRequests: input, transactionReplies: output } = slot;
    this.channels = new Channels({ input, output, bell: bellOf(slot), accept });
    this.beginBell.listen(
      worker.host.guard(() => this.poll(), false),
      systemScheduler,
    );
  }

  /** Stops serving. With `isServerRunning` it also closes the callers' connections. */
  close(isServerRunning: boolean): void {
    this.beginBell.close();
    this.channels.end();
    if (isServerRunning) for (const caller of this.ready) caller.serve();
  }

  /** Reads the rings, and begins at most one transaction. Returns true if more work is pending. */
  private poll(): boolean {
    const hasMore = this.channels.poll();
    for (const caller of this.ready) {
      this.ready.delete(caller);
      if (caller.serve()) break;
    }
    return hasMore || this.ready.size > 0;
  }

  private awaitInput(caller: TransactionCaller, maxMs: number): void {
    this.ready.delete(caller);
    const hasMore = this.channels.poll();
    if (!hasMore && !this.ready.has(caller)) this.transactionBell.waitSync(Math.min(maxMs, LIVENESS_CHECK_MS));
  }
}
