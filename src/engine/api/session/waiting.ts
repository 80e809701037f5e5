/**
 * What a client can be waiting for between two commands, as handlers see it: keys or journals (BLPOP, WAITAOF), watched
 * keys, missing elements of a reply of EXEC. src/engine/dispatch implements it.
 */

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
  readonly request: number;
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
  /** After the timeout the command runs again, instead of `timedOut`. */
  readonly runsAgain: boolean;
  /**
   * The journal positions of WAITAOF, which are checked after each sync. It is null if the command waits for keys, or
   * only for its timeout.
   */
  readonly awaited: AwaitedJournals | null;
  /** The end of the timeout in monotonic ms, or Infinity. */
  deadlineMs: number;
  /** Its index in the deadline queue, or -1 if it is not queued. */
  heapIndex: number;
}

/** The blocked clients of this thread (rule "serve before release"). */
export interface WaitingClients {
  /**
   * Blocks a client until one of the keys first … first + keys - 1 of `args` is ready. The latches of all these keys
   * must be held. `args` has the arguments of the running command, or others that replace them when it runs again. A
   * `timeoutMs` of 0 means no timeout; with `runsAgain` the command runs again after the timeout. Returns false if the
   * memory is full.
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
   * Blocks a client that waits for no key (WAIT, WAITAOF): until `awaited` is durable or the timeout ends. `answer`
   * writes the reply.
   */
  blockUntil(
    session: Session,
    args: Args,
    timeoutMs: number,
    answer: (reply: ReplyWriter) => void,
    awaited: AwaitedJournals | null,
    reply: ReplyWriter,
  ): void;
  /** Runs CLIENT UNBLOCK for the client with this record and id, on any thread. Returns false if it is not blocked. */
  unblock(record: number, id: number, withError: boolean): boolean;
  /** Returns the number of keys that clients wait for. */
  keyCount(): number;
  /** Returns the number of keys whose deletion also unblocks clients (XREADGROUP). */
  endCount(): number;
  /** Ends the client's waiting without a reply, on RESET or when the connection ends. */
  leave(session: Session): void;
}

/** One watched key: its shard, and the watch in the shard's interest table. */
export interface WatchedKey {
  readonly shard: number;
  readonly watch: number;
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
   * Notes that the next answer is a deferred one (Session.isDeferred). These keep their order, and so do all others,
   * but one kind can overtake the other.
   */
  expectDeferred(): void;
  /** Puts an answer into the next gap of its kind. Returns the whole reply, or null while gaps remain. */
  fill(answer: Buffer): Buffer | null;
  /**
   * The complete reply begins at `start` of the reply buffer. Registers the writes that it shows, so that it waits for
   * them (rule "durable before visible").
   */
  show(start: number): void;
}
