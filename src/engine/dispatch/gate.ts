/**
 * The checks before a command runs, in the order of Redis: unknown command, arity, authentication, memory, state of the
 * server. Handlers repeat none of them. A waiting command passes the checks of the state again.
 *
 * The last section decides which execution path a command may take. Those functions never refuse a command: one that
 * fails them runs as a single command, and gets its error there.
 */

import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import type { Args } from '../../resp/args.ts';
import { BUSY_BITS, READ_GATE_BITS, STATE, WAIT_BITS } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import { busyError, ERR } from '../api/errors.ts';
import { isHttpRequest, turnAway } from '../api/session/http-request.ts';
import { protectedRefusal } from '../api/session/local-client.ts';
import { mayRun } from '../api/session/permission.ts';
import type { Placement } from '../api/session/placement.ts';
import { REPLY_MODE } from '../api/session/reply-mode.ts';
import type { Session } from '../api/session/session.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';
import { FLAG } from '../api/spec/spec.ts';
import { arityError, unknownCommandError, unknownSubcommandError } from '../api/spec/unknown-commands.ts';
import { RUNS } from '../scripting/script-store.ts';
import { refuseByRights } from './rights.ts';

const NOAUTH = 'NOAUTH Authentication required.';
const NOT_IN_MULTI = 'ERR Command not allowed inside a transaction';
export const LOADING = 'LOADING Redis is loading the dataset in memory';
const MISCONF_DISK = 'MISCONF Errors writing to the AOF file: ';
const UNSAVED_DISK = 'UNSAVED Errors writing to the AOF file: ';
const UNSAVED_CHANGE =
  '. The command has run; its change is in memory and will be written when the disk takes writes again';
const MISCONF_SNAPSHOT =
  "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " +
  'Commands that may modify the data set are disabled, because this instance is configured to report errors during ' +
  'writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). ' +
  'Please check the Redis logs for details about the RDB error.';
const ONLY_SUBSCRIBERS = 'only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context';
const READ_ONLY = "READONLY You can't write against a read only replica.";
const FEW_REPLICAS = 'NOREPLICAS Not enough good replicas to write.';
const STALE = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
const SHUTTING_DOWN = 'ERR Skein is shutting down';
const TOO_BIG_FOR_HEAP = 'OOM the arguments of this command need more memory than the heap limit allows';
/** So few arguments cannot fill the heap, because Node.js keeps strings of more than a megabyte outside it. */
const FEW_ARGUMENTS = 16;
const ARGUMENT_HEAP_BYTES = 256;
const DISK_BITS = STATE.diskBroken | STATE.saveFailed;

/** What the gate needs to know of the process. */
export interface ThreadFacts {
  /** Returns the current bits of STATE. */
  stateBits(): number;
  diskErrorText(): string;
  /** Returns true if writes must be refused while STATE.saveFailed is set (stop-writes-on-bgsave-error). */
  stopsWritesAfterFailedSave(): boolean;
}

export interface GateFacts extends ThreadFacts {
  /** Returns true if commands that need memory must be refused (MemoryBudget.isRefusing). */
  overMemory(): boolean;
  /** Returns what `Placement.refuseGrowth` returns. */
  refuseGrowth(): string | null;
}

/** The fast path of `refuseByForm`: returns true if no check can fail, and the client is not in MULTI. */
export function skipsFormChecks(session: Session, command: Command, args: Args): boolean {
  return (
    command.isPlain &&
    session.authenticated &&
    session.user.isUnrestricted &&
    session.multi === null &&
    args.count <= FEW_ARGUMENTS &&
    command.arityFits(args.count)
  );
}

/**
 * Returns false if the dispatcher will refuse the command for its form or the user's rights, or will queue it. Unlike
 * `refuseByForm` it has no side effects, such as an entry in ACL LOG.
 */
export function isWellFormed(session: Session, command: CommandInfo, args: Args): boolean {
  const { multi, user } = session;
  if (command.isContainer || !command.arityFits(args.count)) return false;
  if (command.runsTransaction ? multi === null || multi.aborted : multi !== null) return false;
  if (!session.authenticated && !session.server.users.isOpen) return false;
  if (session.isSubscriber && refuseToSubscriber(session, command) !== null) return false;
  return mayRun(user, command, args, session.db);
}

