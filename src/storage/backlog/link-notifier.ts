/**
 * Publishes the events and progress of a replica's link to its master, for threads that wait for them. Worker 0 is the
 * only writer. Readers use a seqlock instead of a lock, because an attached thread of an embedded server can be
 * terminated at any time.
 *
 *   Int32 version, progress, length of the JSON │ Float64 offset │ LinkEvents as JSON
 *
 * Invariant: the version is odd while the JSON is being changed. The offset belongs to the replication id in the JSON.
 */
import { beginChange, endChange, isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';

const VERSION = 0;
const PROGRESS = 1;
const LENGTH = 2;
const OFFSET = 2;
const TEXT_START = 24;
const MAX_REASON_CHARACTERS = 300;
/** The size of the memory. It is large enough for both error messages even if JSON escapes every character. */
export const LINK_NOTIFIER_BYTES = 4096;

export interface LinkEvents {
  /** The master's replication id when the link was last up, or '' if it has never been up. */
  readonly id: string;
  /** `ups` counts how often the link has come up, and `failures` how often a connection has failed. */
  readonly ups: number;
  readonly failures: number;
  /**
   * The error message of the last failed connection. `hadConnected` is true if that connection had reached the master.
   */
  readonly failure: string;
  readonly hadConnected: boolean;
  /** The error that prevents the replica from applying its master's data, or ''. */
  readonly applyError: string;
}

const NO_EVENTS: LinkEvents = { id: '', ups: 0, failures: 0, failure: '', hadConnected: false, applyError: '' };

/** One thread's view of the LINK_NOTIFIER_BYTES bytes that begin at byte `start` of the shared memory. */
export class LinkNotifier {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly text: Buffer;
  private known = NO_EVENTS;
  private knownVersion = 0;

  constructor(memory: SharedArrayBuffer, start: number) {
    this.i32 = new Int32Array(memory, start, LENGTH + 1);
    this.f64 = new Float64Array(memory, start, OFFSET + 1);
    this.text = Buffer.from(memory, start + TEXT_START, LINK_NOTIFIER_BYTES - TEXT_START);
  }

  // ---- worker 0

  recordUp(id: string, offset: number): void {
    this.change({ id, ups: this.events.ups + 1 }, offset);
  }

  recordFailure(reason: string, hadConnected: boolean): void {
    this.change({ failures: this.events.failures + 1, failure: reason.slice(0, MAX_REASON_CHARACTERS), hadConnected });
  }

  recordApplyError(reason: string): void {
    this.change({ applyError: reason.slice(0, MAX_REASON_CHARACTERS) });
  }

  /** Wakes the waiting threads. Call it after the state of the link has changed. */
  recordState(): void {
    Atomics.add(this.i32, VERSION, 2);
    this.wake();
  }

  /** Publishes the replication offset up to which the master's commands have been applied. */
  recordApplied(offset: number): void {
    this.f64[OFFSET] = offset;
    Atomics.add(this.i32, PROGRESS, 1);
    Atomics.notify(this.i32, PROGRESS);
  }

  private change(changes: Partial<LinkEvents>, offset = this.f64[OFFSET]): void {
    const json = JSON.stringify({ ...this.events, ...changes });
    beginChange(this.i32, VERSION);
    this.i32[LENGTH] = this.text.write(json);
    this.f64[OFFSET] = offset;
    endChange(this.i32, VERSION);
    this.wake();
  }

  // ---- any thread

  /** The current events. While worker 0 is changing them, it returns the last value that this thread read. */
  get events(): LinkEvents {
    const version = Atomics.load(this.i32, VERSION);
    if (version === this.knownVersion) return this.known;
    const json = this.text.toString('utf8', 0, this.i32[LENGTH]);
    if (!isUnchanged(this.i32, VERSION, version)) return this.known;
    this.knownVersion = version;
    return (this.known = json === '' ? NO_EVENTS : JSON.parse(json));
  }

  /**
   * Returns true if the replication stream with this id has been applied up to `offset`. Returns false while the events
   * are being changed.
   */
  hasApplied(id: string, offset: number): boolean {
    const isReached = this.events.id === id && this.f64[OFFSET] >= offset;
    return isReached && isUnchanged(this.i32, VERSION, this.knownVersion);
  }

  get offset(): number {
    return this.f64[OFFSET];
  }

  /**
   * A counter that changes with every event and state change. Read it before checking the events or the state, then
   * pass it to `eventAfter`.
   */
  get version(): number {
    return Atomics.load(this.i32, VERSION);
  }

  /** Like `version`, but it also changes when the applied offset advances. Pass it to `progressAfter`. */
  get progress(): number {
    return Atomics.load(this.i32, PROGRESS);
  }

  async eventAfter(version: number): Promise<void> {
    await Atomics.waitAsync(this.i32, VERSION, version).value;
  }

  async progressAfter(progress: number): Promise<void> {
    await Atomics.waitAsync(this.i32, PROGRESS, progress).value;
  }

  /**
   * Wakes all waiting threads. The waits have no timeout, because V8 would keep a pending task for each timeout until
   * it expires.
   */
  wake(): void {
    Atomics.add(this.i32, PROGRESS, 1);
    Atomics.notify(this.i32, PROGRESS);
    Atomics.notify(this.i32, VERSION);
  }
}
