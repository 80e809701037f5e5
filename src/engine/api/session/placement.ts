/**
 * Decides which commands, shards and keys this node may serve when it shares the data with other nodes. A process has
 * at most one implementation, so V8 can inline the calls. A single server has none; the defaults below say how it
 * behaves.
 *
 * A verdict holds while the state word stays the same (rule "decide under the latch"). In all methods, `bits` is that
 * word.
 */
import type { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import type { Session } from './session.ts';
import { type AdmissionResult, type CONFIRM, type DispatchResult, type RETRY, RUN } from './verdict.ts';

/** The slots whose keys were all on this node at one moment. */
export interface LocalSlots {
  hasAllKeys(slot: number): boolean;
}

/**
 * Connects a reader of the replication stream with the node that has the stream. That node's bytes go to the client
 * unchanged.
 */
export interface StreamTunnel {
  /**
   * Sends a command that has no reply, or an empty line if there are no words. It is dropped if the other node does not
   * read.
   */
  send(words: readonly string[]): void;
  /** Goes on after output of the client has left. */
  continue(): void;
  /** Closes the client if the other node is lost. Call it periodically, and not during a batch. */
  check(): void;
  close(): void;
}

/** The hooks by which a feature decides where a command runs and which data this node serves. */
export abstract class Placement {
  /** The error reply after the verdict REDIRECT. */
  error = '';

  // ---- requests

  /**
   * Sees each command first, also one that MULTI will queue. `command` is null if it is unknown. Returns RUN, BUSY or
   * CONFIRM (both make it wait), REDIRECT, or, if it has taken the command over, ANSWERED, PARKED or LATER.
   */
  abstract arrive(
    session: Session,
    command: CommandInfo | null,
    args: Args,
    bits: number,
  ): AdmissionResult | DispatchResult;

  /** Notes that the client's command has been parked, and is about to arrive again. */
  repeat(_session: Session): void {}

  /**
   * Sees a command of the right form just before it runs, if the state word has gate bits. Returns RUN, ANSWERED or
   * PARKED.
   */
  admit(_session: Session, _command: CommandInfo, _args: Args, _bits: number): typeof RUN | DispatchResult {
    return RUN;
  }

  /** Sees a waiting command before each attempt. Returns RUN, BUSY, CONFIRM, REDIRECT or RETRY. */
  abstract resume(session: Session, command: CommandInfo, args: Args, bits: number): AdmissionResult | typeof RETRY;

  /** Runs under the latches after the verdict CONFIRM. Returns RUN, BUSY or REDIRECT. */
  confirm(_session: Session, _command: CommandInfo, _args: Args): Exclude<AdmissionResult, typeof CONFIRM> {
    return RUN;
  }

  /** Returns true if commands of this client may skip `arrive` and run as a pipeline batch. */
  abstract beginBatch(session: Session, bits: number): boolean;

  /** Returns true if that batch may have this command, whose only key is in `slot`. */
  admitsBatch(_session: Session, _command: CommandInfo, _slot: number): boolean {
    return true;
  }

  /**
   * Notes that a script begins. `slot` is that of its declared keys, or -1; with `mayCross` it may use other slots too.
   * `latch` adds a shard to the script, and returns false if the script starts again.
   */
  beginScript(_slot: number, _mayCross: boolean, _latch: (shard: number) => boolean): void {}

  /** Returns the error if the running script may not call this command, or null. */
  checkScriptCall(_session: Session, _command: CommandInfo, _args: Args): string | null {
    return null;
  }

  /**
   * Returns the error for commands that add data (the flag `denyoom`), or null. It may refuse only while
   * STATE.asksPlacement is set.
   */
  refuseGrowth(): string | null {
    return null;
  }

  /**
   * Sends `commands` in the client's name to the node that has the replication stream. The client gets the first error,
   * or all that follows the last command. Returns null if no other node is known to have the stream.
   */
  openTunnel(_session: Session, _commands: readonly (readonly string[])[]): StreamTunnel | null {
    return null;
  }

  /** Runs between commands, when the worker has been woken. */
  poll(): void {}

  // ---- data

  /**
   * True if keys are spread over nodes by hash slot. Then there is only database 0, and a command must name all its
   * keys.
   */
  get splitsBySlot(): boolean {
    return false;
  }

  /** True while clients can get MOVED. INFO and HELLO then tell them to use a client that follows it. */
  get sendsRedirects(): boolean {
    return this.splitsBySlot;
  }

  /** True if the shards are divided into regions, of which a command may use only one. */
  get hasRegions(): boolean {
    return false;
  }

  /** Returns true if the shard is in a region where the running command was admitted. */
  mayUse(_shard: number): boolean {
    return true;
  }

  /**
   * Returns true if this node may change the shard by its own decision. The answer is exact under the shard's latch.
   */
  leads(_shard: number): boolean {
    return true;
  }

  /** True if this node leads some shard, so that it can evict keys. */
  get leadsAny(): boolean {
    return true;
  }

  /** Returns true if the shard is complete, and changes only by the records of another node. */
  follows(_shard: number): boolean {
    return false;
  }

  /** Returns true if the shard is empty or being filled. */
  isLoading(_shard: number): boolean {
    return false;
  }

  /** Returns true if commands on the whole keyspace must not show this entry. */
  hides(_ks: Keyspace, _entry: number): boolean {
    return false;
  }

  /** Returns the number of keys that `hides` hides. The caller has all latches. */
  countHidden(): number {
    return 0;
  }

  /** Returns the slots that a snapshot of this moment may read, or null for all. */
  localSlots(): LocalSlots | null {
    return null;
  }
}
