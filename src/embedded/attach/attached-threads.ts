/**
 * The server's side of `share()`: admits threads, serves their rings, and takes their slots back when they have died.
 */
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

/** The number under which the program of a server with `ownThread` is served. The watcher counts from 1. */
const PROGRAM = 0;

/** Lives on the server's thread, and closes with its host. The constructor takes all latches once, to admit readers. */
export class AttachedThreads {
  readonly share: Share;
  /** The number of threads that have died with their flag raised. Tests show by it that they reach this case. */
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
    this.doorbell.listen(host.guard(() => this.poll(), false));
    worker.featureParts.push({ onWake: () => this.threads.forEach(({ reads }) => void reads.collectIfDue()) });
    host.atExit(() => this.close());
  }

  /** The number of attached threads. */
  get count(): number {
    return this.threads.size;
  }

  /** Lets other threads attach from now on. */
  watch(): void {
    if (this.watcher !== null || this.host.hasEnded) return;
    const { host } = this;
    const watcher = (this.watcher = startWatcher(this.share.control, this.worker.start.shared.readers));
    watcher.on(
      'message',
      host.guard((message: FromWatcher) => this.onWatcher(message), undefined),
    );
    // Without the watcher, the next thread that dies could stop all writes.
    watcher.on('error', host.fail);
    watcher.on('exit', () => host.fail(new Error('The thread that watches the attached threads has ended')));
    watcher.unref();
  }

  /**
   * Admits the thread that has started this one. It needs no watcher, because Node.js ends this thread when that one
   * dies.
   */
  admitProgram(): ProgramAdmission {
    const { port1, port2 } = new MessageChannel();
    // The program probes the port with messages, which must not pile up.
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

  /** Gives a thread a slot. Returns null if there is none. */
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
    // The thread was refused.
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
    // Its end closes the ports of the attached threads, which then let go of the memory.
    await this.watcher?.terminate();
  }
}
