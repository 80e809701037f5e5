/** The operations that the threads of the model run. They use the latches as the engine does. */
import { DOORBELL_WORDS, Doorbell } from '../../../../../native-free-shm/sync/doorbell.ts';
import {
  acquireAllOrBusy,
  enqueueAll,
  isLatchFree,
  Latch,
  releaseAll,
} from '../../../../../native-free-shm/sync/latch.ts';
import { LatchPriority } from '../../../../../native-free-shm/sync/latch-priority.ts';
import { LatchQueue, NO_LATCH } from '../../../../../native-free-shm/sync/latch-queue.ts';
import { ReaderFlags } from '../../../../../native-free-shm/sync/reader-flags.ts';
import { systemScheduler } from '../../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../../native-free-shm/sync/spin-limits.ts';
import type { Observer } from './latch-observer.ts';

type Kind =
  | 'sorted'
  | 'staged'
  | 'together'
  | 'refused'
  | 'holder'
  | 'upkeep'
  | 'sharer'
  | 'waiter'
  | 'parked'
  | 'priority'
  | 'attached';

/** A method of LatchThread, and the latches that it uses in ascending order. */
export type Operation = readonly [Kind, ...number[]];

export interface SharedWords {
  readonly latches: readonly Int32Array[];
  readonly queue: Int32Array;
  readonly doorbells: Int32Array;
  readonly priority: Int32Array;
  readonly readers: Int32Array;
}

const NO_MEMORY = new SharedArrayBuffer(0);
const SPIN_LIMITS = new SpinLimits(systemScheduler);

/** One thread. An operation that does not wait for its doorbell makes one attempt, and ends if that fails. */
export class LatchThread {
  /** The objects whose fields change. */
  readonly objects: readonly object[];
  private readonly shared: SharedWords;
  private readonly observer: Observer;
  private readonly latches: Latch[];
  private readonly queue: LatchQueue;
  private readonly latchPriority: LatchPriority;
  private readonly doorbell: Doorbell;
  private readonly readers: ReaderFlags;

  constructor(shared: SharedWords, me: number, observer: Observer) {
    const doorbells = [0, 1, 2, 3].map((thread) => new Doorbell(shared.doorbells, thread * DOORBELL_WORDS));
    this.shared = shared;
    this.observer = observer;
    this.doorbell = doorbells[me];
    this.readers = Object.assign(new ReaderFlags(NO_MEMORY), { words: shared.readers });
    this.latches = shared.latches.map(
      (words, id) => new Latch(words, 0, me, doorbells, SPIN_LIMITS, null, () => this.readers.awaitReaders(id)),
    );
    this.queue = new LatchQueue(shared.queue, 0, this.latches, SPIN_LIMITS);
    this.latchPriority = new LatchPriority(shared.priority, 0, me, doorbells);
    this.objects = [...this.latches, this.queue, this.latchPriority, observer];
  }

  run(operations: readonly Operation[], repeats: boolean): void {
    do {
      for (let i = 0; i < operations.length; i++) {
        const [kind, ...ids] = operations[i];
        this.observer.begin(i);
        this[kind](ids);
      }
    } while (repeats);
  }

  /** A sorted batch: uses each latch when its ticket is served. */
  sorted(ids: number[]): void {
    const { queue } = this;
    if (!this.take(ids, true) || !queue.awaitFirst()) return;
    for (let id = queue.next(); id !== NO_LATCH; id = queue.next()) this.useAndRelease([id], 'ticket');
    queue.end();
  }

  /** A sorted batch with a last stage. */
  staged(ids: number[]): void {
    const { queue } = this;
    if (!this.take(ids, true) || !queue.awaitFirst(true)) return;
    for (let id = queue.next(); id !== NO_LATCH; id = queue.next()) this.useAndRelease([id], 'deferring');
    queue.awaitLastStage();
    this.observer.append(ids);
    queue.end();
  }

  /** A batch in program order: waits for all its tickets. */
  together(ids: number[]): void {
    if (!this.take(ids, true) || !this.queue.awaitAll()) return;
    this.useAndRelease(ids, 'ticket');
    this.queue.end();
  }

  /** A batch that is not admitted. */
  refused(ids: number[]): void {
    if (this.take(ids, false)) throw new Error('a refused operation has tickets');
  }

  /** A command without tickets, which follows the queues. */
  holder(ids: number[]): void {
    if (acquireAllOrBusy(this.latchesOf(ids), ids.length, true) === -1) this.useAndRelease(ids, 'exclusive');
  }

  /** Maintenance of one shard, which never requests priority. */
  upkeep(ids: number[]): void {
    if (this.latches[ids[0]].tryAcquire()) this.useAndRelease(ids, 'exclusive');
  }

  sharer(ids: number[]): void {
    let count = 0;
    while (count < ids.length && this.latches[ids[count]].shareSpin()) count++;
    if (count === ids.length) this.useAndRelease(ids, 'shared');
    else releaseAll(this.latchesOf(ids), count);
  }

  /** A command that waits for its doorbell until it has its latches. */
  waiter(ids: number[]): void {
    this.waitFor(ids);
    this.useAndRelease(ids, 'exclusive');
  }

  /**
   * A waiter that makes only two attempts. Beside a sharer or another waiter, some schedule makes every attempt fail,
   * which is why the engine requests priority after repeated failures.
   */
  parked(ids: number[]): void {
    for (let attempt = 0; attempt < 2; attempt++) {
      if (enqueueAll(this.latchesOf(ids), ids.length, this.doorbell)) return this.useAndRelease(ids, 'exclusive');
      this.doorbell.waitSync(Number.POSITIVE_INFINITY);
    }
  }

  /** A waiter with latch priority. */
  priority(ids: number[]): void {
    while (!this.latchPriority.request()) this.doorbell.waitSync(Number.POSITIVE_INFINITY);
    this.latchPriority.want(this.latchesOf(ids), ids.length);
    this.observer.setWanted(ids);
    this.waitFor(ids);
    this.observer.setWanted([]);
    this.latchPriority.end();
    this.useAndRelease(ids, 'exclusive');
  }

  /** A read of one shard under a reader flag. */
  attached(ids: number[]): void {
    const { readers } = this;
    readers.raise(readers.wordOf(0), ids[0]);
    if (isLatchFree(this.shared.latches[ids[0]], 0)) this.observer.use(ids, 'flag');
    readers.lower(readers.wordOf(0));
  }

  private take(ids: number[], admits: boolean): boolean {
    return this.queue.take(Int32Array.from(ids), ids.length, () => this.observer.admit(ids, admits));
  }

  private waitFor(ids: number[]): void {
    while (!enqueueAll(this.latchesOf(ids), ids.length, this.doorbell))
      this.doorbell.waitSync(Number.POSITIVE_INFINITY);
  }

  private useAndRelease(ids: number[], mode: Parameters<Observer['use']>[1]): void {
    this.observer.use(ids, mode);
    releaseAll(this.latchesOf(ids), ids.length);
  }

  private latchesOf(ids: number[]): Latch[] {
    return ids.map((id) => this.latches[id]);
  }
}
