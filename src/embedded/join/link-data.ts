/** What a joined program and its link thread share, and what they send each other. */
import type { MessagePort } from 'node:worker_threads';
import type { SlotMemory } from '../attach/link-memory.ts';
import { type CodedError, type SentError, skeinError } from '../errors.ts';
import type { ExitRequest } from '../exit-hooks.ts';
import type { Entrance, Welcome } from './door-messages.ts';
import type { Place } from './door-path.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/** What the link thread gets at its start. */
export interface LinkData {
  readonly place: Place;
  readonly settings: ExplicitSettings;
  /** THIS_THREAD of the program. */
  readonly thread: string;
  /** True if the thread opens a free port, and forwards its clients to the owner. */
  readonly forwards: boolean;
  readonly wantsLog: boolean;
  /** The words of CONTROL and the rings, as an attached thread has them with its server. */
  readonly control: SharedArrayBuffer;
  readonly slot: SlotMemory;
  /** After a take-over it carries the ProgramAdmission, which the program can receive without its event loop. */
  readonly lifeline: MessagePort;
  /** See Pulse. */
  readonly pulse: SharedArrayBuffer;
  readonly timeoutMs: number;
  readonly exitFlag: Int32Array;
}

export type ToLink = 'close' | ExitRequest;

/** `port` is the port that forwards, or 0. */
export type FromLink =
  | { kind: 'joined'; entrance: Entrance; welcome: Welcome; port: number }
  | { kind: 'log'; line: string }
  | { kind: 'refused'; text: string }
  | { kind: 'warning'; text: string }
  | ({ kind: 'ended' } & SentError);

export const TICK_MS = 500;

const [TICKS, HEARD_AT] = [0, 1];

/**
 * Tells how long the owner has been silent. The link thread counts ticks instead of reading a clock, so no time passes
 * while this process is stopped, the machine sleeps, or that thread loads the data.
 */
export class Pulse {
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

  recordSignOfLife(): void {
    Atomics.store(this.words, HEARD_AT, this.ticks);
  }

  /** Returns true if somebody who has waited since `startTick` should give up. */
  isOverdue(startTick: number): boolean {
    const silentTicks = this.ticks - Math.max(startTick, Atomics.load(this.words, HEARD_AT));
    return silentTicks > Math.ceil(this.timeoutMs / TICK_MS);
  }

  /** Returns the error for a wait that is overdue. `mayHaveRun` is true if a change was sent and has no answer. */
  timeoutError(mayHaveRun: boolean): CodedError {
    const text =
      `The process that owns the directory has not answered for ${this.timeoutMs} ms. It is stopped, or its code ` +
      'blocks its event loop. Give all processes the option ownThread, or a longer ownerTimeout';
    if (mayHaveRun) return skeinError('SKEIN_OUTCOME_UNKNOWN', `The call may have run, or may still run. ${text}`);
    return skeinError('SKEIN_OWNER_TIMEOUT', `Nothing has been changed. ${text}`);
  }
}
