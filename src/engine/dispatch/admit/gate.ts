/**
 * The gate: the admission checks before a command runs, in the same order as in Redis: unknown command, arity,
 * authentication, memory, server state. Handlers do not repeat them. A waiting command passes the server state checks
 * again before each attempt.
 *
 * The last section is the fast path, which recognizes the commands that no check can reject or delay. Only such
 * commands join a pipeline batch. Any other command goes through all checks, which report its error.
 */

import { HEAP_SHARE } from '../../../../native-free-shm/heap-budget.ts';
import { masterAddress } from '../../../config/settings-config.ts';
import type { Args } from '../../../resp/args.ts';
import { BUSY_BITS, PAUSE_BITS, READ_GATE_BITS, STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import type { Command } from '../../api/command.ts';
import { busyError, ERR } from '../../api/errors.ts';
import { closeAsAttack, isHttpRequest } from '../../api/session/http-request.ts';
import { protectedRefusal } from '../../api/session/local-client.ts';
import { mayRun } from '../../api/session/permission.ts';
import { REPLY_MODE } from '../../api/session/reply-mode.ts';
import type { Session } from '../../api/session/session.ts';
import { BUSY, RUN } from '../../api/session/verdict.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { arityError, unknownCommandError, unknownSubcommandError } from '../../api/spec/unknown-commands.ts';
import { scriptHeader } from '../../scripting/script-header.ts';
import type { ScriptRuntime } from '../../scripting/script-runtime.ts';
import { shaOfArgument } from '../../scripting/script-sha.ts';
import { RUNS } from '../../scripting/script-store.ts';
import { CLIENT_FLAG } from '../../stats/client-records.ts';
import { refuseByRights } from './rights.ts';

const NOAUTH = 'NOAUTH Authentication required.';
const NOT_IN_MULTI = 'ERR Command not allowed inside a transaction';
export const LOADING = 'LOADING Redis is loading the dataset in memory';
const MISCONF_DISK = 'MISCONF Errors writing to the AOF file: ';
const UNSAVED_DISK = 'UNSAVED Errors writing to the AOF file: ';
const UNSAVED_CHANGE =
  '. The command was executed; its change is in memory and will be written when the disk accepts writes again';
const MISCONF_SNAPSHOT =
  "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " +
  'Commands that may modify the data set are disabled, because this instance is configured to report errors during ' +
  'writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). ' +
  'Please check the Redis logs for details about the RDB error.';
const ONLY_SUBSCRIBERS = 'only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context';
const READ_ONLY = "READONLY You can't write against a read only replica.";
const FEW_REPLICAS = 'NOREPLICAS Not enough good replicas to write.';
const STALE = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
const TOO_BIG_FOR_HEAP = 'OOM the arguments of this command need more memory than the heap limit allows';
/**
 * Up to this many arguments cannot exhaust the heap, because Node.js stores strings over a megabyte outside the heap.
 */
const FEW_ARGUMENTS = 16;
const ARGUMENT_HEAP_BYTES = 256;
const DISK_BITS = STATE.diskBroken | STATE.saveFailed;
/** SUBSCRIBE has only the flag `denyoom`: it needs memory, but no disk space. */
const ADDS_DATA = FLAG.denyoom | FLAG.write;

/** The process state that the gate reads. */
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

/**
 * Returns false if the dispatcher will reject the command as malformed or unauthorized, or will queue it in MULTI.
 * Unlike `validateRequest`, it has no side effects such as an ACL LOG entry.
 */
export function isWellFormed(session: Session, command: CommandInfo, args: Args): boolean {
  const { multi, user } = session;
  if (command.isContainer || !command.arityFits(args.count)) return false;
  if (command.runsTransaction ? multi === null || multi.aborted : multi !== null) return false;
  if (!session.authenticated && !session.server.users.isOpen) return false;
  if (session.isSubscriber && refuseToSubscriber(session, command) !== null) return false;
  return mayRun(user, command, args, session.db);
}

/**
 * Runs the checks that depend only on the command and the connection, such as arity, authentication and ACL
 * permissions. Returns the error reply, or null if the command passes.
 */
export function validateRequest(session: Session, command: CommandInfo | null, args: Args): string | null {
  if (command === null) {
    if (isHttpRequest(args)) closeAsAttack(session);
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
 * Returns true if the arguments are too large for the JavaScript heap. Only connection and server commands convert
 * their arguments to strings. Data commands do not, and scripts account for their own memory.
 */
function exceedsHeap(command: CommandInfo, args: Args): boolean {
  if (!command.hasSessionHandler || command.isScript) return false;
  return args.ends[args.count - 1] - args.starts[0] + args.count * ARGUMENT_HEAP_BYTES > HEAP_SHARE.request;
}

/**
 * Returns the error for a command that a client with subscriptions may not run, or null. RESP2 allows only a few
 * commands in that state, because replies would be indistinguishable from pub/sub messages.
 */
export function refuseToSubscriber(session: Session, command: CommandInfo): string | null {
  if (session.resp === 3 || command.spec.forSubscribers === true) return null;
  return `ERR Can't execute '${command.fullName}': ${ONLY_SUBSCRIBERS}`;
}

/**
 * Returns the error for any command other than REPLCONF from a replica, or null. A replica's connection carries the
 * replication stream, and only acknowledgements may come back.
 */
export function refuseToStreamReader(command: CommandInfo): string | null {
  if (command.spec.forStreamReaders) return null;
  return !command.hasDataHandler
    ? 'ERR Replica can only send REPLCONF'
    : "ERR Replica can't interact with the keyspace";
}

/**
 * Clears the read-only and stale bits for a request that is waiting for its slot. A replica that has won slots in a
 * failover delays requests for them until it has become their master, instead of rejecting the requests.
 */
export function withoutRoleBits(bits: number): number {
  return bits & ~(STATE.readOnly | STATE.stale);
}

/** Returns true if the command is added to the client's transaction instead of running now. */
export function isQueued({ multi }: Session, { spec }: CommandInfo): boolean {
  return multi !== null && spec.duringMulti !== 'runs' && spec.duringMulti !== 'ends';
}

/** Returns the flags that the gate checks. Those of a script or an EXEC depend on its contents. */
export function gateFlags({ multi, server }: Session, command: CommandInfo, args: Args): number {
  if (command.runsTransaction && multi !== null) return multi.gateFlags(command);
  return flagsWithScript(server.scripting, command, args);
}

/**
 * Runs the checks that depend on the state of the server (rule "decide under the latch"), for a command that has
 * arrived, is being queued, or has waited. Returns RUN, BUSY if the command is paused, or the error.
 */
export function checkState(
  session: Session,
  command: CommandInfo,
  args: Args,
  facts: GateFacts,
  state: number,
  ignoredFlags = 0,
): typeof RUN | typeof BUSY | string {
  const queues = isQueued(session, command);
  // During a shutdown, only EXEC waits and queuing continues, because another node may still run the transaction.
  const bits = queues ? state & ~STATE.shuttingDown : state;
  const refusal =
    queues || (command.runsTransaction && session.multi !== null)
      ? refuseByFlags(gateFlags(session, command, args), facts, bits)
      : refuseByState(command, facts, bits, ignoredFlags);
  if (refusal !== null) return refusal === READ_ONLY && !command.runsTransaction ? refuseWrite(session) : refusal;
  return (bits & WAIT_BITS) !== 0 && isPaused(gateFlags(session, command, args), bits) ? BUSY : RUN;
}

/** Returns a replica's error for a write. A client that has sent CLIENT CAPA REDIRECT gets the master's address. */
function refuseWrite({ server, record }: Session): string {
  const master = masterAddress(server.settings);
  const redirects = master !== null && server.clients.hasFlag(record, CLIENT_FLAG.takesRedirects);
  return redirects ? `REDIRECT ${master}` : READ_ONLY;
}

/** Returns the error if the state of the server rejects a command that runs now, or null. */
export function refuseByState(command: CommandInfo, facts: GateFacts, bits: number, ignoredFlags = 0): string | null {
  // Reject even data commands with the flag `loading` (WATCH): they would advance the time of a shard whose records are
  // being replayed.
  if (rejectsDuringLoad(STATE.loading, bits) && command.hasDataHandler) return LOADING;
  if ((bits & DISK_BITS) !== 0 && command.spec.reportsDiskErrors === true) {
    const refusal = diskRefusal(facts, bits);
    if (refusal !== null) return refusal;
  }
  return refuseByFlags(command.flagBits & ~ignoredFlags, facts, bits);
}

/**
 * Like `refuseByState`, but takes command flags: those of a command being queued, or for EXEC the combined flags of all
 * queued commands.
 */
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
  if ((bits & STATE.asksPlacement) !== 0 && (flagBits & ADDS_DATA) === ADDS_DATA) {
    const refusal = facts.refuseGrowth();
    if (refusal !== null) return refusal;
  }
  if ((bits & STATE.readOnly) !== 0 && (flagBits & FLAG.write) !== 0) return READ_ONLY;
  if ((bits & STATE.fewReplicas) !== 0 && (flagBits & FLAG.write) !== 0) return FEW_REPLICAS;
  const staleRefusal = refuseStale(flagBits, bits);
  if (staleRefusal !== null) return staleRefusal;
  if (rejectsDuringLoad(STATE.loading, bits) && (flagBits & FLAG.loading) === 0) return LOADING;
  if (rejectsDuringLoad(STATE.asyncLoading, bits) && (flagBits & FLAG.no_async_loading) !== 0) return LOADING;
  return null;
}

/** Returns true if `loadingBit` is set and commands get a LOADING error instead of waiting for the load to finish. */
function rejectsDuringLoad(loadingBit: number, bits: number): boolean {
  return (bits & loadingBit) !== 0 && !waitsForLoad(bits);
}

/**
 * Returns true if commands wait for a brief load instead of failing. They never wait during a slow script, because the
 * script's thread would not resume a waiting SCRIPT KILL.
 */
function waitsForLoad(bits: number): boolean {
  return (bits & (STATE.briefLoad | BUSY_BITS)) === STATE.briefLoad;
}

/** Returns the MASTERDOWN error if the data may be stale and the command lacks the flag `stale`, otherwise null. */
export function refuseStale(flagBits: number, bits: number): string | null {
  return (bits & STATE.stale) !== 0 && (flagBits & FLAG.stale) === 0 ? STALE : null;
}

/**
 * Returns the MISCONF error for writes after an AOF write or an RDB save has failed, or null if writes may continue.
 */
function diskRefusal(facts: GateFacts, bits: number): string | null {
  if ((bits & STATE.diskBroken) !== 0) return MISCONF_DISK + facts.diskErrorText();
  return facts.stopsWritesAfterFailedSave() ? MISCONF_SNAPSHOT : null;
}

/**
 * Returns the error that replaces the reply to a write that was executed but could not be written to disk. Its code is
 * not MISCONF, which tells a client that the command was not executed and can be retried.
 */
export function unsavedError(diskErrorText: string): string {
  return UNSAVED_DISK + diskErrorText + UNSAVED_CHANGE;
}

/** Returns the EXECABORT error for an EXEC that is itself rejected with the error `refusal`. */
export function execRefused(refusal: string): string {
  return `EXECABORT Transaction discarded because of: ${refusal.replace(/^ERR /, '')}`;
}

/** Returns true if this command must wait for CLIENT PAUSE, a brief load, snapshot memory, or a shutdown. */
export function isPaused(flagBits: number, bits: number): boolean {
  if ((bits & WAIT_BITS) === 0) return false;
  if ((bits & STATE.pausedAll) !== 0 || waitsForLoad(bits) || (flagBits & FLAG.write) !== 0) return true;
  if ((flagBits & FLAG.may_replicate) === 0) return false;
  // Exhausted snapshot memory and a shutdown delay scripts, because they may write, but not PUBLISH.
  return (bits & STATE.pausedWrites) !== 0 || (flagBits & FLAG.noscript) !== 0;
}

const BLOCKING_WRITE = FLAG.blocking | FLAG.write;

/** Returns true for the flags of BLPOP and similar commands, whose reply hands an element over to the client. */
export function isBlockingPop(flagBits: number): boolean {
  return (flagBits & BLOCKING_WRITE) === BLOCKING_WRITE;
}

/**
 * Returns true if a command that has to wait before it starts is discarded when its client disconnects. As in Redis,
 * this applies to a command that a client pause delays. It also applies to BLPOP and similar commands in every wait,
 * because their element would be lost (rule "a disconnect cancels only blocked commands").
 */
export function isPostponed(flagBits: number, bits: number): boolean {
  return isPaused(flagBits, bits & PAUSE_BITS) || isBlockingPop(flagBits);
}

// ---- the fast path

const ATTACHED_GATE_BITS = READ_GATE_BITS | STATE.asyncLoading | STATE.shuttingDown;

/** Returns true if the client's commands may take the fast path. No command that takes it can change the result. */
export function isPlainSession(session: Session): boolean {
  return (
    session.authenticated &&
    session.multi === null &&
    !session.hasMode &&
    session.tracking === null &&
    !session.isSubscriber &&
    session.replyMode === REPLY_MODE.on
  );
}

/**
 * Returns true if a plain session may run this MULTI, EXEC or keyed data command in the state `bits`, provided that no
 * memory limit is reached.
 */
export function passesGate(session: Session, command: Command, args: Args, bits: number): boolean {
  return (
    (bits & command.gateBits) === 0 &&
    command.arityFits(args.count) &&
    (session.user.isUnrestricted || mayRun(session.user, command, args, session.db))
  );
}

/** Returns true if an attached thread may run the command itself, without a latch. */
export function fitsAttachedRead({ flagBits, run, session, spec, hasSteps }: Command): boolean {
  // Stepped commands would block writers for too long. Keyless module commands use indexes and cursors, which are
  // modified by reads.
  if (hasSteps || (spec.module !== undefined && spec.keys.length === 0)) return false;
  return (flagBits & FLAG.readonly) !== 0 && run !== null && session === null && spec.needsWorker !== true;
}

/** Returns true if no read would be refused or delayed in the state `bits`. */
export function stateAllowsAttachedRead(bits: number): boolean {
  return (bits & ATTACHED_GATE_BITS) === 0;
}

// ---- the flags of a script
//
// Derives the command flags that the gate checks from the flags in a script's shebang line.

const NO_WRITES = 'no-writes';

/**
 * Returns a command's flags, adjusted for its script. A script with the flag `no-writes` loses `may_replicate`, so
 * CLIENT PAUSE WRITE does not delay it. A script that declares flags but not `no-writes` gains `write`, so an EXEC that
 * contains it is rejected as a whole whenever writes are rejected.
 */
export function flagsWithScript(runtime: ScriptRuntime, command: CommandInfo, args: Args): number {
  const { isScript, flagBits } = command;
  if (!isScript || (flagBits & FLAG.may_replicate) === 0) return flagBits;
  const isReadOnly = declaresNoWrites(runtime, command, args);
  if (isReadOnly === undefined) return flagBits;
  return isReadOnly ? flagBits & ~FLAG.may_replicate : flagBits | FLAG.write;
}

/** Returns whether the script has the flag `no-writes`, or undefined if it declares no flags or does not exist. */
function declaresNoWrites(runtime: ScriptRuntime, { spec }: CommandInfo, args: Args): boolean | undefined {
  if (spec.runsScript === 'function') return runtime.libraries.find(args, 1)?.flags.includes(NO_WRITES);
  const header =
    spec.runsScript === 'sha1'
      ? runtime.headerOf(shaOfArgument(args, 1))
      : scriptHeader(args.buf.subarray(args.starts[1], args.ends[1]));
  return typeof header === 'object' && header.exists ? header.flags.includes(NO_WRITES) : undefined;
}

// ---- the scripts of an EXEC
//
// The server state in which an EXEC was admitted (rule "admitted as a whole").

/** The state against which the scripts of an EXEC are checked, instead of the current state. */
export interface ExecAdmission extends GateFacts {
  /** True if a memory rule was full. */
  readonly hasFullRule: boolean;
}

/** Captures the state for an EXEC with the flags `flagBits`, which the gate has admitted in the state `bits`. */
export function captureAdmission(
  facts: GateFacts,
  bits: number,
  flagBits: number,
  hasFullRule: boolean,
): ExecAdmission {
  // Do not repeat a check that the gate has made, because the result may have changed since.
  const mayGrow = (flagBits & FLAG.denyoom) !== 0;
  const isOverMemory = !mayGrow && facts.overMemory();
  const growthRefusal = (flagBits & ADDS_DATA) === ADDS_DATA ? null : facts.refuseGrowth();
  const stopsWrites = facts.stopsWritesAfterFailedSave();
  return {
    hasFullRule,
    stateBits: () => bits,
    overMemory: () => isOverMemory,
    refuseGrowth: () => growthRefusal,
    stopsWritesAfterFailedSave: () => stopsWrites,
    diskErrorText: () => facts.diskErrorText(),
  };
}
