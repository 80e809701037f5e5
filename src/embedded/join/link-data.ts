/** The shared memory and messages between a joined application and its link thread. */
import type { MessagePort } from 'node:worker_threads';
import type { SlotMemory } from '../attach/link-memory.ts';
import { type CodedError, type ErrorCode, type SentError, skeinError } from '../errors.ts';
import type { ExitRequest } from '../exit-hooks.ts';
import type { Endpoint, Welcome } from './ipc-messages.ts';
import type { JournalLocation } from './ipc-path.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/** The `workerData` of the link thread. */
export interface LinkData {
  readonly location: JournalLocation;
  readonly settings: ExplicitSettings;
  /** THIS_THREAD of the application's thread. */
  readonly thread: string;
  /**
   * The option `port`. With 'free' the process gets a URL in any case (url-port.ts), and with 'default' unless the
   * application has closed the server's port.
   */
  readonly portWish: 'none' | 'fixed' | 'free' | 'default';
  readonly wantsLog: boolean;
  /** Set with the option `background`: how long its process stays after the last joiner has left. */
  readonly idleTimeoutMs?: number;
  /** The CONTROL words and the rings, in the same layout as between an attached thread and its server. */
  readonly control: SharedArrayBuffer;
  readonly slot: SlotMemory;
  /**
   * After a takeover, this port carries the ProgramAdmission. The application can receive it synchronously, without its
   * event loop.
   */
  readonly lifeline: MessagePort;
  /** See Heartbeat. */
  readonly heartbeat: SharedArrayBuffer;
  readonly timeoutMs: number;
  readonly exitFlag: Int32Array;
}

export type ToLink = 'close' | ExitRequest;

/**
 * Messages from the link thread to the application. `host` and `port` are those of `server.url`.
 */
export type FromLink =
  | { kind: 'joined'; endpoint: Endpoint; welcome: Welcome; host: string; port: number }
  | { kind: 'log'; line: string }
  | { kind: 'warning'; code: ErrorCode | 'SKEIN_OPTION_NOT_APPLIED'; text: string }
  | ({ kind: 'ended' } & SentError);

export const TICK_MS = 500;

const [TICKS, LAST_ACTIVITY] = [0, 1];

/**
 * Measures how long the owner has been unresponsive. The link thread counts ticks instead of reading a clock, so no
 * time is counted while this process is suspended, the machine sleeps, or the link thread loads the data.
 */
export class Heartbeat {
  readonly memory: SharedArrayBuffer;
  private readonly words: Int32Array;
  private readonly timeoutMs: number;

  constructor(timeoutMs: number, memory = new SharedArrayBuffer(8)) {
    this.timeoutMs = timeoutMs;
    this.memory = memory;
    this.words = new Int32Array(memory);
  }

  get ticks(): number {
    return Atomics.load(this.words, TICKS);
  }

  tick(): void {
    Atomics.add(this.words, TICKS, 1);
  }

  recordActivity(): void {
    Atomics.store(this.words, LAST_ACTIVITY, this.ticks);
  }

  /**
   * Returns true if the owner has been unresponsive for longer than the timeout, counting from `startTick` at the
   * earliest.
   */
  isOverdue(startTick: number): boolean {
    const { ticks } = this;
    const silentTicks = Math.min((ticks - startTick) | 0, (ticks - Atomics.load(this.words, LAST_ACTIVITY)) | 0);
    return silentTicks > Math.ceil(this.timeoutMs / TICK_MS);
  }

  /** Creates the error for a timed-out call. `mayHaveRun` is true if a write was sent and has not been answered. */
  timeoutError(mayHaveRun: boolean): CodedError {
    const text =
      `The process that owns the directory has not responded for ${this.timeoutMs} ms. It has exited or is ` +
      'suspended, or a long transaction or the code of an owning application blocks it. Increase ownerTimeout. ' +
      'Against a blocking application, set background or ownThread in all processes';
    if (mayHaveRun) return skeinError('SKEIN_OUTCOME_UNKNOWN', `The call may have run, or may still run. ${text}`);
    return skeinError('SKEIN_OWNER_TIMEOUT', `No data was changed. ${text}`);
  }
}