/** Runs the checks that depend only on the command and the connection. Returns the error or null. */
export function refuseByForm(session: Session, command: CommandInfo | null, args: Args): string | null {
  if (command === null) {
    if (isHttpRequest(args)) turnAway(session);
    return unknownCommandError(args);
  }
  if (command.isContainer && args.count >= 2 && command.arityFits(args.count)) return unknownSubcommandError(args);
  if (!command.arityFits(args.count)) return arityError(command);
  if ((command.flagBits & FLAG.protected) !== 0) {
    const refusal = protectedRefusal(session, command);
    if (refusal !== null) return refusal;
  }
  if (args.count > FEW_ARGUMENTS && exceedsHeap(command, args)) return TOO_BIG_FOR_HEAP;
  if (session.multi !== null && (command.flagBits & FLAG.no_multi) !== 0) return NOT_IN_MULTI;
  // After `CONFIG SET requirepass ""` no client needs to authenticate, not even one that connected before.
  if (!session.authenticated && (command.flagBits & FLAG.no_auth) === 0 && !session.server.users.isOpen) return NOAUTH;
  return session.user.isUnrestricted ? null : refuseByRights(session, command, args);
}

/**
 * Returns true if the arguments are too big for the heap. Commands about the connection or the server make strings of
 * their arguments. Data commands do not, and scripts count their own memory.
 */
function exceedsHeap(command: CommandInfo, args: Args): boolean {
  if (!command.hasSessionHandler || command.isScript) return false;
  return args.ends[args.count - 1] - args.starts[0] + args.count * ARGUMENT_HEAP_BYTES > HEAP_SHARE.request;
}

/**
 * Returns the error or null. With RESP2, a client with subscriptions can run few commands, because replies would look
 * like messages.
 */
export function refuseToSubscriber(session: Session, command: CommandInfo): string | null {
  if (session.resp === 3 || command.spec.forSubscribers === true) return null;
  return `ERR Can't execute '${command.fullName}': ${ONLY_SUBSCRIBERS}`;
}

/** Returns the error or null. The connection of a replica carries the stream, and only acknowledgements come back. */
export function refuseToStreamReader(command: CommandInfo): string | null {
  if (command.fullName === 'replconf') return null;
  return !command.hasDataHandler
    ? 'ERR Replica can only send REPLCONF'
    : "ERR Replica can't interact with the keyspace";
}

/**
 * Clears the role from the state bits while a request waits for its slot: a replica holds the slots that it has won
 * until it is their master.
 */
export function whileSlotWaits(bits: number): number {
  return bits & ~(STATE.readOnly | STATE.stale);
}

/**
 * Runs the checks that depend on the state of the server (rule "decide under the latch"). Returns the error or null.
 */
export function refuseByState(command: CommandInfo, facts: GateFacts, bits: number): string | null {
  // This includes commands with the flag `loading` (WATCH): they would advance the time of a shard whose records are
  // replayed.
  if (refusesFor(STATE.loading, bits) && command.hasDataHandler) return LOADING;
  if ((bits & DISK_BITS) !== 0 && command.spec.reportsDiskErrors === true) {
    const refusal = diskRefusal(facts, bits);
    if (refusal !== null) return refusal;
  }
  return refuseByFlags(command.flagBits, facts, bits);
}

/** Works like refuseByState for flags: those of EXEC with all queued commands, or those of a command that is queued. */
export function refuseByFlags(flagBits: number, facts: GateFacts, bits: number): string | null {
  if ((flagBits & FLAG.denyoom) !== 0 && facts.overMemory()) return ERR.OVER_MAXMEMORY;
  if (bits === 0) return null;
  if ((bits & BUSY_BITS) !== 0 && (flagBits & FLAG.allow_busy) === 0) {
    return busyError((bits & STATE.functionBusy) !== 0 ? RUNS.function : RUNS.script);
  }
  if ((bits & DISK_BITS) !== 0 && (flagBits & FLAG.write) !== 0) {
    const refusal = diskRefusal(facts, bits);
    if (refusal !== null) return refusal;
  }
  if ((bits & STATE.asksPlacement) !== 0 && (flagBits & FLAG.denyoom) !== 0) {
    const refusal = facts.refuseGrowth();
    if (refusal !== null) return refusal;
  }
  if ((bits & STATE.readOnly) !== 0 && (flagBits & FLAG.write) !== 0) return READ_ONLY;
  if ((bits & STATE.fewReplicas) !== 0 && (flagBits & FLAG.write) !== 0) return FEW_REPLICAS;
  const staleRefusal = refuseStale(flagBits, bits);
  if (staleRefusal !== null) return staleRefusal;
  if (refusesFor(STATE.loading, bits) && (flagBits & FLAG.loading) === 0) return LOADING;
  if (refusesFor(STATE.asyncLoading, bits) && (flagBits & FLAG.no_async_loading) !== 0) return LOADING;
  if ((bits & STATE.shuttingDown) !== 0 && (flagBits & FLAG.write) !== 0) return SHUTTING_DOWN;
  return null;
}

