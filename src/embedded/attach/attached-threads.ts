/** The server side of `share()`: admits threads, serves their rings, and reclaims the slots of terminated threads. */
import { MessageChannel, threadId, type Worker } from 'node:worker_threads';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { MAX_READERS } from '../../../native-free-shm/sync/reader-flags.ts';
import { randomHex } from '../../env/random.ts';
import { underAllLatches } from '../../server/threads/all-latches.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { EmbeddedHost } from '../embedded-host.ts';
import type { ReplicaMemory } from '../replica/link-view.ts';
import {
  type Admission,
  CONTROL,
  createControl,
  createSlot,
  LAYOUT_VERSION,
  markClosed,
  type ProgramAdmission,
  resetSlot,
  type Share,
  type SlotMemory,
} from './link-memory.ts';
import { ServedThread } from './served-thread.ts';
import { type FromWatcher, startWatcher, type ToWatcher } from './watcher.ts';

/** The thread number of the application's thread with `ownThread`. The watcher numbers other threads from 1. */
const PROGRAM = 0;

/**
 * Manages the attached threads on the server's thread, until the host stops. The constructor acquires all latches once,
 * to enable reader flags on them.
 */
export class AttachedThreads {
  readonly share: Share;
  /**
   * The number of threads that terminated while their reader flag was set. Tests use it to verify that they cover this
   * case.
   */
  deathsInReads = 0;
  private readonly host: EmbeddedHost;
  private readonly worker: WorkerThread;
  private readonly replica: ReplicaMemory | null;
  private readonly control: Int32Array;
  private readonly doorbell: Doorbell;
  private readonly threads = new Map<number, ServedThread>();
  private readonly freeSlots: SlotMemory[] = [];
  private watcher: Worker | null = null;

  constructor(host: EmbeddedHost, worker: WorkerThread, replica: ReplicaMemory | null) {
    this.replica = replica;
    this.host = host;
    this.worker = worker;
    this.share = { skein: LAYOUT_VERSION, id: randomHex(16), threadId, control: createControl() };
    this.control = new Int32Array(this.share.control);
    const { access } = worker;
    underAllLatches(access, () => {
      for (const latch of access.latches) latch.admitReaders();
    });
    this.doorbell = new Doorbell(this.control, CONTROL.doorbell);
    this.doorbell.listen(
      host.guard(() => this.poll(), false),
      host,
    );
    worker.featureParts.push({ onWake: () => this.threads.forEach(({ reads }) => void reads.collectIfDue()) });
    host.atExit(() => this.close());
  }

  /** The number of attached threads. */
  get count(): number {
    return this.threads.size;
  }

  /** Starts the watcher thread if necessary, after which other threads can attach. */
  watch(): void {
    if (this.watcher !== null || this.host.hasEnded) return;
    const { host } = this;
    const watcher = (this.watcher = startWatcher(this.share.control, this.worker.start.shared.readers));
    watcher.on(
      'message',
      host.guard((message: FromWatcher) => this.onWatcher(message), undefined),
    );
    // A watcher failure stops the server. Without the watcher, a thread that terminates during a read would block all
    // writes.
    watcher.on('error', host.fail);
    watcher.on('exit', () => host.fail(new Error('The watcher of attached threads exited unexpectedly')));
    watcher.unref();
  }

  /**
   * Admits the parent thread, which started the server's thread. The parent needs no watcher, because Node.js
   * terminates the server's thread when its parent exits.
   */
  admitProgram(): ProgramAdmission {
    const { port1, port2 } = new MessageChannel();
    // Discard the parent thread's liveness probes, which would otherwise accumulate in the port's queue.
    port1.on('message', () => {}).unref();
    this.host.atExit(() => port1.close());
    return { share: this.share, admission: this.admit(PROGRAM, 'program')!, lifeline: port2 };
  }

  private onWatcher(message: FromWatcher): void {
    const { number } = message;
    if (message.kind === 'left') {
      if (message.wasReading) this.deathsInReads++;
      return this.release(number);
    }
    const answer = this.admit(number, `thread-${message.threadId}`);
    const flagWord = answer === null ? -1 : this.worker.access.readers.wordOf(answer.slot.reader);
    this.watcher!.postMessage({ number, flagWord, answer } satisfies ToWatcher);
  }

  /** Assigns a slot to a thread. Returns null if all slots are in use. */
  private admit(number: number, name: string): Admission | null {
    const { worker, threads } = this;
    if (threads.size === MAX_READERS) return null;
    const slot = this.freeSlots.pop() ?? createSlot(threads.size);
    worker.access.readers.admit(slot.reader);
    threads.set(number, new ServedThread(worker, slot, name));
    const { shared, journal, settings, hotKeys, pubsub } = worker.start;
    return {
      serverId: this.share.id,
      control: this.share.control,
      slot,
      shared,
      journal,
      settings,
      hotKeys: { control: hotKeys.control },
      eventLog: { control: pubsub.log.control },
      time: this.host.clock.memory,
      replica: this.replica,
    };
  }

  private release(number: number): void {
    const thread = this.threads.get(number);
    // The thread was never admitted, because no slot was free.
    if (thread === undefined) return;
    this.threads.delete(number);
    thread.end();
    resetSlot(thread.slot);
    this.freeSlots.push(thread.slot);
  }

  private poll(): boolean {
    let more = false;
    for (const thread of this.threads.values()) more = thread.poll() || more;
    return more;
  }

  private async close(): Promise<void> {
    markClosed(this.control);
    this.doorbell.close();
    for (const thread of this.threads.values()) thread.abandon();
    this.threads.clear();
    // Terminating the watcher closes the lifelines of the attached threads, which then release the server's memory.
    await this.watcher?.terminate();
  }
}
