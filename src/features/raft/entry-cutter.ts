/**
 * Turns the leader's journals into Raft log entries. A *cut* copies all newly published records into one log entry.
 * When log entries commit, the durable positions of the journals advance.
 *
 *                  durable              written               head
 *   journal  ─────────┬────────────────────┬───────────────────┬────
 *           committed │ in log entries     │ for the next cut  │
 *
 * Invariant 1: a log entry ends at a consistent cut: the heads of all shards at one point in time, between
 *              transactions. So each operation in the log is preceded by all operations whose effects it may have seen
 *              (rule "a log entry is a moment").
 */

import Denque from 'denque';
import { ChainReader } from '../../../native-free-shm/memory/block-chain.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { GLOBAL, type JournalMemory, JournalWords } from '../../storage/journal/journal-memory.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { ENTRY_HEAD_BYTES, PART_HEAD_BYTES, writeEntryHead, writePartHead } from './data-entry.ts';
import { inSlices, type OnSlice } from './long-work.ts';

const TRIES_PER_NAP = 64;

/** A log entry, and the position at which it ends in the journal of each shard of its region. */
export interface CutEntry {
  readonly index: number;
  readonly ends: number[];
}

/** Builds the log entries of one region from the journals of its shards, without taking a latch. */
export class EntryCutter {
  private readonly first: number;
  private readonly control: JournalControl;
  /** These three arrays are indexed by shard, counted from `first`. */
  private readonly words: JournalWords[] = [];
  private readonly chains: ChainReader[] = [];
  private readonly headLows: Int32Array;
  readonly uncommitted = new Denque<CutEntry>();
  private hasFence = false;

  /** A new EntryCutter is created each time the node becomes leader. */
  constructor(memory: JournalMemory, { first, end }: ShardRange) {
    this.first = first;
    this.control = new JournalControl(memory);
    this.headLows = new Int32Array(end - first);
    for (let shard = first; shard < end; shard++) {
      const words = new JournalWords(memory, shard);
      this.words.push(words);
      this.chains.push(new ChainReader(memory.pools[shard], memory, words));
    }
  }

  /**
   * Makes the next cut end at these journal heads of the region's shards, which a snapshot has read under the shard
   * latches.
   */
  fence(heads: readonly number[]): void {
    this.headLows.set(heads);
    this.hasFence = true;
  }

  /**
   * Copies the newly published records into the payload of the log entry at `index`. Returns null if there are none.
   * `nowMs` is in Unix ms.
   */
  cut(index: number, nowMs: number, onSlice?: OnSlice): Buffer | null {
    if (this.hasFence) this.hasFence = false;
    else this.captureHeads();
    let bytes = 0;
    for (let i = 0; i < this.words.length; i++) if (this.lengthOf(i) > 0) bytes += PART_HEAD_BYTES + this.lengthOf(i);
    if (bytes === 0) return null;
    const entry = Buffer.allocUnsafe(ENTRY_HEAD_BYTES + bytes);
    let at = writeEntryHead(entry, nowMs);
    const ends = this.words.map((words, i) => {
      const start = words.loadPosition(words.written);
      const length = this.lengthOf(i);
      if (length === 0) return start;
      at = writePartHead(entry, at, this.first + i, length);
      inSlices(length, onSlice, (from, to) => this.chains[i].copyOut(start + from, start + to, entry, at + from));
      at += length;
      words.storeWritten(start + length);
      return start + length;
    });
    this.uncommitted.push({ index, ends });
    return entry;
  }

  /**
   * Advances the durable journal positions past the log entries up to `index`. Returns false if no further log entry
   * was committed.
   */
  commit(index: number): boolean {
    const { uncommitted, words } = this;
    let ends: number[] | null = null;
    while (uncommitted.length > 0 && uncommitted.peekFront()!.index <= index) ends = uncommitted.shift()!.ends;
    if (ends === null) return false;
    for (let i = 0; i < words.length; i++) words[i].storeDurable(ends[i]);
    return true;
  }

  private lengthOf(i: number): number {
    const { i32, writtenLow } = this.words[i];
    return (this.headLows[i] - i32[writtenLow]) >>> 0;
  }

  /**
   * Reads the journal heads repeatedly until two consecutive reads agree and no transaction was in progress. The loop
   * terminates because writers eventually wait for their replies or for free space in the journal.
   */
  private captureHeads(): void {
    const { i32 } = this.words[0];
    for (let tries = 1; ; tries++) {
      const ended = Atomics.load(i32, GLOBAL.epochLeft);
      this.readHeads();
      if (!this.readHeads() && Atomics.load(i32, GLOBAL.epochEntered) === ended) return;
      if (tries % TRIES_PER_NAP === 0) this.control.nap();
    }
  }

  /** Reads the journal heads into `headLows`. Returns true if any head has advanced since the last call. */
  private readHeads(): boolean {
    const { words, headLows } = this;
    let hasMoved = false;
    for (let i = 0; i < words.length; i++) {
      const low = Atomics.load(words[i].i32, words[i].headLow);
      if (low !== headLows[i]) hasMoved = true;
      headLows[i] = low;
    }
    return hasMoved;
  }
}
