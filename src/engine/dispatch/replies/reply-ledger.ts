/**
 * Tracks which replies of the current batch return data and which acknowledge a write. A ledger exists only if a commit
 * can fail after the command has run. Its entries are passed with the delayed output to CommitWait
 * (src/server/net/commit-wait.ts).
 */
import type { Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';

export interface ReplyLedger {
  /** The number of commit failures on this worker so far. */
  readonly failures: number;
  /** The error reply for a write that may or may not have been committed. */
  readonly unknownOutcome: Buffer;
  /** Records that the running command uses `shard`. Called under the shard's latch. */
  recordUse(shard: number): void;
  /** Records that the running command has just published records. */
  markWrite(command: CommandInfo): void;
  /** Records that the blocked client `session` was served by another command, and wrote to one of `shards`. */
  recordServed(session: Session, shards: readonly number[]): void;
  /** Records a completed data command, whose reply occupies [start, end) of the reply buffer. */
  add(session: Session, start: number, end: number): void;
  /** Records that the reply at `start` belongs to an EXEC that ran in an earlier batch. */
  addLateExec(start: number): void;
  /** Records that [start, end) of the reply buffer contains push messages that reveal changes. */
  addPushes(start: number, end: number): void;
  /** Returns a copy of the entries of the current batch. */
  copyOffsets(): number[];
  endBatch(): void;
}
