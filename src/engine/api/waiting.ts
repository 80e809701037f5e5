/**
 * What a client can be waiting for between two commands, as handlers see it: keys or journals (BLPOP, WAITAOF), watched keys, missing
 * elements of a reply of EXEC. src/engine/dispatch implements it.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Command } from './command.ts';
import type { CommandContext } from './command-context.ts';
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
  readonly command: Command;
  readonly args: Args;
  readonly ticket: number;
  requests: ShardRequest[];
  /** Writes the reply after the timeout. */
  readonly timedOut: (reply: ReplyWriter) => void;
  /** After the timeout the command runs again, instead of `timedOut`. */
  readonly runsAgain: boolean;
  /** WAITAOF: checked after each sync. Null: the command waits for keys, or only for its timeout. */
  readonly awaited: AwaitedJournals | null;
  /** Unix ms. */
  deadlineMs: number;
  /** Its position in the deadline queue; -1: it is not queued. */
  place: number;
}

/** The blocked clients of this thread (rule "serve before release"). */
export interface WaitingClients {
  /**
   * Blocks the client of `ctx` until one of the keys first … first + keys - 1 of `args` is ready. Called under the latches of all these
   * keys. `args`: the arguments of the running command, or others that replace them when it runs again. `timeoutMs` 0: no timeout.
   * `runsAgain`: after it the command runs again. False: the memory is full.
   */
  block(
    ctx: CommandContext,
    args: Args,
    first: number,
    keys: number,
    kind: number,
    timeoutMs: number,
    runsAgain: boolean,
  ): boolean;
  /** Blocks a client that waits for no key (WAIT, WAITAOF): until `awaited` is durable or the timeout ends. `answer` writes the reply. */
  blockUntil(
    session: Session,
    args: Args,
    timeoutMs: number,
    answer: (reply: ReplyWriter) => void,
    awaited: AwaitedJournals | null,
    reply: ReplyWriter,
  ): void;
  /** CLIENT UNBLOCK, for clients of any thread. `record`: the client's record, `id`: its id. False: it is not blocked. */
  unblock(record: number, id: number, withError: boolean): boolean;
  /** Number of keys that clients wait for. */
  keyCount(): number;
  /** Number of keys whose deletion also unblocks clients (XREADGROUP). */
  endCount(): number;
  /** The connection ends. */
  leave(session: Session): void;
}

/** One watched key: its shard, and the watch in the shard's interest table. */
export interface WatchedKey {
  readonly shard: number;
  readonly watch: number;
}

/** WATCH, for the clients of this thread. */
export interface WatchedKeys {
  /** Watches key argument `arg`, under the latch of its shard. False: the memory is full. */
  add(ctx: CommandContext, session: Session, arg: number): boolean;
  /** Ends all watches of a session. Called without latches. */
  end(session: Session): void;
  /** Number of keys that clients of any thread watch. */
  keyCount(): number;
}

/** A reply of EXEC with gaps, because some of its commands are answered by other threads. */
export interface SplicedReply {
  /** The next answer is a deferred one (Session.isDeferred). These keep their order, and so do all others, but one kind can overtake the other. */
  expectDeferred(): void;
  /** Puts an answer into the next gap of its kind. Returns the whole reply, or null while gaps remain. */
  fill(answer: Buffer): Buffer | null;
  /**
   * The complete reply begins at `start` of the reply buffer. Registers the writes that it shows, so that it waits for them (rule "durable
   * before visible").
   */
  show(start: number): void;
}