/** Returns true if this kind of load is under way, and commands do not wait for it. */
function refusesFor(loadingBit: number, bits: number): boolean {
  return (bits & loadingBit) !== 0 && !waitsForLoad(bits);
}

/**
 * Returns true if commands wait for a brief load. They do not during a slow script: its thread would not resume a
 * waiting SCRIPT KILL.
 */
function waitsForLoad(bits: number): boolean {
  return (bits & (STATE.briefLoad | BUSY_BITS)) === STATE.briefLoad;
}

/** Returns the error for commands that would show or need data which may be old, or null. */
export function refuseStale(flagBits: number, bits: number): string | null {
  return (bits & STATE.stale) !== 0 && (flagBits & FLAG.stale) === 0 ? STALE : null;
}

/** Returns the error for writes while the disk fails, or null. */
function diskRefusal(facts: GateFacts, bits: number): string | null {
  if ((bits & STATE.diskBroken) !== 0) return MISCONF_DISK + facts.diskErrorText();
  return facts.stopsWritesAfterFailedSave() ? MISCONF_SNAPSHOT : null;
}

/**
 * Returns the error that replaces the reply to a write which has run, but is not on disk. Its code is not MISCONF,
 * because that means that the command has not run and can be sent again.
 */
export function unsavedError(diskErrorText: string): string {
  return UNSAVED_DISK + diskErrorText + UNSAVED_CHANGE;
}

/** Returns true if this command must wait for CLIENT PAUSE, a brief load, or snapshot memory. */
export function isPaused(flagBits: number, bits: number): boolean {
  if ((bits & WAIT_BITS) === 0) return false;
  if ((bits & STATE.pausedAll) !== 0 || waitsForLoad(bits) || (flagBits & FLAG.write) !== 0) return true;
  if ((flagBits & FLAG.may_replicate) === 0) return false;
  // Snapshot memory delays scripts, which may write, but not PUBLISH.
  return (bits & STATE.pausedWrites) !== 0 || (flagBits & FLAG.noscript) !== 0;
}

// ---- eligibility for the other execution paths

const ATTACHED_GATE_BITS = READ_GATE_BITS | STATE.asyncLoading | STATE.shuttingDown;

/**
 * Returns true if a command has the form for a pipeline batch: one located key, the right arity, and at most `maxBytes`
 * of arguments. Longer commands would keep the latches for too long.
 */
export function fitsBatch(command: Command | null, args: Args, maxBytes: number): boolean {
  return (
    command?.fitsPipelineBatch === true &&
    args.located !== 0 &&
    args.ends[args.count - 1] - args.starts[0] <= maxBytes &&
    command.arityFits(args.count)
  );
}

/** Returns true if the client's commands may run in pipeline batches. No command of a batch can change the result. */
export function sessionAllowsBatch(session: Session): boolean {
  return (
    session.authenticated &&
    session.multi === null &&
    !session.hasMode &&
    session.tracking === null &&
    !session.isSubscriber &&
    session.replyMode === REPLY_MODE.on
  );
}

/** Returns true if the state `bits`, the placement and the user's rights admit a command that `fitsBatch`. */
export function admitsToBatch(
  session: Session,
  command: Command,
  args: Args,
  bits: number,
  placement: Placement | null,
): boolean {
  return (
    (bits & command.gateBits) === 0 &&
    (placement === null || placement.admitsBatch(session, command, args.keySlot)) &&
    (session.user.isUnrestricted || mayRun(session.user, command, args, session.db))
  );
}

/** Returns true if an attached thread may run the command itself, without a latch. */
export function fitsAttachedRead({ flagBits, run, session, spec, hasSteps }: Command): boolean {
  // Steps would block writers for too long. Indexes and cursors, which have no keys, change when they are read.
  if (hasSteps || (spec.module !== undefined && spec.keys.length === 0)) return false;
  return (flagBits & FLAG.readonly) !== 0 && run !== null && session === null && spec.needsWorker !== true;
}

/** Returns true if no read would be refused or delayed in the state `bits`. */
export function stateAllowsAttachedRead(bits: number): boolean {
  return (bits & ATTACHED_GATE_BITS) === 0;
}
