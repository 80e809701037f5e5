/**
 * Keeps track of which replies of the running batch show data, and which acknowledge a write. It exists only where a
 * commit can fail after the command has run. Its notes travel with the held output to CommitWait
 * (src/server/net/commit-wait.ts).
 */
import type { Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';

export interface ReplyLedger {
  /** How often commits have failed on this worker. */
  readonly failures: number;
  /** The reply to a write of which nobody knows whether it is committed. */
  readonly unknownOutcome: Buffer;
  /** Notes that the running command uses this shard. It is called under the shard's latch. */
  recordUse(shard: number): void;
  /** Notes that the running command has just published records. */
  markWrite(command: CommandInfo): void;
  /** Notes that another command has served a blocked client, which has written in one of these shards. */
  recordServed(session: Session, shards: readonly number[]): void;
  /** Notes that a command on data has ended. Its reply is [start, end) of the reply buffer. */
  add(session: Session, start: number, end: number): void;
  /** Notes that the reply at `start` is that of an EXEC which has run in an earlier batch. */
  addLateExec(start: number): void;
  /** Notes that pushes that show changes are at [start, end) of the reply buffer. */
  addPushes(start: number, end: number): void;
  /** Returns a copy of the notes of this batch. */
  copyOffsets(): number[];
  endBatch(): void;
  /** Returns an empty ledger that keeps the notes of one client, while the commands of others run. */
  newLedger(): ReplyLedger;
  /**
   * Takes the notes of `other`, which is of the same kind, and ends its batch. That batch has used the first `count` of
   * `shards`, and its replies move by `offset` bytes.
   */
  take(other: ReplyLedger, shards: Int32Array, count: number, offset: number): void;
}
