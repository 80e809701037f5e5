/**
 * Distributes a part of the master's stream to the workers (parallel-apply.ts). In one *round*, worker 0 copies the
 * bytes into shared memory, and each worker claims the next *chunk* of commands until none is left. The chunks are
 * parsed at the same time, but take their tickets in *turn*:
 *
 *   worker 0   open │ claim, parse │ turn │ run … │ claim, parse │ turn │ run … │ awaitEnd
 *   worker 1        │ claim, parse │ wait │ turn │ run … │ claim, parse │ turn │ run …
 *
 * A chunk is identified by its offset in the round's bytes.
 *
 * Invariant 1: a chunk gets its turn only after every earlier chunk has become certain to run completely. A chunk that
 *              cannot closes the round, and no later chunk runs.
 * Invariant 2: a worker does not return to its event loop between `claim` and `release`, so every wait here ends.
 */
import type { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';
import { spinPause } from '../../../../native-free-shm/sync/spin-pause.ts';
import { lockWord, unlockWord } from '../../../../native-free-shm/sync/word-lock.ts';
import { ReplyScanner } from '../../../resp/reply-end.ts';
import { THRESHOLDS } from '../../../thresholds.ts';

/** A round of this size occupies the workers for a few milliseconds at most, during which their clients wait. */
const MAX_ROUND_BYTES = 256 * 1024;
const MAX_ERROR_BYTES = 512;

/** Int32 words. Words in different cache lines are written at different times. */
const WORD = {
  /** Protects `cursor` and `limit`. The bytes between these two offsets have not been claimed. */
  lock: 0,
  cursor: 1,
  limit: 2,
  db: 3,
  /** The number of chunks that have been claimed and not released. */
  claimed: 16,
  /** The offset of the chunk that may take its tickets, or CLOSED. */
  turn: 32,
  /** The number of threads that sleep on `claimed` or `turn`. */
  sleepers: 33,
  /** The outcome of the round, which the chunks update in their last stages. */
  appliedBytes: 48,
  appliedCommands: 49,
  errorBytes: 50,
} as const;
const ERROR_AT = 256;
const INPUT_AT = ERROR_AT + MAX_ERROR_BYTES;
const CLOSED = -1;
const SPINS_PER_CLOCK_READ = 32;

export const createChunkMemory = (): SharedArrayBuffer => new SharedArrayBuffer(INPUT_AT + MAX_ROUND_BYTES);

/** One worker's view of the round. */
export class ChunkQueue {
  readonly input: Buffer;
  /** The claimed chunk is input[start, end). */
  start = 0;
  end = 0;
  private readonly words: Int32Array;
  private readonly error: Buffer;
  private readonly spinLimits: SpinLimits;

  constructor(memory: SharedArrayBuffer, spinLimits: SpinLimits) {
    this.words = new Int32Array(memory, 0, ERROR_AT / 4);
    this.error = Buffer.from(memory, ERROR_AT, MAX_ERROR_BYTES);
    this.input = Buffer.from(memory, INPUT_AT);
    this.spinLimits = spinLimits;
  }

  // ---- worker 0

  /** Begins a round with the first of the bytes from `from` on, whose commands run in the database `db`. */
  open(bytes: Buffer, from: number, db: number): void {
    const { words } = this;
    const limit = bytes.copy(this.input, 0, from);
    lockWord(words, WORD.lock);
    words[WORD.cursor] = words[WORD.turn] = 0;
    words[WORD.appliedBytes] = words[WORD.appliedCommands] = words[WORD.errorBytes] = 0;
    words[WORD.db] = db;
    words[WORD.limit] = limit;
    unlockWord(words, WORD.lock);
  }

  /** Blocks until all chunks are released. Call it after `claim` has returned false. */
  awaitEnd(): void {
    this.waitFor(WORD.claimed, 0, 0);
  }

  /** True if the round has ended at a command that must be applied serially. */
  get isClosed(): boolean {
    return Atomics.load(this.words, WORD.turn) === CLOSED;
  }

  get appliedBytes(): number {
    return this.words[WORD.appliedBytes];
  }

  get appliedCommands(): number {
    return this.words[WORD.appliedCommands];
  }

  /** The text that was passed to `recordApplied` for a failed command, or ''. */
  get errorText(): string {
    const bytes = this.words[WORD.errorBytes];
    return bytes === 0 ? '' : this.error.toString('latin1', 0, bytes);
  }

  // ---- any worker

  get hasChunks(): boolean {
    return Atomics.load(this.words, WORD.cursor) < Atomics.load(this.words, WORD.limit);
  }

  /** The database of the claimed chunk. */
  get db(): number {
    return this.words[WORD.db];
  }

  /**
   * Claims the next complete commands. Returns false if there are none. Otherwise `release` must follow. The commands
   * are only delimited, not validated.
   */
  claim(): boolean {
    const { words, input } = this;
    const scanner = new ReplyScanner();
    lockWord(words, WORD.lock);
    const limit = words[WORD.limit];
    let end = (this.start = words[WORD.cursor]);
    for (let count = 0; count < THRESHOLDS.pipelineCommands && end < limit; count++) {
      const next = scanner.scan(input, end, limit);
      if (next < 0) {
        words[WORD.limit] = end;
        break;
      }
      end = next;
    }
    words[WORD.cursor] = this.end = end;
    if (end > this.start) Atomics.add(words, WORD.claimed, 1);
    unlockWord(words, WORD.lock);
    return end > this.start;
  }

  /** Blocks until the claimed chunk may take its tickets. Returns false if the round has been closed. */
  awaitTurn(): boolean {
    return this.waitFor(WORD.turn, this.start, CLOSED) !== CLOSED;
  }

  /** Passes the turn to the next chunk, unless the round has been closed. */
  passTurn(): void {
    Atomics.compareExchange(this.words, WORD.turn, this.start, this.end);
    this.wake(WORD.turn);
  }

  /** Closes the round: only the chunks that already had their turn run. */
  close(): void {
    const { words } = this;
    lockWord(words, WORD.lock);
    words[WORD.limit] = 0;
    unlockWord(words, WORD.lock);
    Atomics.store(words, WORD.turn, CLOSED);
    this.wake(WORD.turn);
  }

  /** Records in a last stage that the round has been applied up to the offset `end`, and the error that follows. */
  recordApplied(end: number, commands: number, errorText: string): void {
    this.words[WORD.appliedBytes] = end;
    this.words[WORD.appliedCommands] += commands;
    if (errorText !== '') this.words[WORD.errorBytes] = this.error.write(errorText, 'latin1');
  }

  release(): void {
    if (Atomics.sub(this.words, WORD.claimed, 1) === 1) this.wake(WORD.claimed);
  }

  // ---- waiting

  /** Spins, then sleeps, until the word has one of two values. Returns that value. */
  private waitFor(index: number, one: number, other: number): number {
    const { words, spinLimits } = this;
    let endMs = 0;
    for (let spins = 1; ; spins++) {
      const seen = Atomics.load(words, index);
      if (seen === one || seen === other) return seen;
      spinPause();
      if (spins % SPINS_PER_CLOCK_READ !== 0) continue;
      endMs ||= spinLimits.nowMs() + spinLimits.queueSpinMs;
      if (spinLimits.nowMs() < endMs) continue;
      Atomics.add(words, WORD.sleepers, 1);
      spinLimits.scheduler.wait(words, index, seen);
      Atomics.sub(words, WORD.sleepers, 1);
    }
  }

  private wake(index: number): void {
    if (Atomics.load(this.words, WORD.sleepers) !== 0) Atomics.notify(this.words, index);
  }
}
