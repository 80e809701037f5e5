/**
 * Tracks which shards' data the replies of the current batch reflect, and whether the batch changed data. The outbox
 * delays the replies until those changes are as durable as the sync policies require (rule "durable before visible",
 * rule "written before the reply").
 */

import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { ReplyLedger } from './reply-ledger.ts';
import { WrittenReplies } from './written-replies.ts';

/** A placeholder position that stands for the journal's head at the end of the batch. */
export const HEAD = Number.POSITIVE_INFINITY;

/**
 * Collects what the replies of one batch must wait for: the shards whose data they reflect, and a position in each
 * shard's journal.
 */
export class BatchEffects {
  /** The distinct shards that the batch has used, in the first `touchedCount` elements. */
  readonly touched: Int32Array;
  touchedCount = 0;
  /** A flag for each shard: 1 if replies may have to wait until its journal is synced. */
  readonly waits: Uint8Array;
  /** For each touched shard, the journal position up to which the replies may reflect changes. */
  readonly shown: Float64Array;
  /** True if the batch changed data. */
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
   * Records that the batch has read or changed `shard`, and that its replies reflect changes up to journal `position`.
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

  /** Resets the state for the next batch. Call it at the end of a batch, or of a run for another worker. */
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
