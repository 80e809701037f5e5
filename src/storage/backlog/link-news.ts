/**
 * What has happened to a replica's link, for threads that wait for it. Worker 0 writes it. Readers take no lock,
 * because a thread of the program around an embedded server can be terminated at any moment.
 *
 *   Int32 version, progress, length of the text │ Float64 offset │ LinkEvents as JSON
 *
 * Invariant: the version is odd during a change of the text. The offset belongs to the id in the text.
 */
import { beginChange, endChange, isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';

const VERSION = 0;
const PROGRESS = 1;
const LENGTH = 2;
const OFFSET = 2;
const TEXT_START = 24;
const MAX_REASON_CHARACTERS = 300;
/** It has room for both reasons, even if JSON escapes each of their characters. */
export const LINK_NEWS_BYTES = 4096;

export interface LinkEvents {
  /** The replication id under which the link was last up, or ''. */
  readonly id: string;
  /** Counts how often the link has come up, and how often a connection has failed. */
  readonly ups: number;
  readonly failures: number;
  /** Why the last connection failed, and whether it had reached the master. */
  readonly failure: string;
  readonly hadConnected: boolean;
  /** Why the replica cannot apply its master's data, or ''. */
  readonly applyError: string;
}

const NO_EVENTS: LinkEvents = { id: '', ups: 0, failures: 0, failure: '', hadConnected: false, applyError: '' };

/** One thread's view of the LINK_NEWS_BYTES from byte `start` of the memory on. */
export class LinkNews {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly text: Buffer;
  private known = NO_EVENTS;
  private knownVersion = 0;

  constructor(memory: SharedArrayBuffer, start: number) {
    this.i32 = new Int32Array(memory, start, LENGTH + 1);
    this.f64 = new Float64Array(memory, start, OFFSET + 1);
    this.text = Buffer.from(memory, start + TEXT_START, LINK_NEWS_BYTES - TEXT_START);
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

  /** Wakes those who wait, after the state of the link has changed. */
  recordState(): void {
    Atomics.add(this.i32, VERSION, 2);
    this.wake();
  }

  /** Publishes the offset up to which the master's commands have run. */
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

  /** During a change these are the events from before it. */
  get events(): LinkEvents {
    const version = Atomics.load(this.i32, VERSION);
    if (version === this.knownVersion) return this.known;
    const json = this.text.toString('utf8', 0, this.i32[LENGTH]);
    if (!isUnchanged(this.i32, VERSION, version)) return this.known;
    this.knownVersion = version;
    return (this.known = json === '' ? NO_EVENTS : JSON.parse(json));
  }

  /** Returns true if the stream with this id has been applied up to `offset`. During a change it returns false. */
  hasApplied(id: string, offset: number): boolean {
    const isReached = this.events.id === id && this.f64[OFFSET] >= offset;
    return isReached && isUnchanged(this.i32, VERSION, this.knownVersion);
  }

  get offset(): number {
    return this.f64[OFFSET];
  }

  /** It changes with each event and state. Read it before you look at these, and pass it to `eventAfter`. */
  get version(): number {
    return Atomics.load(this.i32, VERSION);
  }

  /** Like `version`, but it also changes with the offset. */
  get progress(): number {
    return Atomics.load(this.i32, PROGRESS);
  }

  async eventAfter(version: number): Promise<void> {
    await Atomics.waitAsync(this.i32, VERSION, version).value;
  }

  async progressAfter(progress: number): Promise<void> {
    await Atomics.waitAsync(this.i32, PROGRESS, progress).value;
  }

  /** Ends the waits of all threads. They have no timeout, because V8 would keep a task for each one until it is due. */
  wake(): void {
    Atomics.add(this.i32, PROGRESS, 1);
    Atomics.notify(this.i32, PROGRESS);
    Atomics.notify(this.i32, VERSION);
  }
}
