/**
 * The shards whose data the replies of the running batch show, and whether the batch changed data. The outbox delays
 * the replies until these changes are as durable as the policies require (rule "durable before visible",
 * rule "written before the reply").
 */

import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { ReplyLedger } from './reply-ledger.ts';
import { WrittenReplies } from './written-replies.ts';

/** The position that stands for the head of the journal when the batch ends. */
export const HEAD = Number.POSITIVE_INFINITY;

/**
 * Collects what the replies of one batch must wait for: the shards that they show, and the position in each journal.
 */
export class BatchEffects {
  /** The shards, each once, in the first `touchedCount` elements. */
  readonly touched: Int32Array;
  touchedCount = 0;
  /** A flag for each shard: 1 if replies may have to wait until its journal is synced. */
  readonly waits: Uint8Array;
  /** A journal position for each touched shard. The replies show no change after it. */
  readonly shown: Float64Array;
  /** The batch changed data. */
  wrote = false;
  /** The replies that acknowledge changes. */
  readonly written = new WrittenReplies();
  /** It is null if the local journal decides alone when a change is committed. */
  replies: ReplyLedger | null = null;
  private readonly marks: Uint8Array;

  constructor(shards: number) {
    this.touched = new Int32Array(shards);
    this.waits = new Uint8Array(shards);
    this.shown = new Float64Array(shards);
    this.marks = new Uint8Array(shards);
  }

  /** Notes that the batch has read or changed this shard, and shows its changes up to `position`. */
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

  /** Notes that a command, whose reply begins at `start`, has published records. */
  markWrite(command: CommandInfo, start: number): void {
    // A command that reads can only have removed an expired key.
    if (!command.isWrite) return;
    this.wrote = true;
    this.replies?.markWrite(command);
    if (!command.handsOut) this.written.add(start);
  }

  /** Moves all notes of `other` here, because its replies move by `offset` bytes into this batch. */
  take(other: BatchEffects, offset: number): void {
    for (let i = 0; i < other.touchedCount; i++) {
      const shard = other.touched[i];
      this.mark(shard, other.shown[shard]);
      this.waits[shard] |= other.waits[shard];
    }
    this.wrote ||= other.wrote;
    this.written.addBatchOf(other.written, offset);
    if (other.replies !== null)
      (this.replies ??= other.replies.newLedger()).take(other.replies, other.touched, other.touchedCount, offset);
    other.clear();
  }

  /** Forgets the batch. Call it at the end of a batch, or when its output is sent by another worker. */
  clear(): void {
    for (let i = 0; i < this.touchedCount; i++) {
      this.marks[this.touched[i]] = 0;
      this.waits[this.touched[i]] = 0;
    }
    this.touchedCount = 0;
    this.wrote = false;
    this.written.dropBatch();
  }
}
