/**
 * Tracks which replies of a connection's quantum return data and which acknowledge a write. A ledger exists only if a
 * commit can fail after the command has run. Its entries are passed with the delayed output to CommitWait
 * (src/server/net/commit-wait.ts). A ledger may also keep requests and journal replies, to recover from such a failure.
 *
 *   beginQuantum ──► for each request: use … ──► beforePublish ──► add ──► endQuantum
 *
 * Writes that publish together (`Placement.joinsWrites`) are added first, and share one `beforePublish`.
 * A request that has waited has no `beginQuantum`, and no `endQuantum` if its client has left.
 */
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';

/** The values of `LateReply.recordShard` that are not a shard. */
export const NO_RECORDS = -1;
export const UNKNOWN_RECORDS = -2;
/** The `shard` of `ReplyLedger.add` for push messages that reveal changes. */
export const PUSHES = -3;

/** Describes the reply of a request that has published its records in an earlier quantum, or on another thread. */
export interface LateReply {
  /** The records end at position `recordEnd` of this shard's journal. */
  readonly recordShard: number;
  readonly recordEnd: number;
  /** The time for which the command was blocked. */
  readonly waitedMs: number;
}

/** A late reply whose records no single journal position describes. */
export const LATE_WRITE: LateReply = { recordShard: UNKNOWN_RECORDS, recordEnd: 0, waitedMs: 0 };

/** In all hooks, `start` and `end` are offsets in the reply buffer. */
export interface ReplyLedger {
  beginQuantum(session: Session, start: number): void;
  /** Records that the running command uses `shard`. Called under the shard's latch. */
  use(shard: number): void;
  /**
   * Called under the latches, before a request publishes its records. `firstAt` is less than `start` if earlier writes
   * publish together with the request (`Placement.joinsWrites`), and is then the start of their first reply.
   * `replyTag` is empty, except for a blocked client that is being served (`Placement.replyTagOf`).
   */
  beforePublish(
    ctx: OperationContext,
    command: CommandInfo,
    reply: ReplyWriter,
    firstAt: number,
    start: number,
    replyTag: string,
  ): void;
  /**
   * Records the complete reply of a data command that has used `shard`. `request` is null if the request has just
   * passed `Placement.arrive`.
   */
  add(session: Session, start: number, end: number, shard: number, request: Args | null, late: LateReply | null): void;
  /**
   * Called with all output of a connection, in order, before it is sent or held. Returns the entries of the quantum if
   * the output `mayWait`, otherwise null.
   */
  endQuantum(session: Session, buf: Buffer, start: number, end: number, mayWait: boolean): number[] | null;
}
