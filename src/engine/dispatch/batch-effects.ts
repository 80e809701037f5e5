/**
 * The shards whose data the replies of the running batch show, and whether the batch changed data. The outbox delays the replies until
 * these changes are as durable as the policies require (rule "durable before visible", rule "written before the reply").
 */

import type { Command } from '../api/command.ts';
import type { ReplyLedger } from './reply-ledger.ts';
import { WrittenReplies } from './written-replies.ts';

/** As a position: the head of the journal when the batch ends. */
export const HEAD = Number.POSITIVE_INFINITY;

export class BatchEffects {
  /** The shards, each once, in the first `touchedCount` places. */
  readonly touched: Int32Array;
  touchedCount = 0;
  /** By shard: 1 if replies may have to wait until its journal is synced. */
  readonly waits: Uint8Array;
  /** By touched shard: the replies show no change behind this position of its journal. */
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

  /** The batch has read or changed this shard, and shows its changes up to `position`. */
  touch(shard: number, position = HEAD): void {
    this.waits[shard] = 1;
    this.mark(shard, position);
  }

  /** The same without `waits`, which depends on the durability rules of the keys. */
  mark(shard: number, position = HEAD): void {
    if (this.marks[shard] !== 0) {
      if (position > this.shown[shard]) this.shown[shard] = position;
      return;
    }
    this.shown[shard] = position;
    this.marks[shard] = 1;
    this.touched[this.touchedCount++] = shard;
  }

  /** A command, whose reply begins at `start`, has published records. */
  noteWrite(command: Command, start: number): void {
    // a command that reads can only have removed an expired key
    if (!command.isWrite) return;
    this.wrote = true;
    this.replies?.noteWrite(command);
    if (!command.handsOut) this.written.add(start);
  }

  /** Call at the end of a batch, or when its output is sent by another worker. */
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
