/**
 * Tracks which replies of the current batch return data and which acknowledge a write. A ledger exists only if a commit
 * can fail after the command has run. Its entries are passed with the delayed output to CommitWait
 * (src/server/net/commit-wait.ts). A ledger may also keep requests and journal replies, to recover from such a failure.
 */
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';

export interface ReplyLedger {
  /** The number of commit failures on this worker so far. */
  readonly failures: number;
  /** The error reply for a write that may or may not have been committed. */
  readonly unknownOutcome: Buffer;
  /** Begins a batch of commands, whose replies begin at offset `start` of the reply buffer. */
  beginBatch(session: Session, start: number): void;
  /**
   * Records the request of the next `add`, unless the request has just passed `Placement.arrive`. `waitedMs` is the
   * time for which the command was blocked.
   */
  recordRequest(session: Session, args: Args, waitedMs: number): void;
  /**
   * Returns true if the consecutive writes whose replies will begin at `start` may publish their records together. The
   * next `beforePublish` is then for all of them, and gets the start of the last reply.
   */
  joinWrites(session: Session, start: number): boolean;
  /** Records that the running command uses `shard`. Called under the shard's latch. */
  recordUse(shard: number): void;
  /** Returns the `replyTag` for a client that is about to block. The tag is latin1, and valid on any thread. */
  replyTagOf(session: Session, reply: ReplyWriter): string;
  /**
   * Called under the latches, before a request publishes its records. Its reply begins at `start`. `replyTag` is empty,
   * except for a blocked client that is being served.
   */
  beforePublish(ctx: OperationContext, reply: ReplyWriter, start: number, replyTag: string): void;
  /** Records that the running command has just published records. */
  markWrite(command: CommandInfo): void;
  /** Records that a served client's records end at `position` of a shard's journal. `shard` is -1 without records. */
  recordServed(shard: number, position: number): void;
  /** Records a completed data command, whose reply occupies [start, end) of the reply buffer. */
  add(session: Session, start: number, end: number): void;
  /** Records that the reply at `start` belongs to an EXEC that ran in an earlier batch. */
  addLateExec(start: number): void;
  /** Records that [start, end) of the reply buffer contains push messages that reveal changes. */
  addPushes(start: number, end: number): void;
  /** Called with all replies of a connection, in order, before they are sent or held. */
  recordOutput(session: Session, buf: Buffer, start: number, end: number): void;
  /** Removes the entries of the replies from offset `start` on, which will not be sent. */
  takeBack(start: number): void;
  /** Returns a copy of the entries of the current batch. */
  copyOffsets(): number[];
  endBatch(): void;
}
