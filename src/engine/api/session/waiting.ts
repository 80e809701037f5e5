/**
 * Interfaces through which handlers access client state that persists between commands: blocking on keys or journals
 * (BLPOP, WAITAOF), watched keys, and missing elements of an EXEC reply. src/engine/dispatch implements them.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Operation } from '../records/operation.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import type { Session } from './session.ts';

/** Journal positions that WAITAOF waits for. */
export interface AwaitedJournals {
  /** Pairs of shard and position. These shards are synced soon, even with the policy `everysec` or `no`. */
  readonly positions: readonly number[];
  areDurable(): boolean;
}

/** An entry in the queues of a shard (WaiterQueues). */
export interface ShardRequest {
  readonly shard: number;
  readonly request: Handle;
}

/** A blocking command of a client of this thread. */
export interface BlockedCommand {
  readonly session: Session;
  readonly command: CommandInfo;
  readonly args: Args;
  readonly ticket: number;
  requests: ShardRequest[];
  /** Writes the reply after the timeout. */
  readonly timedOut: (reply: ReplyWriter) => void;
  /** If true, the command is run again when the timeout expires, instead of calling `timedOut`. */
  readonly runsAgain: boolean;
  /**
   * The journal positions of WAITAOF, which are checked after each sync. It is null if the command waits for keys, or
   * only for its timeout.
   */
  readonly awaited: AwaitedJournals | null;
  /** The time from which the timeout in `args` counts, in monotonic ms. With `runsAgain`, that is `deadlineMs`. */
  readonly sinceMs: number;
  /** The time at which the timeout expires, in monotonic ms, or Infinity. */
  deadlineMs: number;
  /** Its index in the deadline queue, or -1 if it is not queued. */
  heapIndex: number;
}

/** The blocked clients of this thread (rule "serve before release"). */
export interface WaitingClients {
  /**
   * Blocks a client until one of the keys at indexes `first` to `first + keys - 1` of `args` is ready. The latches of
   * all these keys must be held. `args` are the arguments with which the command will be run again; they may differ
   * from the original arguments. A `timeoutMs` of 0 means no timeout. If `runsAgain` is true, the command is also run
   * again when the timeout expires. Returns false if there is not enough memory.
   */
  block(
    ctx: Operation,
    session: Session,
    args: Args,
    first: number,
    keys: number,
    kind: number,
    timeoutMs: number,
    runsAgain: boolean,
  ): boolean;
  /**
   * Blocks a client that does not wait for a key (WAIT, WAITAOF) until `awaited` is durable or the timeout expires.
   * `answer` writes the reply.
   */
  blockUntil(
    session: Session,
    args: Args,
    timeoutMs: number,
    answer: (reply: ReplyWriter) => void,
    awaited: AwaitedJournals | null,
    reply: ReplyWriter,
  ): void;
  /** Blocks a client for `ms`, and then runs its command again. `unblocked` writes the reply for CLIENT UNBLOCK. */
  runAgainAfter(
    session: Session,
    args: Args,
    ms: number,
    unblocked: (session: Session, args: Args, reply: ReplyWriter) => void,
  ): void;
  /** Runs CLIENT UNBLOCK for the client with this record and id, on any thread. Returns false if it is not blocked. */
  unblock(record: number, id: number, withError: boolean): boolean;
  /** Returns the number of keys that clients wait for. */
  keyCount(): number;
  /** Returns the number of keys whose deletion also unblocks clients (XREADGROUP). */
  endCount(): number;
  /** Cancels the client's blocked command without a reply. Called on RESET and when the connection closes. */
  leave(session: Session): void;
  /** Unblocks a client without a reply. Returns false, and does nothing, if a thread has already served the client. */
  cancel(blocked: BlockedCommand): boolean;
}

/** One watched key: its shard, and the watch in the shard's interest table. */
export interface WatchedKey {
  readonly shard: number;
  readonly watch: Handle;
}

/** WATCH, for the clients of this thread. */
export interface WatchedKeys {
  /** Watches key argument `arg`, under the latch of its shard. Returns false if the memory is full. */
  add(ctx: Operation, session: Session, arg: number): boolean;
  /** Ends all watches of a session. It is called without latches. */
  end(session: Session): void;
  /** Returns the number of keys that clients of any thread watch. */
  keyCount(): number;
}

/** A reply of EXEC with gaps, because some of its commands are answered by other threads. */
export interface SplicedReply {
  /**
   * Marks the next gap as belonging to a deferred reply (Session.isDeferred). Deferred replies arrive in order, as do
   * all other replies, but the two kinds can overtake each other.
   */
  expectDeferred(): void;
  /**
   * Fills the next gap of the matching kind with a command's reply. Returns the complete EXEC reply, or null while gaps
   * remain.
   */
  fill(answer: Buffer): Buffer | null;
  /**
   * Registers the writes that the completed reply reveals, so that the reply is held until they are durable
   * (rule "durable before visible"). `start` is the reply's offset in the reply buffer.
   */
  show(session: Session, start: number, end: number): void;
  /** Makes `error` the whole reply if the transaction has used a shard, because its commit may have failed. */
  fail(error: Buffer): void;
}
