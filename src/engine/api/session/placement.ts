/**
 * Decides which commands, shards and keys this node may serve when it shares the data with other nodes. A process has
 * at most one implementation, so V8 can inline the calls. A standalone server has no placement; the default methods
 * below describe its behaviour.
 *
 * A verdict remains valid as long as the state word is unchanged (rule "decide under the latch"). In all methods,
 * `bits` is the state word.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import type { Session } from './session.ts';
import { type AdmissionResult, type CONFIRM, type DispatchResult, type RETRY, RUN } from './verdict.ts';

/** The set of slots whose keys were all stored on this node at a given point in time. */
export interface LocalSlots {
  hasAllKeys(slot: number): boolean;
}

/**
 * A tunnel from a client that reads the replication stream to the node that produces the stream. That node's bytes are
 * forwarded to the client unchanged.
 */
export interface StreamTunnel {
  /**
   * Sends a command that has no reply, or an empty line if `words` is empty. The command is dropped if the other node
   * is not reading.
   */
  send(words: readonly string[]): void;
  /** Resumes forwarding after the client's pending output has been sent. */
  continue(): void;
  /** Closes the client if the connection to the other node is lost. Call it periodically, but not during a quantum. */
  check(): void;
  close(): void;
}

/** The hooks by which a feature decides where a command runs and which data this node serves. */
export abstract class Placement {
  // ---- requests

  /**
   * Called first for every command, including a command that MULTI will queue. `command` is null if it is unknown.
   * Returns RUN; BUSY or CONFIRM, which both make the command wait; a Redirect; or ANSWERED, PARKED or LATER if the
   * placement has handled the command itself.
   */
  abstract arrive(
    session: Session,
    command: CommandInfo | null,
    args: Args,
    bits: number,
  ): AdmissionResult | DispatchResult;

  /** Called when a previously parked command of this client is about to be passed to `arrive` again. */
  repeat(_session: Session): void {}

  /**
   * Called for a well-formed command just before it runs, if any gate bit is set in the state word. Returns RUN,
   * ANSWERED or PARKED.
   */
  admit(_session: Session, _command: CommandInfo, _args: Args, _bits: number): typeof RUN | DispatchResult {
    return RUN;
  }

  /** Called before each attempt to run a waiting command. Returns RUN, BUSY, CONFIRM, a Redirect or RETRY. */
  abstract resume(session: Session, command: CommandInfo, args: Args, bits: number): AdmissionResult | typeof RETRY;

  /** Runs under the latches after the verdict CONFIRM. Returns RUN, BUSY or a Redirect. */
  confirm(_session: Session, _command: CommandInfo, _args: Args): Exclude<AdmissionResult, typeof CONFIRM> {
    return RUN;
  }

  /** Returns true if commands of this client may skip `arrive` and run as a pipeline batch. */
  abstract beginBatch(session: Session, bits: number): boolean;

  /**
   * Returns true if this command, whose only key is in `slot`, may be part of the pipeline batch that `beginBatch`
   * allowed.
   */
  admitsBatch(_session: Session, _command: CommandInfo, _slot: number): boolean {
    return true;
  }

  /**
   * Returns true if consecutive writes of this client may publish their records together, in spite of a ReplyLedger.
   */
  joinsWrites(_session: Session): boolean {
    return false;
  }

  /** Returns the tag for `ReplyLedger.beforePublish` of a client that is about to block. The tag is latin1. */
  replyTagOf(_session: Session, _reply: ReplyWriter): string {
    return '';
  }

  /**
   * Called when a script starts. `slot` is the slot of its declared keys, or -1. If `mayCross` is true, the script may
   * also use other slots. `latch` adds a shard to the script's latches, and returns false if the script must be
   * restarted.
   */
  beginScript(_slot: number, _mayCross: boolean, _latch: (shard: number) => boolean): void {}

  /** Returns the error if the running script may not call this command, or null. */
  checkScriptCall(_session: Session, _command: CommandInfo, _args: Args): string | null {
    return null;
  }

  /**
   * Returns the error with which to reject commands that add data (flag `denyoom`), or null. It may return an error
   * only while STATE.asksPlacement is set.
   */
  refuseGrowth(): string | null {
    return null;
  }

  /**
   * Sends `commands` on the client's behalf to the node that produces the replication stream. The client receives
   * either the first error, or all output from the last command onwards. Returns null if no such node is known.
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

  /**
   * True while clients can receive MOVED redirects. INFO and HELLO then indicate that a client library that follows
   * redirects is required.
   */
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
   * Returns true if this node may initiate changes in the shard, such as expiry and eviction. The result is exact while
   * the shard's latch is held.
   */
  leads(_shard: number): boolean {
    return true;
  }

  /** True if this node leads some shard, so that it can evict keys. */
  get leadsAny(): boolean {
    return true;
  }

  /** Returns true if the shard is fully loaded and is changed only by records from another node. */
  follows(_shard: number): boolean {
    return false;
  }

  /** Returns true if the shard's data is not yet loaded or is currently being loaded. */
  isLoading(_shard: number): boolean {
    return false;
  }

  /** Returns true while the slot is moved key by key, so that a missing key may be on another node. */
  isSlotOpen(_slot: number): boolean {
    return false;
  }

  /** Returns true if commands on the whole keyspace must not show this entry. */
  hides(_ks: Keyspace, _entry: Handle): boolean {
    return false;
  }

  /** Returns the number of keys for which `hides` returns true. The caller must hold all latches. */
  countHidden(): number {
    return 0;
  }

  /** Returns the slots that a snapshot taken now may read, or null if it may read all slots. */
  localSlots(): LocalSlots | null {
    return null;
  }
}
