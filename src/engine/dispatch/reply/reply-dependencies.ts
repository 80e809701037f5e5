/**
 * Tracks which shards' data the replies of the current quantum reflect, and whether the quantum changed data. The
 * outbox delays the replies until those changes are as durable as the sync policies require (rule "durable before
 * visible", rule "written before the reply").
 */

import { LF, MINUS } from '../../../resp/ascii.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { ReplyLedger } from './reply-ledger.ts';

/** A placeholder position that stands for the journal's head at the end of the quantum. */
export const HEAD = Number.POSITIVE_INFINITY;

/**
 * Collects what the replies of one quantum must wait for: the shards whose data they reflect, and a position in each
 * shard's journal.
 */
export class ReplyDependencies {
  /** The distinct shards that the quantum has used, in the first `touchedCount` elements. */
  readonly touched: Int32Array;
  touchedCount = 0;
  /** A flag for each shard: 1 if replies may have to wait until its journal is synced. */
  readonly waits: Uint8Array;
  /** For each touched shard, the journal position up to which the replies may reflect changes. */
  readonly shown: Float64Array;
  /** True if the quantum changed data. */
  wrote = false;
  /** The replies that acknowledge changes. */
  readonly written = new WrittenReplies();
  /** The ledger of replies, or null if the local journal alone decides when a change is committed. */
  ledger: ReplyLedger | null = null;
  private readonly marks: Uint8Array;

  constructor(shards: number) {
    this.touched = new Int32Array(shards);
    this.waits = new Uint8Array(shards);
    this.shown = new Float64Array(shards);
    this.marks = new Uint8Array(shards);
  }

  /**
   * Records that the quantum has read or changed `shard`, and that its replies reflect changes up to journal
   * `position`.
   */
  touch(shard: number, position = HEAD): void {
    this.waits[shard] = 1;
    this.mark(shard, position);
  }

  /** Works like `touch` but does not set `waits`, which depends on the durability rules of the keys. */
  mark(shard: number, position = HEAD): void {
    if (this.marks[shard] !== 0) {
      if (position > this.shown[shard]) this.shown[shard] = position;
      return;
    }
    this.shown[shard] = position;
    this.marks[shard] = 1;
    this.touched[this.touchedCount++] = shard;
  }

  /** Records that a command, whose reply begins at `start`, has published records. */
  markWrite(command: CommandInfo, start: number): void {
    // A read publishes records only when it deletes an expired key, which does not count as a write by the client.
    if (!command.isWrite) return;
    this.wrote = true;
    if (!command.handsOut) this.written.add(start);
  }

  /** Resets the state for the next quantum. Call it at the end of a quantum, or of a run for another worker. */
  clear(): void {
    for (let i = 0; i < this.touchedCount; i++) {
      this.marks[this.touched[i]] = 0;
      this.waits[this.touched[i]] = 0;
    }
    this.touchedCount = 0;
    this.wrote = false;
    this.written.dropQuantum();
  }
}

// ---- replies that acknowledge a change
//
// Tracks the offsets in the reply buffer of replies that acknowledge a change. If the disk fails, the records of these
// changes exist only in memory and would be lost if the process exited, so the outbox (src/server/net/outbox.ts)
// replaces these replies with an error. Replies to reads are sent unchanged.
//
//   offsets | reply | reply | EXEC's reply | -1 | -2 - element | -2 - element | reply |     ascending by buffer
//   position
//                                            ^ the next entries are elements of EXEC's reply; only these are replaced
//
// Invariant: `add` runs for every write, so it costs only one comparison and one store.

const ELEMENTS = -1;

/**
 * The offsets for one reply buffer. Entries are kept until `clear`. `between` copies the entries of finished quanta.
 */
class WrittenReplies {
  private offsets = new Int32Array(THRESHOLDS.firstReplyOffsets);
  private count = 0;
  /** The index in `offsets` where the running quantum begins. */
  private quantum = 0;

  /** Records that the reply at offset `start` of the buffer acknowledges a change. */
  add(start: number): void {
    if (this.count === this.offsets.length) this.grow();
    this.offsets[this.count++] = start;
  }

  /** Works like `add` for some elements of EXEC's reply, which begins at `start`. */
  addElements(start: number, elements: readonly number[]): void {
    if (elements.length === 0) return;
    this.add(start);
    this.add(ELEMENTS);
    for (const element of elements) this.add(ELEMENTS - 1 - element);
  }

  private grow(): void {
    const { offsets } = this;
    this.offsets = new Int32Array(offsets.length * 2);
    this.offsets.set(offsets);
  }

  /** Removes the last reply, which begins at `start`, from the buffer. */
  takeBack(reply: ReplyWriter, start: number): void {
    reply.rewind(start);
    let at = this.count;
    while (at > this.quantum && this.offsets[at - 1] < 0) at--;
    if (at > this.quantum && this.offsets[at - 1] === start) this.count = at - 1;
  }

  /** Discards the entries of the current quantum, because another worker sends its output. */
  dropQuantum(): void {
    this.count = this.quantum;
  }

  /** Ends a quantum. Returns the index of its first entry, for `between`. */
  endQuantum(): number {
    const { quantum } = this;
    this.quantum = this.count;
    return quantum;
  }

  /** Returns a copy of the entries `first` to `end` - 1. */
  between(first: number, end: number): Int32Array {
    return this.offsets.slice(first, end);
  }

  /** The number of entries of the quanta that have ended. */
  get ended(): number {
    return this.quantum;
  }

  /** Forgets all quanta that have ended. */
  clear(): void {
    if (this.quantum < this.count) this.offsets.copyWithin(0, this.quantum, this.count);
    this.count -= this.quantum;
    this.quantum = 0;
  }
}

/**
 * Returns a copy of the replies in `bytes` in which each reply listed in `offsets` is replaced with the result of
 * `error`. `start` is the offset that `bytes` had in the reply buffer. Replies that are already errors are kept.
 */
export function withErrors(bytes: Buffer, start: number, offsets: Int32Array, error: () => Buffer): Buffer {
  const parts: Buffer[] = [];
  let kept = 0;
  const replace = (at: number): void => {
    if (bytes[at] === MINUS) return;
    parts.push(bytes.subarray(kept, at), error());
    kept = replyEnd(bytes, at);
  };
  for (let i = 0; i < offsets.length;) {
    const at = offsets[i++] - start;
    if (offsets[i] !== ELEMENTS) {
      replace(at);
      continue;
    }
    let element = 0;
    let pos = bytes.indexOf(LF, at) + 1;
    for (i++; offsets[i] < ELEMENTS; i++) {
      for (; element < ELEMENTS - 1 - offsets[i]; element++) pos = replyEnd(bytes, pos);
      replace(pos);
    }
  }
  parts.push(bytes.subarray(kept));
  return Buffer.concat(parts);
}
